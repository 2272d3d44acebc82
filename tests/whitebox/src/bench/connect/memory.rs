//! Measures the coordinator's memory while it forwards results of different sizes. The client stops
//! reading for a while, so that all buffers fill.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::super::large::max_rows;
use super::super::process;
use super::super::report::{Goal, Report};
use super::client::Session;
use super::{Options, Sides, large};

/// Maximum difference in memory between the last and the first size, in MB.
const MAX_GROWTH_MB: Goal = Goal::AtMost(16.0);
/// Long enough for all buffers to fill.
const PAUSE: Duration = Duration::from_secs(3);
/// Runs of each size. Only the last counts, because a process keeps the memory of its first runs.
const RUNS: usize = 3;

pub(super) async fn measure(sides: &Sides, options: &Options, report: &mut Report) -> Result<()> {
    let mut peaks = Vec::new();
    for size in &options.memory {
        let session = Session::open(&sides.libra).await?;
        let measure = |when| format!("memory {when} a result of {size} MB");
        let mut last = 0.0;
        for turn in 0..RUNS {
            process::reset_peak(sides.node)?;
            let before = process::memory(sides.node)?.resident;
            let taken = session.run(&large::query(*size), PAUSE).await?.taken;
            ensure!(taken.rows == max_rows(*size), "{taken:?}");
            let after = process::memory(sides.node)?;
            report.row(&measure("before"), turn, "libra", before, "MB");
            report.row(&measure("during"), turn, "libra", after.peak, "MB");
            report.row(&measure("after"), turn, "libra", after.resident, "MB");
            last = after.peak;
        }
        report.figure(measure("during"), last, "MB");
        peaks.push(last);
    }
    if let (Some(first), Some(last)) = (peaks.first(), peaks.last()) {
        report.judge(
            "memory of the last size over the first",
            last - first,
            "MB",
            MAX_GROWTH_MB,
        );
    }
    Ok(())
}
