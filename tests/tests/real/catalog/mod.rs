//! Two Spark servers that have the same tables.

pub(crate) mod dead_writer;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Api, Marker, SparkBuilder, State, Submit, run_users, until};
use libra_tests::scenarios::writes::{Places, Setup, Size, run};
use tempfile::TempDir;

const TIME_LIMIT: Duration = Duration::from_secs(90);
/// Time limit until tables work again after their metastore is back.
const RECOVERY_LIMIT: Duration = Duration::from_secs(30);
const USUAL_CASES: &str = "as_in_plain_spark,with_the_plug_in";
const TWO_SERVERS: Setup = Setup {
    spark_servers: 2,
    coordinators: 1,
    has_launched_server: false,
    has_plugin: true,
};

#[tokio::test]
async fn real_two_servers_share_tables_lose_no_rows_and_outlive_their_metastore() -> Result<()> {
    let classes = compile_file_system()?;
    let mut places = Places::start_with(TWO_SERVERS, |it| on_file_system(it, &classes)).await?;
    run(&places, Size::SHORT).await.passed()?;
    run_cases(&places, &format!("{USUAL_CASES},mostly_waiting")).await?;
    tables_work_again_when_the_metastore_is_back(&mut places).await?;
    a_table_is_created_after_spark_died_while_creating_it(&mut places).await
}

#[tokio::test]
async fn long_real_tables_are_right_if_not_all_writers_use_the_plug_in() -> Result<()> {
    let classes = compile_file_system()?;
    let configure =
        |it| on_file_system(it, &classes).conf("spark.libra.allWritersUsePlugin", "false");
    run_cases(
        &Places::start_with(TWO_SERVERS, configure).await?,
        USUAL_CASES,
    )
    .await
}

/// Shows that the cases of one writer expect what plain Spark does.
#[tokio::test]
async fn long_real_plain_spark_writes_the_same_rows_and_folders() -> Result<()> {
    let setup = Setup {
        spark_servers: 1,
        has_plugin: false,
        ..TWO_SERVERS
    };
    let classes = compile_file_system()?;
    let places = Places::start_with(setup, |it| on_file_system(it, &classes)).await?;
    run_cases(&places, "as_in_plain_spark").await
}

pub(crate) fn compile_file_system() -> Result<TempDir> {
    let classes = tempfile::tempdir()?;
    let home = std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/catalog");
    let compiled = Command::new("javac")
        .args(["--release", "17", "-proc:none", "-cp"])
        .arg(format!("{home}/jars/*"))
        .arg("-d")
        .args([classes.path(), &folder.join("SlowFileSystem.java")])
        .status()?;
    ensure!(compiled.success(), "javac ended with {compiled}");
    Ok(classes)
}

pub(crate) fn on_file_system(spark: SparkBuilder, classes: &TempDir) -> SparkBuilder {
    spark
        .class_path(classes.path())
        .conf("spark.hadoop.fs.file.impl", "SlowFileSystem")
}

/// Runs a group of the cases in `tables.py`.
async fn run_cases(places: &Places, group: &str) -> Result<()> {
    run_users("real/catalog/tables.py", places.cluster.node(1)?, &[group]).await
}

/// The session continues on the other server, which repeats the statement.
async fn a_table_is_created_after_spark_died_while_creating_it(places: &mut Places) -> Result<()> {
    let api = places.cluster.any()?;
    let port = Submit::sql("SET spark.connect.grpc.binding.port");
    let rows = api.run("default", &port, TIME_LIMIT).await?.rows();
    let port = rows[0][1].as_str().context("no port")?;
    let spark = places
        .servers
        .iter_mut()
        .find(|it| it.address().ends_with(port));
    let spark = spark.context("no server has the session")?;
    let create = |query: &str| format!("CREATE TABLE repeated USING parquet AS {query}");
    let marker = Marker::new();
    let first = Submit::sql(create(&marker.sleeping(600_000)));
    let first = api.submit("default", &first).await?.job_id;
    spark.rest()?.until_running(marker, TIME_LIMIT).await?;
    spark.kill()?;
    api.ended(&first, TIME_LIMIT).await?;

    run_sql(api, &create("SELECT 7 AS id")).await?;

    let check = "SELECT assert_true(collect_list(id) = array(7)) FROM repeated";
    run_sql(api, check).await
}

async fn tables_work_again_when_the_metastore_is_back(places: &mut Places) -> Result<()> {
    let api = places.cluster.any()?;
    run_sql(api, "CREATE TABLE kept USING parquet AS SELECT 7 AS id").await?;
    run_sql(api, "CREATE SCHEMA dropped").await?;
    run_sql(api, "DROP SCHEMA dropped").await?;
    places.metastore.kill()?;
    let lost = ended(api, "SELECT * FROM kept").await?;
    assert_eq!(lost.0, State::Failed, "{lost:?}");
    run_sql(api, "SELECT 1").await?;
    places.metastore.restart().await?;
    until("the table to work again", RECOVERY_LIMIT, || async {
        let (state, _) = ended(api, "SELECT * FROM kept").await?;
        Ok(state == State::Succeeded)
    })
    .await
}

/// Runs a statement. Returns its state and its error.
async fn ended(api: &Api, sql: &str) -> Result<(State, String)> {
    let job = api.submit("default", &Submit::sql(sql)).await?.job_id;
    let statement = api.ended(&job, TIME_LIMIT).await?;
    let error = statement.error.map(|error| error.message);
    Ok((statement.state, error.unwrap_or_default()))
}

async fn run_sql(api: &Api, sql: &str) -> Result<()> {
    let (state, error) = ended(api, sql).await?;
    ensure!(state == State::Succeeded, "`{sql}`: {error}");
    Ok(())
}
