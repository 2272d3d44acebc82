//! `libra dev --table-format … --warehouse …`, with the Spark and the jars that it selects.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Api, GroupProcess, ObjectStore, Signal, State, Submit, built_binary, free_port, until,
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

fn libra(directory: &Path, arguments: &str) -> Result<Command> {
    let mut command = Command::new(built_binary("libra")?);
    command.current_dir(directory).args(arguments.split(' '));
    for (key, _) in std::env::vars() {
        if key.starts_with("AWS_") || key.starts_with("LIBRA_") && key != "LIBRA_CACHE_DIR" {
            command.env_remove(key);
        }
    }
    Ok(command)
}

fn dev(directory: &Path, store: &ObjectStore, arguments: &str) -> Result<Command> {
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
        .env("AWS_ENDPOINT_URL", store.proxy.url())
        .env("AWS_ACCESS_KEY_ID", ObjectStore::ACCESS_KEY)
        .env("AWS_SECRET_ACCESS_KEY", ObjectStore::SECRET_KEY)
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
    let (store, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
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
    let (store, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
    let directory = directory.path();
    Box::pin(use_tables(directory, &store, "iceberg", false)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_view_of_a_delta_table_survives_scaling_to_zero() -> Result<()> {
    let (store, directory) = (ObjectStore::start().await?, tempfile::tempdir()?);
    Box::pin(use_tables(directory.path(), &store, "delta", true)).await
}

/// Runs `libra dev`, and writes tables in a session and a batch.
async fn use_tables(
    directory: &Path,
    store: &ObjectStore,
    format: &str,
    is_elastic: bool,
) -> Result<()> {
    let port = free_port()?;
    let arguments = format!("--port {port} --table-format {format} --warehouse s3a://lake/t");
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
        detail.contains(&format!("\"{format}\"")) && detail.contains("s3a://lake/t/t"),
        "{detail}"
    );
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

    for code in ["SET", "SET fs.s3a.secret.key"] {
        ensure!(
            !sql(code).await?.contains(ObjectStore::SECRET_KEY),
            "{code}"
        );
    }
    // No file has the secret, and no command line that names the directory. Other tests use the same secret.
    let mut search = Command::new("bash");
    search
        .args([
            "-c",
            r#"grep -rlF "$SECRET" . || pgrep -af "$PWD" | grep -F "$SECRET""#,
        ])
        .current_dir(directory)
        .env("SECRET", ObjectStore::SECRET_KEY);
    expect(search, 1, "").await?;
    running.signal(Signal::INT)?;
    ensure!(running.ended(LIMIT).await?.success());
    Ok(())
}
