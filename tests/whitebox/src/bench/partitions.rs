//! `libra-bench partitions`: repeats a query on a table of many partitions.
//!
//! Three Spark servers read the same table: a plain one, which keeps its list of files and misses what others write; one
//! with Libra's plug-in; and a plain one that lists the files for each query.

use std::time::Instant;

use anyhow::Result;

use super::report::{Goal, Report};
use super::sides::Direct;
use libra_tests::figures::median;
use libra_tests::harness::{Libra, Metastore, SparkServer};

const KEPT_LISTS: &str = "spark.sql.filesourceTableRelationCacheSize";
const TIME: &str = "query";
const PLAIN: &str = "plain, keeps lists";
const PLUG_IN: &str = "with the plug-in";
const NO_LISTS: &str = "plain, keeps no lists";

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    #[arg(long, default_value_t = 500)]
    pub partitions: u32,
    /// How often each server runs the query.
    #[arg(long, default_value_t = 15)]
    pub turns: usize,
}

/// Runs the benchmark. Starts a metastore and three servers from `SPARK_HOME`, and needs a JDK for the plug-in.
///
/// # Errors
/// If a server cannot be used, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("partitions")?;
    let metastore = Metastore::start().await?;
    let spark = || metastore.spark(SparkServer::builder());
    let plain = spark().without_plugin().start().await?;
    let with_plugin = spark().start().await?;
    // The plug-in gets the versions of tables from a coordinator.
    let _coordinator = Libra::on(&with_plugin.address()).start().await?;
    let no_lists = spark().without_plugin().conf(KEPT_LISTS, "0");
    let no_lists = no_lists.start().await?;
    let mut sides = Vec::new();
    for (name, server) in [
        (PLAIN, &plain),
        (PLUG_IN, &with_plugin),
        (NO_LISTS, &no_lists),
    ] {
        sides.push((name, Direct::open(&server.address()).await?));
    }
    let create = format!(
        "CREATE TABLE parts USING parquet PARTITIONED BY (day) AS SELECT /*+ REPARTITION(2) */ id, id AS day \
         FROM range({})",
        options.partitions
    );
    if let Some((_, first)) = sides.first() {
        first.run(&create).await?;
    }
    // Without a condition, Spark needs the files of all partitions.
    let query = "SELECT id FROM parts LIMIT 1";
    for turn in 0..=options.turns {
        for (name, spark) in &sides {
            let begun = Instant::now();
            spark.run(query).await?;
            let took = begun.elapsed().as_secs_f64() * 1000.0;
            // The first query finds the files.
            if turn > 0 {
                report.row(TIME, turn, name, took, "ms");
            }
        }
    }
    for (_, spark) in sides {
        spark.close().await?;
    }
    let [plain, plug_in, no_lists] =
        [PLAIN, PLUG_IN, NO_LISTS].map(|side| median(&report.values(TIME, side)));
    for (name, value) in [(PLAIN, plain), (PLUG_IN, plug_in), (NO_LISTS, no_lists)] {
        report.figure(format!("{name}: median"), value, "ms");
    }
    let name = "with the plug-in / plain, keeps lists";
    report.judge(name, plug_in / plain, "", Goal::AtMost(1.1));
    let name = "plain, keeps no lists / with the plug-in";
    report.judge(name, no_lists / plug_in, "", Goal::AtLeast(5.0));
    report.end()
}
