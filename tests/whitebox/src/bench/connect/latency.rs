//! Measures unmodified PySpark with `SELECT 1` and a large result.

use anyhow::Result;
use libra_tests::harness::pyspark;

use super::super::large::max_rows;
use super::super::report::{Goal, Report};
use super::super::script;
use super::{Options, Sides};

/// Maximum time that the coordinator adds to `SELECT 1`, in ms.
const ADDED_MS: Goal = Goal::AtMost(5.0);
const SCRIPT: &str = include_str!("latency.py");
const SMALL: &str = "SELECT 1 of PySpark";

pub(super) async fn measure(sides: &Sides, options: &Options, report: &mut Report) -> Result<()> {
    if options.samples == 0 {
        return Ok(());
    }
    let rows = max_rows(options.megabytes);
    // Pandas takes as long as Spark, so a few turns are enough.
    let downloads = options.downloads.div_ceil(3);
    let numbers = [options.samples as u64, downloads as u64, rows];
    let places = [&sides.direct, &sides.libra].map(Clone::clone);
    let arguments = places
        .into_iter()
        .chain(numbers.map(|number| number.to_string()));
    for line in script::run(pyspark()?, SCRIPT, arguments).await? {
        let side = line.reported_side();
        if line.measure == "small" {
            report.next_row(SMALL, side, line.ms, "ms");
        } else {
            let rate = f64::from(options.megabytes) * 1e3 / line.ms;
            report.next_row(&download(options, &line.measure), side, rate, "MB/s");
        }
    }
    report.added_time(SMALL, ADDED_MS);
    if downloads > 0 {
        for method in ["toArrow", "toPandas"] {
            report.compare(&download(options, method), "MB/s", None);
        }
    }
    Ok(())
}

fn download(options: &Options, method: &str) -> String {
    format!("{} MB by {method} of PySpark", options.megabytes)
}
