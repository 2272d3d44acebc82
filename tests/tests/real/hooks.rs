//! A Spark that would not call the plug-in's hooks runs nothing, and says why (I32).

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use libra_api::{BatchState, SubmitBatchRequest, Written};
use libra_tests::harness::{Libra, SparkServer, Submit, until};
use libra_tests::scenarios::batches::{ended, submit};
use reqwest::Method;
use serde_json::json;

use crate::common::{run, try_run};
use crate::privileges::{admin, with_local_drivers};

/// Long, because several JVMs start for a batch.
const TIME_LIMIT: Duration = Duration::from_secs(600);
const SINGLE_PASS: &str = "spark.sql.analyzer.singlePassResolver.enabledTentatively";
const INSERT: &str = "INSERT INTO t VALUES (1)";
const PROGRAM: &str = "
import sys
from pyspark.sql import SparkSession

SparkSession.builder.enableHiveSupport().getOrCreate().range(1).write.parquet(sys.argv[1])
";

/// Runs a script of the plug-in, and returns what it prints.
fn run_script(name: &str, argument: &Path, spark_home: &Path) -> Result<String> {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../coordinator/spark-plugin");
    let mut script = Command::new(scripts.join(name));
    let output = script
        .arg(argument)
        .env("SPARK_HOME", spark_home)
        .output()?;
    ensure!(output.status.success(), "{name}: {output:?}");
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// Makes Spark 4.1.0 from its jars, and from the scripts and the Python code of the newest 4.1. Returns the plug-in.
fn install_oldest_spark(home: &Path) -> Result<PathBuf> {
    let newest =
        std::env::var("LIBRA_TEST_SPARK_4_1").context("LIBRA_TEST_SPARK_4_1 is not set")?;
    let oldest = run_script("spark.sh", Path::new("4.1.0"), home)?;
    symlink(Path::new(&oldest).join("jars"), home.join("jars"))?;
    for part in ["bin", "python"] {
        symlink(Path::new(&newest).join(part), home.join(part))?;
    }
    let plugin = home.join("libra-spark.jar");
    run_script("build.sh", &plugin, home)?;
    Ok(plugin)
}

/// Checks that the node refuses statements with this reason, and that `doctor` has it as a problem.
async fn refuses_and_says_why(node: &Libra, spark: &SparkServer, why: &str) -> Result<()> {
    let server = format!("sc://127.0.0.1:{}", spark.port());
    until("doctor to find the problem", TIME_LIMIT, || async {
        let said = admin(node, "doctor").await?;
        Ok(said.contains(&format!("problem Libra cannot use {server}: {why}")))
    })
    .await?;
    let refusal = node
        .api
        .try_submit("default", &Submit::sql(INSERT), 0)
        .await?
        .problem(409)?;
    ensure!(refusal.detail.contains(why), "{refusal:?}");
    let said = admin(node, "servers guarantees").await?;
    ensure!(
        said.contains("Spark calls the plug-in's hooks off"),
        "{said}"
    );
    Ok(())
}

#[tokio::test]
async fn long_real_spark_4_1_0_with_hive_runs_no_statement_and_no_batch() -> Result<()> {
    const WHY: &str = "Spark 4.1.0 with spark.sql.catalogImplementation=hive does not call Libra's hooks of the \
                       kind BEFORE_ANALYSIS";
    let home = tempfile::tempdir()?;
    let plugin = install_oldest_spark(home.path())?;
    let spark = SparkServer::builder().with_plugin_jar(&plugin);
    let spark = spark.conf("spark.sql.catalogImplementation", "hive");
    let spark = spark.start_in(home.path().to_owned()).await?;
    let node = with_local_drivers(Libra::on(&spark.address()))?
        .set("spark.launch.master", "local[1]")
        .set("spark.launch.spark-home", home.path().display())
        .set("spark.launch.jar", plugin.display());
    let node = node.start().await?;
    refuses_and_says_why(&node, &spark, WHY).await?;

    let upload = node.api.request(Method::PUT, "files/job.py").body(PROGRAM);
    node.api.send(upload).await?.expect(&[200, 201])?;
    let table = home.path().join("table");
    let batch = SubmitBatchRequest {
        file: "libra:job.py".to_owned(),
        args: vec![table.display().to_string()],
        ..SubmitBatchRequest::default()
    };
    let batch = submit(&node.api, &batch).await?;
    let batch = ended(&node.api, &batch.batch_id, TIME_LIMIT).await?;
    let says_why = batch
        .error
        .as_ref()
        .is_some_and(|it| it.message.contains(WHY));
    ensure!(batch.state == BatchState::Failed && says_why, "{batch:?}");
    ensure!(!fs::exists(table)?, "the batch has written");
    Ok(())
}

#[tokio::test]
async fn long_real_a_server_with_the_single_pass_analyzer_runs_no_statement() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .conf(SINGLE_PASS, "true");
    let spark = spark.start().await?;
    let node = Libra::on(&spark.address()).start().await?;
    let why = format!(
        "Spark's single-pass analyzer does not call Libra's hooks of the kinds BEFORE_ANALYSIS and RESOLUTION, and \
         the setting {SINGLE_PASS} turns it on"
    );
    refuses_and_says_why(&node, &spark, &why).await
}

#[tokio::test]
async fn long_real_no_session_gets_the_single_pass_analyzer_later() -> Result<()> {
    let spark = SparkServer::builder().with_plugin().start().await?;
    let node = Libra::on(&spark.address()).set("spark.config", json!({SINGLE_PASS: "true"}));
    let node = node.start().await?;
    let setting = run(&node.api, &format!("SET {SINGLE_PASS}")).await?;
    ensure!(setting.rows() == [[SINGLE_PASS, "false"]], "{setting:?}");
    for sql in [
        "CREATE TABLE t (id INT) USING parquet",
        "CREATE VIEW v AS SELECT 1 AS id",
        "ALTER VIEW v SET TBLPROPERTIES ('view.sqlConfig.spark.sql.analyzer.singlePassResolver.enabled' = 'true')",
    ] {
        run(&node.api, sql).await?;
    }
    let set = try_run(&node.api, &format!("SET {SINGLE_PASS} = true")).await?;
    let insert = try_run(&node.api, "INSERT INTO t SELECT * FROM v").await?;
    for statement in [&set, &insert] {
        let class = statement.error.as_ref().map(|it| it.error_class.as_str());
        ensure!(class == Some("LIBRA_HOOKS_UNPROVEN"), "{statement:?}");
    }
    ensure!(insert.written == Some(Written::No), "{insert:?}");
    Ok(())
}
