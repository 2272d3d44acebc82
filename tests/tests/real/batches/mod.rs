//! Batches on a real Standalone cluster, and on a real YARN.

mod as_before;
mod yarn;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use libra_tests::harness::{Api, Cluster, Libra, SparkServer, Standalone, until, until_some};
use libra_tests::scenarios::balancer::Balancer;
use libra_tests::scenarios::batches::{Program, ended, missing_line, submit};
use libra_tests::scene::NOWHERE;
use reqwest::{Body, Method};
use tokio::time::timeout;

use crate::common::run;

/// Long, because several JVMs start for each batch.
const TIME_LIMIT: Duration = Duration::from_secs(600);
const LINES: u64 = 50;
/// A program that Spark runs with executors.
const JOB: &str = "
import sys
from pyspark import SparkFiles
from pyspark.sql import SparkSession
import helper

# As programs do that use Delta Lake or Iceberg.
spark = SparkSession.builder.config('spark.sql.extensions', '').getOrCreate()
assert 'libra' in spark.conf.get('spark.sql.sources.commitProtocolClass')
rows = spark.range(0, 1000, 1, 2).count()

def read_archive():
    assert open(SparkFiles.get('archive.zip') + '/archive.txt').read() == 'archive'

def read_file(_):
    print('a task reads', open(SparkFiles.get('data.txt')).read(), file=sys.stderr, flush=True)
    read_archive()

spark.sparkContext.parallelize([1], 1).foreach(read_file)
# On YARN, Spark unpacks archives only for executors.
if spark.sparkContext.master != 'yarn':
    read_archive()
classes = spark._jvm.Thread.currentThread().getContextClassLoader()
assert classes.getResource('library.txt') and classes.getResource('package.txt')
if len(sys.argv) == 2:
    spark.range(2).write.mode('append').parquet(spark.conf.get('spark.job.table'))
user = spark.sql('SELECT current_user()').first()[0]
print(helper.greet(sys.argv[1]), rows, 'rows for', user)
if len(sys.argv) > 2:
    spark.table(sys.argv[2])
";
const HELPER: &str = "
def greet(name):
    return 'hello ' + name
";
/// A program that does not need its JVM, and so does not notice the JVM's end.
const SLEEPER: &str = "
import os, time
print('process', os.getpid(), flush=True)
time.sleep(600)
";

/// A jar, which is also a ZIP archive, with one file: `NAME.txt` contains the name.
fn jar(name: &str) -> Result<Vec<u8>> {
    let directory = tempfile::tempdir()?;
    let file = format!("{name}.txt");
    fs::write(directory.path().join(&file), name)?;
    let mut command = Command::new("jar");
    let created = command.args(["cf", "jar", &file]).current_dir(&directory);
    ensure!(created.status()?.success(), "no jar");
    Ok(fs::read(directory.path().join("jar"))?)
}

/// Puts `org.example:package:1.0` into Ivy's local repository in this directory.
fn publish_package(ivy: &Path) -> Result<()> {
    let module = r#"<ivy-module version="2.0"><info organisation="org.example" module="package" revision="1.0"/></ivy-module>"#;
    let directory = ivy.join("local/org.example/package/1.0");
    for part in ["ivys", "jars"] {
        fs::create_dir_all(directory.join(part))?;
    }
    fs::write(directory.join("ivys/ivy.xml"), module)?;
    Ok(fs::write(
        directory.join("jars/package.jar"),
        jar("package")?,
    )?)
}

async fn upload(api: &Api, name: &str, content: impl Into<Body>) -> Result<()> {
    let request = api.request(Method::PUT, &format!("files/{name}"));
    api.send(request.body(content)).await?.expect(&[200, 201])?;
    Ok(())
}

async fn log(api: &Api, batch: &Batch) -> Result<String> {
    let reply = api.get(&format!("batches/{}/log", batch.batch_id)).await?;
    Ok(reply.expect(&[200])?.text())
}

/// Waits for a line of the log with this prefix, and returns its rest.
async fn until_logged(api: &Api, batch: &Batch, prefix: &str) -> Result<String> {
    until_some(prefix, TIME_LIMIT, || async {
        let text = log(api, batch).await?;
        let line = text.lines().find_map(|it| it.strip_prefix(prefix));
        Ok(line.map(str::to_owned))
    })
    .await
}

