//! Hive's JDBC drivers write and read through one address, while their coordinator is killed and answers are lost.
//!
//! **Invariant:** a driver repeats a call only once. So all clients finish a step between two faults.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::timeout;

use super::balancer::Balancer;
use super::steps::{count_markers, kill_and_restart, pause, printed_steps};
use super::{Options, Scenario};
use crate::harness::{Cluster, GroupProcess, HiveDriver, SparkServer, Submit};
use crate::report::Report;
use crate::rng::Rng;

const STEP_WITHIN: Duration = Duration::from_secs(180);
/// Faults hit the calls with these texts in turn.
const CALLS: [&str; 5] = [
    "INSERT",
    "FetchResults",
    "SELECT",
    "FetchResults",
    "GetOperationStatus",
];
const HTTP: &str = ";transportMode=http;httpPath=cliservice";
/// The user, the driver and the end of the address of each client.
const CLIENTS: [(&str, HiveDriver, &str); 3] = [
    ("alice", HiveDriver::Hive2, HTTP),
    ("bob", HiveDriver::Hive4, HTTP),
    ("carol", HiveDriver::Hive2, ""),
];

/// Kills the coordinator of Hive's JDBC drivers, and loses answers, in turn: 200 faults (short: 10).
#[derive(Debug, clap::Args)]
pub(super) struct Thrift {}

impl Scenario for Thrift {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let spark = SparkServer::builder()
            .with_plugin()
            .cores(4)
            .start()
            .await?;
        let mut cluster = Cluster::on(&spark.address()).start().await?;
        let create = Submit::sql("CREATE TABLE markers (marker STRING) USING csv");
        cluster.any()?.run("default", &create, STEP_WITHIN).await?;
        let ports = (1..=3).map(|id| Ok(cluster.node(id)?.thrift()));
        let (balancer, address) = Balancer::start(ports.collect::<Result<_>>()?).await?;
        let (directory, mut clients) = (tempfile::tempdir()?, Vec::new());
        for (user, driver, transport) in CLIENTS {
            let mut java = driver.java("src/scenarios/thrift/Load.java")?;
            java.args([&format!("jdbc:hive2://{address}/{transport}"), user]);
            clients.push(GroupProcess::start(
                user,
                java,
                &directory.path().join(user),
            )?);
        }
        let fault = async |turn: usize, rng: &mut Rng| {
            let (call, loses_answer) = (CALLS[turn / 2 % CALLS.len()], turn.is_multiple_of(2));
            let node = timeout(STEP_WITHIN, balancer.until_call(call, loses_answer)).await??;
            balancer.avoid(node);
            if loses_answer {
                return Ok(format!("lost answer to {call}"));
            }
            pause(rng, 20).await;
            kill_and_restart(&mut cluster, node, rng, 1_000).await?;
            anyhow::Ok(format!("kill during {call}"))
        };
        let mut programs: Vec<_> = clients.iter().collect();
        options
            .fault_loop((10, 200), 1)
            .run(&mut programs, fault, report)
            .await?;
        let cut_answers = balancer.cut_answers.load(Ordering::Relaxed);
        clients.iter().for_each(GroupProcess::kill_group);
        check(&cluster, &clients, cut_answers, report).await
    }
}

async fn check(
    cluster: &Cluster,
    clients: &[GroupProcess],
    cut_answers: usize,
    report: &mut Report,
) -> Result<()> {
    let written = count_markers(cluster.any()?, "default", "markers", STEP_WITHIN).await?;
    let mut errors = Vec::new();
    for (client, (user, driver, transport)) in clients.iter().zip(CLIENTS) {
        let name = format!(
            "{driver:?}, {}",
            if transport == HTTP { "HTTP" } else { "binary" }
        );
        let steps = printed_steps(client)?;
        // The client was killed during this step.
        report.wrote(format!("{user}-{}", steps.len()), false);
        for (number, step) in steps.iter().enumerate() {
            let (outcome, detail) = step.split_once(' ').context("a step without a marker")?;
            report.wrote(format!("{user}-{number}"), outcome == "wrote");
            report.add(format!("{name}: {outcome}"), 1);
            match outcome {
                "wrong" => report.broken(format!("{detail} got wrong rows without an error")),
                "failed" if transport == HTTP => errors.push(detail.to_owned()),
                _ => {}
            }
        }
        report.require(&format!("{name}: wrote"), 1);
        report.require(&format!("{name}: read"), 1);
    }
    report.check_writes(written);
    report.add("answers that had begun when their node died", cut_answers);
    if errors.len() > cut_answers {
        report.broken(format!("errors over HTTP: {errors:#?}"));
    }
    Ok(())
}
