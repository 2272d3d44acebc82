//! Makes the file system or the metastore fail at each step of a write, and compares `written` with the table.
//!
//! This file starts the processes. `FaultyFileSystem.java` makes Spark's file systems ask `faults.py` before each call, and Spark
//! reaches the metastore through `faults.py` too. `main.py` draws the failures, and `examples.py` has fixed ones.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;

use super::steps::add_outcome;
use super::{Options, Scenario};
use crate::harness::{Catalog, Cloud, GroupProcess, Libra, SparkBuilder, Yarn, free_port, pyspark};
use crate::report::Report;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/commits");
const TIME_LIMIT: Duration = Duration::from_hours(2);

/// A scheme, and the class of its file system.
type FileSystem<'a> = (&'a str, &'a str);
const LOCAL: FileSystem<'_> = ("file", "org.apache.hadoop.fs.LocalFileSystem");
const HDFS: FileSystem<'_> = ("hdfs", "org.apache.hadoop.hdfs.DistributedFileSystem");
const S3A: FileSystem<'_> = ("s3a", "org.apache.hadoop.fs.s3a.S3AFileSystem");

/// The file system or the metastore fails in a write, on local files and on HDFS: 300 failures (short: 30).
#[derive(Debug, clap::Args)]
pub(super) struct Commits {
    /// Keeps all tables in local files, and runs the examples that need no HDFS.
    #[arg(long, conflicts_with = "lake")]
    without_hdfs: bool,
    /// Keeps the tables on s3a, and leaves out the examples and DDL. Needs what the scenario `lake` needs.
    #[arg(long)]
    lake: bool,
    /// With `--lake`: keeps the tables on the emulator of this cloud's store.
    #[arg(long, requires = "lake")]
    emulator: Option<Cloud>,
    /// Only the writes whose name matches this regular expression, such as `overwrite on hdfs`.
    #[arg(long, default_value = "")]
    only: String,
}

impl Scenario for Commits {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let catalog = Catalog::start_on(self.lake, self.emulator).await?;
        let (files_port, proxy_port, spark_ready) = (
            free_port()?,
            free_port()?,
            directory.path().join("spark.json"),
        );
        let count = options.count(30, 300);
        let mut setup = json!({
            "seed": options.seed, "count": count, "short": options.short, "only": self.only,
            "examples": !self.lake, "directory": directory.path(), "metastore": catalog.metastore().uri(),
            "filesPort": files_port, "proxyPort": proxy_port, "ready": spark_ready,
        });
        let classes = directory.path().join("classes");
        let (file_systems, jars, _hdfs) = match &catalog {
            Catalog::Lake(lake) => {
                setup["bucket"] = json!(lake.store.directory_of_bucket("lake"));
                (vec![S3A], lake.jars.as_str(), None)
            }
            Catalog::Emulated(_, store) => {
                setup["emulator"] = store.client.clone();
                let scheme = store.url.split(':').next().unwrap_or_default();
                (vec![(scheme, &*store.file_system)], &*store.jars, None)
            }
            Catalog::Local(_) if self.without_hdfs => (vec![LOCAL], "", None),
            Catalog::Local(_) => {
                let hdfs = Yarn::start_only_hdfs().await?;
                [setup["hdfs"], setup["webHdfs"]] = hdfs.hdfs_urls().map(|url| json!(url));
                (vec![LOCAL, HDFS], "", Some(hdfs))
            }
        };
        let spark = with_faults(catalog.spark(), &file_systems, jars, &classes)?;
        // The script starts first, because Spark needs its proxy.
        let mut command = pyspark()?;
        command
            .arg(format!("{SOURCES}/main.py"))
            .arg(setup.to_string());
        let log = options.report.as_deref().unwrap_or(directory.path());
        std::fs::create_dir_all(log)?;
        let mut script = GroupProcess::start("main.py", command, &log.join("commits.log"))?;

        let spark = spark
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
        let node = Libra::on(&spark.address())
            .set("libra.tables.writers", "plugin")
            .start()
            .await?;
        let ports = json!({
            "rest": node.api.base(), "connect": node.connect(), "flight": node.flight(), "thrift": node.thrift(),
        });
        let unfinished = spark_ready.with_extension("new");
        std::fs::write(&unfinished, ports.to_string())?;
        std::fs::rename(unfinished, spark_ready)?;

        let status = script.ended(TIME_LIMIT).await?;
        ensure!(status.success(), "{}", script.tail(60));
        let printed = script.printed()?;
        add_outcome(&printed, report)?;
        report.require("failures with `written: no`", count);
        report.require("failures with `written: unknown`", 1);
        Ok(())
    }
}

/// Compiles a subclass with faults for each file system into the directory `classes`, and makes Spark use it.
fn with_faults(
    mut spark: SparkBuilder,
    file_systems: &[FileSystem<'_>],
    more_jars: &str,
    classes: &Path,
) -> Result<SparkBuilder> {
    let jars = format!("{}/jars/*:{more_jars}", std::env::var("SPARK_HOME")?);
    let mut javac = Command::new("javac");
    javac.args(["-proc:none", "-cp", &jars, "-d"]).arg(classes);
    std::fs::create_dir_all(classes)?;
    let template = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/src/scenarios/commits/FaultyFileSystem.java"
    );
    let template = std::fs::read_to_string(template)?;
    for (scheme, superclass) in file_systems {
        let class = format!("Faulty_{scheme}");
        let source = template.replace("FaultyFileSystem", &class);
        let file = classes.join(format!("{class}.java"));
        std::fs::write(&file, source.replace(LOCAL.1, superclass))?;
        javac.arg(file);
        spark = spark.conf(&format!("spark.hadoop.fs.{scheme}.impl"), &class);
    }
    let compiled = javac.arg(format!("{SOURCES}/Faults.java")).output()?;
    ensure!(compiled.status.success(), "{compiled:?}");
    Ok(spark.class_path(classes))
}
