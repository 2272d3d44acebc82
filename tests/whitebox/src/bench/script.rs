//! Reads the measurements that Python scripts print.

use anyhow::Result;
use serde::Deserialize;

use super::report::Report;

/// One line of output: the duration of one measurement.
#[derive(Debug, Deserialize)]
struct Line {
    measure: String,
    side: String,
    ms: f64,
}

/// Adds a row for each line of a script's output that belongs to one of these sides.
pub(super) fn add_rows(report: &mut Report, output: &str, sides: &[&'static str]) -> Result<()> {
    for line in output.lines() {
        let line: Line = serde_json::from_str(line)?;
        if let Some(&side) = sides.iter().find(|side| **side == line.side) {
            report.row(&line.measure, side, line.ms, "ms");
        }
    }
    Ok(())
}
