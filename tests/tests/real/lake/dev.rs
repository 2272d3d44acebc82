//! `libra dev --table-format … --warehouse …`, with the Spark and the jars that it selects.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Api, Cloud, Emulator, GroupProcess, ObjectStore, Signal, State, Submit, built_binary,
    free_port, lakehouse_script, until,
};
use serde_json::Value;

/// The first start downloads Spark and the jars.
const LIMIT: Duration = Duration::from_secs(600);
const QUICK_JAVA: &str = "-XX:TieredStopAtLevel=1";
const ELASTIC: &str = "--elastic --set=spark.server-groups.default.idle-minutes=0.2";
/// Plain Parquet tables have no DELETE.
const BATCH: &str = "
from pyspark.sql import SparkSession
SparkSession.builder.getOrCreate().sql('DELETE FROM t WHERE id = 0')
";

/// What `libra dev` needs to reach a store.
struct Store {
    bucket: String,
    environment: Vec<(String, String)>,
    arguments: Vec<String>,
    /// The name of Hadoop's setting, and the value.
    secret: Option<(String, String)>,
}

impl From<&ObjectStore> for Store {
    fn from(store: &ObjectStore) -> Self {
        let (url, secret) = (store.proxy.url(), ObjectStore::SECRET_KEY);
        let environment = [
            ("AWS_ENDPOINT_URL", url.as_str()),
            ("AWS_ACCESS_KEY_ID", ObjectStore::ACCESS_KEY),
            ("AWS_SECRET_ACCESS_KEY", secret),
        ];
        Self {
            bucket: "s3a://lake".to_owned(),
            environment: environment
                .map(|it| (it.0.to_owned(), it.1.to_owned()))
                .into(),
            arguments: Vec::new(),
            secret: Some(("fs.s3a.secret.key".to_owned(), secret.to_owned())),
        }
    }
}

impl From<&Emulator> for Store {
    fn from(store: &Emulator) -> Self {
        let (secret, settings) = (store.secret.as_ref(), store.hadoop.iter());
        let set =
            settings.map(|(key, value)| format!("--set=spark.config.spark.hadoop.{key}={value}"));
        Self {
            bucket: store.url.clone(),
            environment: Vec::from_iter(secret.map(|it| (it.variable.clone(), it.value.clone()))),
            arguments: set.collect(),
            secret: secret.map(|it| (it.setting.clone(), it.value.clone())),
        }
    }
}

fn libra(directory: &Path, arguments: &str) -> Result<Command> {
    let mut command = Command::new(built_binary("libra")?);
    command.current_dir(directory).args(arguments.split(' '));
    for (key, _) in std::env::vars() {
        let prefixes = ["AWS_", "AZURE_", "GOOGLE_", "LIBRA_"];
        if prefixes.iter().any(|it| key.starts_with(it)) && key != "LIBRA_CACHE_DIR" {
            command.env_remove(key);
        }
    }
    Ok(command)
}

fn dev(directory: &Path, store: &Store, arguments: &str) -> Result<Command> {
    let mut command = libra(directory, &format!("dev {arguments}"))?;
    if !arguments.contains(ELASTIC) {
        command.arg(format!("--spark-port={}", free_port()?));
    }
    for port in ["grpc", "connect", "flight", "livy", "thrift"] {
        command.arg(format!(
            "--set=libra.node.{port}=127.0.0.1:{}",
            free_port()?
        ));
    }
    command
        .args(&store.arguments)
        .envs(store.environment.clone())
        .env("JDK_JAVA_OPTIONS", QUICK_JAVA)
        .env("SPARK_SUBMIT_OPTS", QUICK_JAVA);
    Ok(command)
}

