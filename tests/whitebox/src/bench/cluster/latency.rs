//! Measures how much latency three nodes add to a statement.

use std::time::Instant;

use anyhow::Result;

use super::super::clients::select_one;
use super::super::report::{Goal, Report};
use super::{ONE, Options, THREE};
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Libra, Timings};
use libra_tests::scene::{stub, three_nodes};

/// Maximum added latency at the median, in ms.
const MAX_ADDED_MS: Goal = Goal::AtMost(10.0);
const MEASURE: &str = "submit to rows";
const AT_LEADER: &str = "3 nodes, at the leader";

/// Measures single statements: on one node, and on three nodes in turn.
pub(super) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let stub = stub().await?;
    let single = Libra::on(stub.connection_string())
        .timings(Timings::Production)
        .start()
        .await?;
    let cluster = three_nodes(&stub)
        .timings(Timings::Production)
        .start()
        .await?;
    let alone = [single.api.clone()];
    let all = cluster.apis();
    // The first turn is a warm-up.
    for turn in 0..=options.turns {
        let leader = [cluster.api(cluster.leader().await?)?.clone()];
        let mut sides = [
            (ONE, &alone[..]),
            (THREE, &all[..]),
            (AT_LEADER, &leader[..]),
        ];
        sides.rotate_left(turn % 3);
        for (side, nodes) in sides {
            let mut taken = Vec::with_capacity(options.samples);
            for n in 0..options.samples {
                let begun = Instant::now();
                select_one(&nodes[n % nodes.len()]).await?;
                taken.push(begun.elapsed().as_secs_f64() * 1e3);
            }
            if turn == 0 {
                continue;
            }
            for (word, share) in [("p50", 0.5), ("p99", 0.99)] {
                let value = quantile(&taken, share);
                report.row(&format!("{MEASURE}, {word}"), side, value, "ms");
            }
        }
    }
    for word in ["p50", "p99"] {
        let measure = format!("{MEASURE}, {word}");
        report.medians(&measure, &[ONE, THREE, AT_LEADER], "ms");
        let added = report.paired(&measure, [THREE, ONE], |three, one| three - one);
        let ratios = report.ratios(&measure, THREE, ONE);
        report.figure(format!("{measure}, {THREE} to {ONE}"), median(&ratios), "");
        let name = format!("{measure}, added by {THREE}");
        if word == "p50" {
            report.check(name, median(&added), "ms", MAX_ADDED_MS);
        } else {
            report.figure(name, median(&added), "ms");
        }
    }
    Ok(())
}
