//! Measures the throughput of many clients, with one node and with three.

use std::time::{Duration, Instant};

use anyhow::Result;

use super::super::clients::per_second;
use super::super::process;
use super::super::report::{Goal, Report};
use super::{ONE, Options, THREE};
use libra_tests::figures::{median, quantile};
use libra_tests::harness::{Api, Cluster, Libra, Timings, libra_binary};
use libra_tests::scene::{stub, three_nodes};

/// Minimum throughput of three nodes, in statements per second.
const MIN_THROUGHPUT: Goal = Goal::AtLeast(2_000.0);
/// Each side, and the same side with an older build.
const BEFORE: [(&str, &str); 2] = [(ONE, "1 node before"), (THREE, "3 nodes before")];
const WARM_UP: Duration = Duration::from_secs(1);

/// The coordinators of one side, with their process ids.
struct Side {
    name: &'static str,
    nodes: Vec<Api>,
    pids: Vec<u32>,
}

impl Side {
    fn of(name: &'static str, cluster: &Cluster) -> Result<Self> {
        let pids = cluster.ids().into_iter();
        let pids = pids.map(|id| cluster.node(id)?.coordinator());
        Ok(Self {
            name,
            nodes: cluster.apis(),
            pids: pids.collect::<Result<_>>()?,
        })
    }

    fn single(name: &'static str, node: &Libra) -> Result<Self> {
        Ok(Self {
            name,
            nodes: vec![node.api.clone()],
            pids: vec![node.coordinator()?],
        })
    }

    fn cpu_seconds(&self) -> Result<f64> {
        self.pids.iter().map(|pid| process::cpu_seconds(*pid)).sum()
    }
}

/// Measures both sides in turns, with each number of clients.
pub(super) async fn measure(options: &Options, report: &mut Report) -> Result<()> {
    let stub = stub().await?;
    let slots = options.clients.iter().copied().max().unwrap_or(1);
    let older = std::env::var_os("LIBRA_TEST_BIN_BEFORE");
    let mut builds = vec![(libra_binary()?, BEFORE.map(|(now, _)| now))];
    builds.extend(older.map(|older| (older.into(), BEFORE.map(|(_, before)| before))));
    let (mut sides, mut processes) = (Vec::new(), Vec::new());
    for (binary, [one, three]) in builds {
        let single = Libra::on(stub.connection_string())
            .timings(Timings::Production)
            .binary(Some(binary.clone()));
        let single = single
            .set("libra.scheduler.slots", slots + 1)
            .start()
            .await?;
        let cluster = three_nodes(&stub)
            .timings(Timings::Production)
            .set("libra.scheduler.slots", slots + 1);
        let cluster = cluster.binary(binary).start().await?;
        sides.extend([Side::single(one, &single)?, Side::of(three, &cluster)?]);
        processes.push((single, cluster));
    }
    for side in &sides {
        per_second(&side.nodes, slots, WARM_UP).await?;
    }
    let mut best = 0.0_f64;
    for clients in &options.clients {
        best = best.max(measure_with(*clients, &sides, options, report).await?);
    }
    report.check(
        format!("throughput, {THREE}, best"),
        best,
        "statements/s",
        MIN_THROUGHPUT,
    );
    Ok(())
}

/// Measures all sides with this number of clients. Returns the median throughput of three nodes.
async fn measure_with(
    clients: usize,
    sides: &[Side],
    options: &Options,
    report: &mut Report,
) -> Result<f64> {
    let measure = format!("throughput at {clients} clients");
    let cpu = format!("processor time per statement at {clients} clients");
    for turn in 0..options.turns {
        for n in 0..sides.len() {
            // Each turn begins with another side.
            let side = &sides[(n + turn) % sides.len()];
            let (begun, used) = (Instant::now(), side.cpu_seconds()?);
            let throughput = per_second(&side.nodes, clients, options.span).await?;
            let used = side.cpu_seconds()? - used;
            let statements = throughput * begun.elapsed().as_secs_f64();
            report.row(&measure, side.name, throughput, "statements/s");
            report.row(&cpu, side.name, used * 1e3 / statements, "ms");
        }
    }
    let ratios = report.ratios(&measure, THREE, ONE);
    for (word, share) in [("least", 0.0), ("median", 0.5), ("most", 1.0)] {
        let name = format!("{measure}, {THREE} to {ONE}, {word}");
        report.figure(name, quantile(&ratios, share), "");
    }
    for side in sides {
        report.medians(&measure, &[side.name], "statements/s");
        report.medians(&cpu, &[side.name], "ms");
    }
    for (now, before) in BEFORE {
        // A new build must not be worse than an older one.
        for (measure, goal) in [(&measure, Goal::AtLeast(1.0)), (&cpu, Goal::AtMost(1.0))] {
            let ratios = report.ratios(measure, now, before);
            if !ratios.is_empty() {
                report.check(
                    format!("{measure}, {now} to {before}"),
                    median(&ratios),
                    "",
                    goal,
                );
            }
        }
    }
    Ok(median(&report.values(&measure, THREE)))
}