async fn cancel(api: &Api, batch: &Batch) -> Result<Batch> {
    let request = api.request(Method::POST, &format!("batches/{}/cancel", batch.batch_id));
    api.send(request).await?.expect(&[200, 202])?;
    let batch = ended(api, &batch.batch_id, TIME_LIMIT).await?;
    ensure!(batch.state == BatchState::Cancelled, "{batch:?}");
    Ok(batch)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_python_programs_run_as_with_spark_submit() -> Result<()> {
    let (spark, reader) = try_join(Standalone::start(8, 8), start_reader()).await?;
    let cluster = spark.configure_cluster(Cluster::on(NOWHERE).isolated(1));
    let cluster = cluster.start().await?;
    run_python_programs(&cluster, &reader).await?;
    as_before::a_batch_of_a_former_cluster_needs_no_change(&cluster).await?;
    as_before::a_livy_path_is_in_the_default_file_system(&cluster).await?;
    as_before::a_jar_whose_main_throws_fails_though_it_leaves_a_thread(&cluster).await?;
    as_before::a_livy_statement_sees_the_write_before_it(&reader).await?;
    spark.until_empty(TIME_LIMIT).await
}

/// Starts a Spark server that can cache file lists. It must not cache those of the batch's external table.
async fn start_reader() -> Result<SparkServer> {
    SparkServer::builder().with_plugin().start().await
}

/// Runs two programs with all kinds of files. One writes a table that the reader has read, and the other one fails.
async fn run_python_programs(cluster: &Cluster, reader: &SparkServer) -> Result<()> {
    let reader = Libra::on(&reader.address())
        .set("libra.tables.writers", "plugin")
        .start()
        .await?;

    let directory = tempfile::tempdir()?;
    let table = directory.path().join("numbers").display().to_string();
    run(
        &reader.api,
        &format!(
            "CREATE TABLE numbers USING parquet LOCATION '{table}' AS SELECT id FROM range(1)"
        ),
    )
    .await?;
    let count = "SELECT count(*) FROM numbers";
    ensure!(run(&reader.api, count).await?.rows() == [[1]]);

    let api = cluster.api(1)?;
    publish_package(directory.path())?;
    let conf = [
        ("spark.job.table", table.as_str()),
        ("spark.jars.ivy", &directory.path().display().to_string()),
        ("spark.jars.packages", "org.example:package:1.0"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()));
    upload(api, "library.jar", jar("library")?).await?;
    upload(api, "archive.zip", jar("archive")?).await?;
    upload(api, "job.py", JOB).await?;
    upload(api, "helper.py", HELPER).await?;
    upload(api, "data.txt", "the data").await?;
    let with = |args: &[&str]| SubmitBatchRequest {
        file: "libra:job.py".to_owned(),
        py_files: vec!["libra:helper.py".to_owned()],
        files: vec!["libra:data.txt".to_owned()],
        jars: vec!["libra:library.jar".to_owned()],
        archives: vec!["libra:archive.zip".to_owned()],
        conf: conf.clone().into(),
        args: args.iter().map(|it| (*it).to_owned()).collect(),
        ..SubmitBatchRequest::default()
    };
    let good = submit(api, &with(&["2026-12-01"])).await?;
    let bad = submit(api, &with(&["x", "no_such_table"])).await?;

    let good = ended(api, &good.batch_id, TIME_LIMIT).await?;
    let text = log(cluster.api(2)?, &good).await?;
    ensure!(good.state == BatchState::Succeeded, "{good:?}\n{text}");
    let expected = format!("hello 2026-12-01 1000 rows for {}", good.user);
    ensure!(text.contains(&expected), "{text}");
    let is_of_task =
        |line: &str| line.starts_with("[executor ") && line.ends_with("] a task reads the data");
    ensure!(text.lines().any(is_of_task), "{text}");
    ensure!(
        good.exit_code == Some(0) && good.application_id.is_some(),
        "{good:?}"
    );
    ensure!(good.usage.tasks >= 2, "{good:?}");
    ensure!(
        run(&reader.api, count).await?.rows() == [[3]],
        "the table is stale"
    );

    let bad = ended(api, &bad.batch_id, TIME_LIMIT).await?;
    let error = bad.error.clone().context("no error")?.message;
    ensure!(
        bad.state == BatchState::Failed && bad.exit_code == Some(1),
        "{bad:?}"
    );
    ensure!(
        error.contains("AnalysisException") && error.contains("no_such_table"),
        "{error}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_batch_runs_once_despite_process_and_network_failures() -> Result<()> {
    let program = Program::compile()?;
    let spark = Standalone::start(8, 8).await?;
    let (proxy, address) = Balancer::start(vec![spark.submission_port()]).await?;
    let spark = spark.submit_through(address.port());
    let mut cluster = spark
        .configure_cluster(Cluster::on(NOWHERE).isolated(1))
        .start()
        .await?;
    let api = cluster.api(1)?.clone();
    // The master's answer is lost, so the driver of the first batch is submitted twice.
    let mut first = program.batch("first", LINES, 0);
    upload(&api, "once.jar", fs::read(&first.file)?).await?;
    first.file = "libra:once.jar".to_owned();
    let loss = async { timeout(TIME_LIMIT, proxy.until_call("/create", true)).await? };
    let (_, first) = try_join(loss, submit(&api, &first)).await?;
    let first = ended(&api, &first.batch_id, TIME_LIMIT).await?;
    ensure!(first.state == BatchState::Succeeded, "{first:?}");

    let second = submit(&api, &program.batch("second", LINES, 20_000)).await?;
    until("the program to run", TIME_LIMIT, || async {
        let shown: Batch = api
            .get(&format!("batches/{}", second.batch_id))
            .await?
            .json(&[200])?;
        Ok(shown.state == BatchState::Running && program.runs()?.contains_key("second"))
    })
    .await?;
    for (driver, _) in spark.batch_drivers()? {
        Standalone::kill(driver)?;
    }
    let leader = api.cluster().await?.leader.context("no leader")?;
    cluster.kill9(leader)?;
    let api = cluster.any()?.clone();
    let second = ended(&api, &second.batch_id, TIME_LIMIT).await?;
    let text = log(&api, &second).await?;
    ensure!(second.state == BatchState::Succeeded, "{second:?}\n{text}");
    ensure!(missing_line(&text, "second", LINES).is_none(), "{text}");
    let runs = program.runs()?;
    ensure!(
        runs.len() == 2 && runs.values().all(|runs| *runs == 1),
        "{runs:?}"
    );
    spark.until_empty(TIME_LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_cancel_or_a_timeout_stops_a_program() -> Result<()> {
    const HOUR_MS: u64 = 3_600_000;
    let program = Program::compile()?;
    let spark = Standalone::start(8, 8).await?;
    let builder = Cluster::on(NOWHERE).isolated(1);
    let builder = builder.set("libra.batches.max-running", 2);
    let cluster = spark.configure_cluster(builder).start().await?;
    let api = cluster.api(1)?;
    let limited = SubmitBatchRequest {
        timeout_seconds: Some(60.0),
        ..program.batch("limited", LINES, HOUR_MS)
    };
    let limited = submit(api, &limited).await?;
    upload(api, "sleeper.py", SLEEPER).await?;
    let cancelled = SubmitBatchRequest {
        file: "libra:sleeper.py".to_owned(),
        ..SubmitBatchRequest::default()
    };
    let cancelled = submit(api, &cancelled).await?;
    let queued = submit(api, &program.batch("queued", LINES, HOUR_MS)).await?;
    let python = until_logged(api, &cancelled, "process ").await?;
    let queued = cancel(api, &queued).await?;
    ensure!(queued.started_at.is_none(), "{queued:?}");
    cancel(api, &cancelled).await?;
    let command = fs::read(format!("/proc/{python}/cmdline")).unwrap_or_default();
    ensure!(command.is_empty(), "Python has outlived its batch");
    let limited = ended(api, &limited.batch_id, TIME_LIMIT).await?;
    let class = limited.error.clone().map(|error| error.error_class);
    ensure!(class.as_deref() == Some("LIBRA_TIMEOUT"), "{limited:?}");
    ensure!(!program.runs()?.contains_key("queued"), "it has run");
    spark.until_empty(TIME_LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_programs_run_once_through_random_kills() -> Result<()> {
    libra_tests::scenarios::run("batches --short")
        .await?
        .passed()
}
