//! Measures disk usage after many statements: log, snapshots, results.
//!
//! Settings limit the history. The benchmark shows that log and snapshots depend on this limit, not
//! on the number of statements.

use std::time::Instant;

use anyhow::Result;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::super::clients::select_one;
use super::super::process;
use super::super::report::{Goal, Report};
use super::{Options, THREE};
use libra_tests::harness::{Cluster, Timings, bytes_below};
use libra_tests::scene::{stub, three_nodes};

/// Number of concurrent statements.
const AT_ONCE: usize = 128;
/// Number of measurements during the run.
const MEASUREMENTS: usize = 10;
/// Size of the history, in statements: a tenth of the default, so that it is full early.
const HISTORY_SIZE: usize = 10_000;
/// Maximum growth of snapshots from the middle to the end of the run, once the history is full.
const MAX_GROWTH: Goal = Goal::AtMost(1.5);
/// Maximum size of a node's log, in MB.
const MAX_LOG_MB: Goal = Goal::AtMost(256.0);

const LOG: &str = "log and registry";
const SNAPSHOTS: &str = "snapshots";
const RESULTS: &str = "results";

/// Runs the statements on three nodes, and measures the disk usage several times.
pub(super) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub)
        .timings(Timings::Production)
        .set("libra.scheduler.slots", AT_ONCE)
        .set("libra.results.retention-statements", HISTORY_SIZE)
        .start()
        .await?;
    let nodes = cluster.apis();
    let step = options.statements.div_ceil(MEASUREMENTS);
    let begun = Instant::now();
    for _ in 0..MEASUREMENTS {
        stream::iter(nodes.iter().cycle().take(step))
            .map(Ok)
            .try_for_each_concurrent(AT_ONCE, select_one)
            .await?;
        sizes(&cluster, report)?;
    }
    let total = step * MEASUREMENTS;
    let took = begun.elapsed().as_secs_f64();
    report.figure(format!("{total} statements took"), took, "s");
    for measure in [LOG, SNAPSHOTS, RESULTS] {
        let values = report.values(measure, THREE);
        // Each measurement has three values, one for each node. Take the largest.
        let at = |measurement: usize| {
            let nodes = values.iter().skip(measurement * 3).take(3);
            nodes.copied().fold(0.0, f64::max)
        };
        let (middle, end) = (at(MEASUREMENTS / 2), at(MEASUREMENTS - 1));
        if measure == LOG {
            report.check(format!("{measure} after {total}"), end, "MB", MAX_LOG_MB);
        } else {
            report.figure(format!("{measure} after {total}"), end, "MB");
        }
        let grown = end / middle.max(0.001);
        let name = format!("{measure}, from half of them to all");
        if measure == RESULTS || total < 5 * HISTORY_SIZE {
            // Too few statements to fill the history by the middle of the run.
            report.figure(name, grown, "");
        } else {
            report.check(name, grown, "", MAX_GROWTH);
        }
    }
    for id in cluster.ids() {
        let pid = cluster.node(id)?.coordinator()?;
        let peak = process::peak_memory(pid)?;
        report.figure(format!("peak memory of node {id}"), peak, "MB");
    }
    Ok(())
}

/// Records the disk usage of each node.
fn sizes(cluster: &Cluster, report: &mut Report) -> Result<()> {
    for id in cluster.ids() {
        let data = cluster.node(id)?.data_dir();
        let of = |directory: &str| bytes_below(&data.join(directory));
        for (measure, bytes) in [
            (LOG, of("raft/log")),
            (SNAPSHOTS, of("raft/snapshots")),
            (RESULTS, of("results")),
        ] {
            report.row(measure, THREE, bytes as f64 / 1e6, "MB");
        }
    }
    Ok(())
}
