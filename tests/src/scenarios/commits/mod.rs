//! Makes the file system or the metastore fail at each step of a write, and compares `written` with the table.
//!
//! This file starts the processes. `Faults.java` makes Spark's file systems ask `faults.py` before each call, and Spark
//! reaches the metastore through `faults.py` too. `main.py` draws the failures, and `examples.py` has fixed ones.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use serde::Deserialize;
use serde_json::json;

use super::{Options, Scenario};
use crate::harness::{GroupProcess, Libra, Metastore, SparkServer, Yarn, free_port, pyspark};
use crate::report::Report;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/commits");
const TIME_LIMIT: Duration = Duration::from_hours(2);

/// The file system or the metastore fails in a write, on local files and on HDFS: 300 failures (short: 30).
#[derive(Debug, clap::Args)]
pub(super) struct Commits {
    /// Leaves out the fixed examples.
    #[arg(long)]
    without_examples: bool,
}

/// The last line that `main.py` prints.
#[derive(Debug, Deserialize)]
struct Outcome {
    counts: BTreeMap<String, usize>,
    broken: Vec<String>,
}

impl Scenario for Commits {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let folder = tempfile::tempdir()?;
        let classes = folder.path().join("classes");
        compile_faults(&classes)?;
        let (metastore, hdfs) = try_join(Metastore::start(), Yarn::start_only_hdfs()).await?;
        let (files_port, proxy_port, spark_ready) =
            (free_port()?, free_port()?, folder.path().join("spark.json"));
        let count = options.count(30, 300);
        let [hdfs_url, web_url] = hdfs.hdfs_urls();
        let setup = json!({
            "seed": options.seed, "count": count, "short": options.short, "examples": !self.without_examples,
            "folder": folder.path(), "hdfs": hdfs_url, "webHdfs": web_url, "metastore": metastore.uri(),
            "filesPort": files_port, "proxyPort": proxy_port, "ready": spark_ready,
        });
        // The script starts first, because Spark needs its proxy.
        let mut command = pyspark()?;
        command
            .arg(format!("{SOURCES}/main.py"))
            .arg(setup.to_string());
        command.env("PYTHONDONTWRITEBYTECODE", "1");
        let log = options.report.as_deref().unwrap_or(folder.path());
        std::fs::create_dir_all(log)?;
        let mut script = GroupProcess::start("main.py", command, &log.join("commits.log"))?;

        let spark = metastore
            .spark(SparkServer::builder())
            .class_path(&classes)
            .conf("spark.hadoop.fs.file.impl", "Faults$Local")
            .conf("spark.hadoop.fs.hdfs.impl", "Faults$Hdfs")
            .conf("spark.hadoop.faults.port", &files_port.to_string())
            .conf(
                "spark.hadoop.hive.metastore.uris",
                &format!("thrift://127.0.0.1:{proxy_port}"),
            )
            .conf(
                "spark.hadoop.hive.metastore.client.connect.retry.delay",
                "0",
            )
            .conf("spark.hadoop.hive.exec.dynamic.partition.mode", "nonstrict")
            .conf("spark.hadoop.dfs.replication", "1")
            .conf("spark.sql.codegen.wholeStage", "false")
            .conf("spark.sql.codegen.factoryMode", "NO_CODEGEN");
        let spark = spark.start().await?;
        let node = Libra::on(&spark.endpoint()).start().await?;
        let ports = json!({
            "rest": node.api.base(), "connect": node.connect(), "flight": node.flight(), "thrift": node.thrift(),
        });
        let unfinished = spark_ready.with_extension("new");
        std::fs::write(&unfinished, ports.to_string())?;
        std::fs::rename(unfinished, spark_ready)?;

        let status = script.ended(TIME_LIMIT).await?;
        ensure!(status.success(), "{}", script.tail(60));
        let printed = script.printed()?;
        let outcome = printed.lines().rfind(|line| line.starts_with('{'));
        let outcome: Outcome = serde_json::from_str(outcome.context("no outcome")?)?;
        for (name, count) in outcome.counts {
            report.add(name, count);
        }
        for line in outcome.broken {
            report.broken(line);
        }
        report.require("failures with `written: no`", count);
        report.require("failures with `written: unknown`", 1);
        Ok(())
    }
}

fn compile_faults(classes: &Path) -> Result<()> {
    let jars = format!("{}/jars/*", std::env::var("SPARK_HOME")?);
    let mut javac = Command::new("javac");
    javac.args(["-proc:none", "-cp", &jars, "-d"]).arg(classes);
    let compiled = javac.arg(format!("{SOURCES}/Faults.java")).output()?;
    ensure!(compiled.status.success(), "{compiled:?}");
    Ok(())
}
