//! `libra-bench thrift`: Hive's JDBC driver on Libra and on Spark's Thrift Server. `Thrift.java` measures.

use anyhow::{Result, ensure};
use libra_tests::figures::median;
use libra_tests::harness::{HiveDriver, Libra, SparkServer};
use tokio::process::Command;

use super::report::{Goal, Report};

const MEMORY: &str = "peak memory";

/// Runs the benchmark.
///
/// # Errors
/// If a server cannot be used, or a row is missing.
pub async fn run() -> Result<Report> {
    let mut report = Report::begin("thrift")?;
    let spark = || SparkServer::builder().conf("spark.driver.memory", "3g");
    let (spark, peer) = tokio::try_join!(
        spark().with_plugin().start(),
        spark().thrift_server().start()
    )?;
    let libra = Libra::on(&spark.address()).start().await?;
    let mut java = Command::from(HiveDriver::Hive4.java("whitebox/src/bench/Thrift.java")?);
    java.args(
        [
            libra.thrift().into(),
            peer.port().into(),
            libra.coordinator()?,
        ]
        .map(|it| it.to_string()),
    );
    let ended = java.kill_on_drop(true).output().await?;
    ensure!(
        ended.status.success(),
        "{}",
        String::from_utf8_lossy(&ended.stderr)
    );
    for line in String::from_utf8(ended.stdout)?.lines() {
        if let [measure, side, value] = line.split('\t').collect::<Vec<_>>()[..] {
            let side = if side == "peer" { "peer" } else { "libra" };
            report.row(
                measure,
                side,
                value.parse()?,
                if measure == MEMORY { "MiB" } else { "ms" },
            );
        }
    }
    for measure in ["SELECT 1", "200 statements of 8 clients", "1,000,000 rows"] {
        let sides = ["libra", "peer"];
        report.medians(measure, &sides, "ms");
        let [ours, theirs] = sides.map(|side| median(&report.values(measure, side)));
        ensure!(ours > 0.0 && theirs > 0.0, "{measure} was not measured");
        report.check(
            format!("{measure}, ratio"),
            ours / theirs,
            "",
            Goal::AtMost(1.1),
        );
    }
    let peaks = report.values(MEMORY, "libra");
    for (millions, peak) in [1, 3, 12].iter().zip(&peaks) {
        report.figure(
            format!("peak memory after {millions},000,000 rows"),
            *peak,
            "MiB",
        );
    }
    // The smallest result is stored. The other two are streamed, through a buffer.
    report.check(
        "peak memory for 4 times the rows, ratio",
        peaks[2] / peaks[1],
        "",
        Goal::AtMost(1.25),
    );
    report.end()
}
