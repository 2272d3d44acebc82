//! Runs pairs of statements on one table, and compares the table with their serial orders.
//!
//! **Invariant (I34):** the rows and the owner equal those of some serial order of the statements that say `written: yes`.
//!
//! **Invariant (I40):** each query beside them sees the table before or after a commit of that order, or fails.
//!
//! This file starts the processes. `HoldingFileSystem.java` holds the first statement of a pair at its first data file,
//! and pauses commits for a query. `main.py` draws and runs the pairs, and `model.py` has the statements and the checks.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use super::compare::{Edit, build_with_edits};
use super::steps::add_outcome;
use super::{Options, Scenario};
use crate::harness::{
    ADMIN_TOKEN, GroupProcess, Libra, Metastore, SparkBuilder, SparkServer, python_with_kit,
    tokens_of_users,
};
use crate::report::Report;

const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/serial_order");
const TIME_LIMIT: Duration = Duration::from_hours(2);

/// Both table formats on local files, and settings that make tiny queries cheap.
const SPARK_SETTINGS: &str = "
    spark.sql.extensions=io.delta.sql.DeltaSparkSessionExtension,org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions
    spark.sql.catalog.spark_catalog=org.apache.spark.sql.delta.catalog.DeltaCatalog
    spark.sql.catalog.ice=org.apache.iceberg.spark.SparkCatalog
    spark.sql.catalog.ice.type=hadoop
    spark.hadoop.fs.file.impl=HoldingFileSystem
    spark.hadoop.hive.exec.dynamic.partition.mode=nonstrict
    spark.databricks.delta.snapshotPartitions=1
    spark.sql.shuffle.partitions=1
    spark.sql.codegen.wholeStage=false
    spark.driver.memory=1500m";

/// The first two edits let an overwrite lose rows. The next two let a REPLACE undo a change of the owner, and the last
/// lets a query read a part of a commit.
const WITHOUT_FIXES: [Edit; 5] = [
    [
        "write/rules/RecordTargetReads.java",
        "command.filesRead().addAll(FilesRead.of(plan, session));",
        "",
    ],
    [
        "write/rules/RecordTargetReads.java",
        "return SnapshotRead.addOptions(plan);",
        "return plan;",
    ],
    [
        "write/locks/AddTableLocks.java",
        "addDefinition(command, effects.lock(), locked);",
        "",
    ],
    [
        "write/conflicts/ReplacedTable.java",
        "!present.mayBeReplacedLike(start)",
        "false",
    ],
    [
        "cache/listings/WholeCommits.java",
        "LockRegistries.OF_PROCESS.current()",
        "null",
    ],
];

/// The counts of `main.py` that show each fault of [`WITHOUT_FIXES`].
const FAULTS: [&str; 5] = [
    "wrong read on parquet",
    "wrong rows on parquet",
    "wrong rows on iceberg",
    "wrong owner on delta",
    "wrong owner on iceberg",
];

/// Two statements meet on a table of Parquet, Hive, Delta or Iceberg: 300 pairs (short: 40).
#[derive(Debug, clap::Args)]
pub(super) struct SerialOrder {
    /// Only the pairs whose name matches this regular expression, such as `iceberg: compaction beside append`.
    #[arg(long, default_value = "")]
    only: String,
    /// Takes the checks of I34 and I40 out of a copy of the plug-in. The run passes when it has found each of the faults.
    #[arg(long)]
    without_fixes: bool,
}

impl Scenario for SerialOrder {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let metastore = Metastore::start().await?;
        let mut spark = with_formats(metastore.spark(SparkServer::builder()), directory.path())?;
        if self.without_fixes {
            let jar = directory.path().join("libra-spark.jar");
            build_with_edits(directory.path(), &jar, &WITHOUT_FIXES)?;
            spark = spark.with_plugin_jar(&jar);
        }
        let spark = spark.start().await?;
        let node = Libra::on(&spark.address())
            .with_logins()
            .set("libra.authorization", "on")
            .set("libra.tables.writers", "plugin")
            .start()
            .await?;
        let tokens: Value = serde_json::from_str(&tokens_of_users(&node, ADMIN_TOKEN).await?)?;
        let count = options.count(40, 300);
        let setup = json!({
            "seed": options.seed, "count": count, "only": self.only, "faultsToFind": self.without_fixes.then_some(FAULTS),
            "rest": node.api.base(), "tokens": tokens, "holdDirectory": directory.path(),
        });
        let mut command = python_with_kit(Path::new("python3"));
        command
            .arg(format!("{SOURCES}/main.py"))
            .arg(setup.to_string());
        let logs = options.report.as_deref().unwrap_or(directory.path());
        std::fs::create_dir_all(logs)?;
        let mut script = GroupProcess::start("main.py", command, &logs.join("serial-order.log"))?;
        let status = script.ended(TIME_LIMIT).await?;
        ensure!(status.success(), "{}", script.tail(30));

        if self.without_fixes {
            let mut found = Report::default();
            add_outcome(&script.printed()?, &mut found)?;
            report.add_note(format!("Without the fixes:\n{found}"));
            for fault in FAULTS {
                report.add(fault, found.count(fault));
                report.require(fault, 1);
            }
        } else {
            add_outcome(&script.printed()?, report)?;
            report.require("pairs", count);
        }
        Ok(())
    }
}

/// Adds Delta Lake and Iceberg, and compiles the file system that holds a task into `directory`.
fn with_formats(mut spark: SparkBuilder, directory: &Path) -> Result<SparkBuilder> {
    let jars = std::env::var("LIBRA_TEST_LAKE")
        .context("LIBRA_TEST_LAKE is not set: run eval \"$(tests/lake.sh)\"")?;
    let classes = directory.join("classes");
    let compiled = Command::new("javac")
        .args(["-proc:none", "-cp"])
        .arg(format!("{}/jars/*", std::env::var("SPARK_HOME")?))
        .arg("-d")
        .arg(&classes)
        .arg(format!("{SOURCES}/HoldingFileSystem.java"))
        .output()?;
    ensure!(compiled.status.success(), "{compiled:?}");
    for entry in jars.split(':').map(Path::new).chain([classes.as_path()]) {
        spark = spark.class_path(entry);
    }
    let settings = SPARK_SETTINGS.split_whitespace();
    for (key, value) in settings.filter_map(|setting| setting.split_once('=')) {
        spark = spark.conf(key, value);
    }
    let directory = directory.display().to_string();
    Ok(spark
        .conf(
            "spark.sql.catalog.ice.warehouse",
            &format!("{directory}/ice"),
        )
        .conf("spark.hadoop.hold.directory", &directory))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checker_of_serial_order_rejects_known_faults() -> Result<()> {
        let tests = format!("{SOURCES}/model_test.py");
        let ended = Command::new("python3").arg(tests).output()?;
        let printed = String::from_utf8_lossy(&ended.stderr);
        ensure!(ended.status.success(), "{printed}");
        Ok(())
    }
}
