//! dbt takes a lost connection for a failed model, and its next run writes the same rows again.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Cluster, GroupProcess, SparkServer, StatementList, until};
use serde_json::json;

use crate::common::{TIME_LIMIT, output_of, run};

const RUNS: u64 = 10;
const ROWS_PER_RUN: u64 = 100;

const PROJECT: &str = "{name: loads, profile: loads, flags: {send_anonymous_usage_stats: false}}";
const PROFILES: &str = r#"
loads:
  target: thrift
  outputs:
    thrift: {type: spark, method: thrift, host: 127.0.0.1, port: "{{ env_var('THRIFT_PORT') | as_number }}",
      auth: NOSASL, schema: default, query_retries: 0}
"#;
/// It does not read its own table, so nothing but Libra keeps it from appending a run twice.
const MODEL: &str = "
{{ config(materialized='incremental', incremental_strategy='append', file_format='parquet') }}
SELECT {{ env_var('RUN') }} AS run, id FROM range(0, {{ env_var('ROWS') }}, 1, 1)
";

fn dbt(project: &Path, port: u16, number: u64) -> Result<Command> {
    let clients = std::env::var("LIBRA_TEST_CLIENTS").context("LIBRA_TEST_CLIENTS")?;
    let mut dbt = Command::new(Path::new(&clients).join("bin/dbt"));
    dbt.args(["run", "--no-version-check"])
        .current_dir(project)
        .env("DBT_PROFILES_DIR", project)
        .env("THRIFT_PORT", port.to_string())
        .env("RUN", number.to_string())
        .env("ROWS", ROWS_PER_RUN.to_string());
    Ok(dbt)
}

/// A Spark whose next writing task renames the file `hold` in `directory` to `held`, and waits until that is deleted.
async fn holding_spark(directory: &Path) -> Result<SparkServer> {
    let mut javac = Command::new("javac");
    javac
        .args(["-proc:none", "-cp"])
        .arg(format!("{}/jars/*", std::env::var("SPARK_HOME")?))
        .arg("-d")
        .arg(directory)
        .arg(
            Path::new(env!("CARGO_MANIFEST_DIR"))
                .join("src/scenarios/serial_order/HoldingFileSystem.java"),
        );
    output_of(javac, TIME_LIMIT).await?;
    SparkServer::builder()
        .with_plugin()
        .class_path(directory)
        .conf("spark.hadoop.fs.file.impl", "HoldingFileSystem")
        .conf(
            "spark.hadoop.hold.directory",
            &directory.display().to_string(),
        )
        .start()
        .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_dbt_writes_each_row_once_though_its_coordinator_is_killed() -> Result<()> {
    let (holds, project) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let (holds, project) = (holds.path(), project.path());
    fs::create_dir(project.join("models"))?;
    fs::write(project.join("dbt_project.yml"), PROJECT)?;
    fs::write(project.join("profiles.yml"), PROFILES)?;
    fs::write(project.join("models/events.sql"), MODEL)?;
    let spark = holding_spark(holds).await?;
    let mut cluster = Cluster::on(&spark.address()).start().await?;
    output_of(dbt(project, cluster.node(1)?.thrift(), 0)?, 2 * TIME_LIMIT).await?;

    for number in 1..=RUNS {
        // The leader answers the request for the commit grant, so it matters whether it is the node that dies.
        let leader = cluster.leader().await?;
        let victim = match number % 2 {
            0 => leader,
            _ => cluster.others(leader)[0],
        };
        let survivor = cluster.others(victim)[0];
        fs::write(holds.join("hold"), "")?;
        let first = dbt(project, cluster.node(victim)?.thrift(), number)?;
        let mut first = GroupProcess::start("dbt", first, &project.join(format!("log-{number}")))?;
        let held = holds.join("held");
        until("the write to be held", TIME_LIMIT, || async {
            Ok(held.exists())
        })
        .await
        .with_context(|| first.tail(50))?;
        cluster.kill9(victim)?;
        // The write reaches its commit before the cluster has noticed the death.
        fs::remove_file(&held)?;
        ensure!(
            !first.ended(TIME_LIMIT).await?.success(),
            "{}",
            first.tail(50)
        );

        output_of(
            dbt(project, cluster.node(survivor)?.thrift(), number)?,
            TIME_LIMIT,
        )
        .await?;
        let api = cluster.api(survivor)?;
        until("the first write to end", TIME_LIMIT, || async {
            let running: StatementList = api.get("statements?state=running").await?.json(&[200])?;
            Ok(running.statements.is_empty())
        })
        .await?;
        let counted = run(api, "SELECT count(*), count(DISTINCT run, id) FROM events").await?;
        let rows = (number + 1) * ROWS_PER_RUN;
        assert_eq!(json!(counted.rows()), json!([[rows, rows]]), "run {number}");
        cluster.restart(victim).await?;
    }
    Ok(())
}