/// Runs the command. It must end with this exit code, and print this text.
async fn expect(command: Command, code: i32, text: &str) -> Result<()> {
    let log = tempfile::NamedTempFile::new()?;
    let mut process = GroupProcess::start("the command", command, log.path())?;
    let (status, printed) = (process.ended(LIMIT).await?, process.printed()?);
    ensure!(
        status.code() == Some(code) && printed.contains(text),
        "{status}: {printed}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_dev_mode_stores_delta_tables_in_a_bucket() -> Result<()> {
    let (minio, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
    let store = Store::from(&minio);
    let (directory, port) = (directory.path(), free_port()?);
    let delta = |more: &str| {
        dev(
            directory,
            &store,
            &format!("--port {port} --table-format delta {more}"),
        )
    };
    expect(
        delta("--warehouse s3a://missing/t")?,
        1,
        "has no such bucket",
    )
    .await?;
    let mut with_wrong_key = delta("--warehouse s3a://lake/t")?;
    with_wrong_key.env("AWS_SECRET_ACCESS_KEY", "wrong");
    expect(with_wrong_key, 1, "rejected the credentials").await?;

    Box::pin(use_tables(directory, &store, "delta", false)).await?;

    expect(delta("--warehouse s3a://team/t")?, 1, "was made with").await?;
    let with_new_directory = delta("--warehouse s3a://lake/t --data-dir new")?;
    expect(
        with_new_directory,
        1,
        "mydata, created with another data directory",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_dev_mode_stores_iceberg_tables_in_a_bucket() -> Result<()> {
    let (minio, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
    let store = Store::from(&minio);
    let directory = directory.path();
    Box::pin(use_tables(directory, &store, "iceberg", false)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_view_of_a_delta_table_survives_scaling_to_zero() -> Result<()> {
    let (minio, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
    let store = Store::from(&minio);
    Box::pin(use_tables(directory.path(), &store, "delta", true)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_dev_mode_stores_tables_on_the_azure_emulator() -> Result<()> {
    Box::pin(use_emulator(Cloud::Azure, "delta")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_dev_mode_stores_tables_on_the_google_emulator() -> Result<()> {
    Box::pin(use_emulator(Cloud::Google, "delta")).await
}

async fn use_emulator(cloud: Cloud, format: &str) -> Result<()> {
    let (emulator, directory) = (Emulator::start(cloud).await?, tempfile::tempdir()?);
    let (store, directory, port) = (Store::from(&emulator), directory.path(), free_port()?);
    let on = |bucket: &str| {
        let arguments = format!("--port {port} --table-format {format} --warehouse {bucket}/t");
        dev(directory, &store, &arguments)
    };
    let missing = store.bucket.replace("lake", "missing");
    expect(on(&missing)?, 1, "Storage has no such").await?;
    if let Some(secret) = &emulator.secret {
        let wrong = "A".repeat(secret.value.len());
        for (key, message) in [("", "are no keys"), (&*wrong, "rejected the credentials")] {
            let mut command = on(&store.bucket)?;
            command.env(&secret.variable, key);
            expect(command, 1, message).await?;
        }
    }
    Box::pin(use_tables(directory, &store, format, false)).await
}

#[test]
fn long_real_dev_mode_uses_nessie_as_its_only_catalog() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let status = lakehouse_script("tests/real/lake/dev_catalog.py", directory.path())?.status()?;
    ensure!(status.success(), "dev_catalog.py ended with {status}");
    Ok(())
}

/// Runs `libra dev`, and writes tables in a session and a batch.
async fn use_tables(directory: &Path, store: &Store, format: &str, is_elastic: bool) -> Result<()> {
    let (port, bucket) = (free_port()?, &store.bucket);
    let arguments = format!("--port {port} --table-format {format} --warehouse {bucket}/t");
    let arguments = if is_elastic {
        format!("{arguments} {ELASTIC}")
    } else {
        arguments
    };
    let mut command = dev(directory, store, &arguments)?;
    // Delta fails if this replaces its own extension. Spark only warns of the missing class.
    command.arg("--set=spark.config.spark.sql.extensions=of.the.User");
    let mut running = GroupProcess::start("libra dev", command, &directory.join("log"))?;
    until("libra dev to be ready", LIMIT, || {
        let (ended, printed) = (running.exited(), running.printed());
        async move {
            let printed = printed?;
            ensure!(ended?.is_none(), "it ended: {printed}");
            Ok(printed.contains("MERGE"))
        }
    })
    .await?;
    let url = format!("http://127.0.0.1:{port}");
    let api = Api::new(&url)?;
    let sql = async |code: &str| {
        let ended = api.run("default", &Submit::sql(code), LIMIT).await?;
        ensure!(ended.state == State::Succeeded, "{code}: {ended:?}");
        Ok(serde_json::to_string(&ended.rows())?)
    };
    let printed = running.printed()?;
    let merge = printed.split('\'').find(|it| it.starts_with("MERGE"));
    sql(merge.unwrap_or_default()).await?;
    sql("CREATE TABLE t AS SELECT id FROM range(2)").await?;
    let form = if format == "delta" {
        "DETAIL"
    } else {
        "EXTENDED"
    };
    let detail = sql(&format!("DESCRIBE {form} t")).await?;
    ensure!(
        detail.contains(&format!("\"{format}\"")) && detail.contains(&format!("{bucket}/t/t")),
        "{detail}"
    );
    // dbt learns the format from this list.
    let listed = sql("SHOW TABLE EXTENDED LIKE 't'").await?;
    ensure!(listed.contains(&format!("Provider: {format}")), "{listed}");
    if format == "iceberg" {
        sql("CREATE TABLE wide (s STRING, d DATE, n STRUCT<a: INT>)").await?;
        sql("ALTER TABLE wide DROP COLUMN s").await?;
        sql("ALTER TABLE wide ADD COLUMN n.b INT").await?;
    }
    sql("CREATE TEMPORARY VIEW v AS SELECT id FROM t").await?;
    std::fs::write(directory.join("job.py"), BATCH)?;
    expect(
        libra(directory, &format!("submit --url {url} job.py"))?,
        0,
        "",
    )
    .await?;
    if is_elastic {
        until("the last server to end", LIMIT, || async {
            let group: Value = api.get("server-groups/default").await?.json(&[200])?;
            Ok(group["servers"].as_array().is_some_and(Vec::is_empty))
        })
        .await?;
    }
    assert_eq!(sql("SELECT id FROM v").await?, "[[1]]");

    if let Some((setting, secret)) = &store.secret {
        for code in ["SET", &format!("SET {setting}")] {
            ensure!(!sql(code).await?.contains(secret), "{code}");
        }
        // No file has the secret, and no command line that names the directory. Other tests use the same secret.
        let mut search = Command::new("bash");
        search
            .args([
                "-c",
                r#"grep -rlF "$SECRET" . || pgrep -af "$PWD" | grep -F "$SECRET""#,
            ])
            .current_dir(directory)
            .env("SECRET", secret);
        expect(search, 1, "").await?;
    }
    running.signal(Signal::INT)?;
    ensure!(running.ended(LIMIT).await?.success());
    Ok(())
}
