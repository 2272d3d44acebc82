//! Hive's JDBC drivers write and read through one address, while their coordinator is killed and answers are lost.
//!
//! **Invariant:** a driver repeats a call only once. So all clients finish a step between two faults.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::balancer::Balancer;
use super::steps::{count_markers, kill_and_restart, pause};
use super::{Options, Scenario};
use crate::dice::Dice;
use crate::harness::{Cluster, GroupProcess, HiveDriver, Profile, SparkServer, Submit, until};
use crate::report::Report;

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

/// Kills the coordinator of Hive's JDBC drivers, and loses answers: 100 times each (short: 5).
#[derive(Debug, clap::Args)]
pub(super) struct Thrift {}

impl Scenario for Thrift {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let spark = SparkServer::builder()
            .with_plugin()
            .cores(4)
            .start()
            .await?;
        let mut cluster = Cluster::on(&spark.address())
            .profile(Profile::Patient)
            .start()
            .await?;
        let create = Submit::sql("CREATE TABLE markers (marker STRING) USING csv");
        cluster.any()?.run("default", &create, STEP_WITHIN).await?;
        let ports = cluster
            .ids()
            .into_iter()
            .map(|id| Ok((id, cluster.node(id)?.thrift())));
        let ports: Vec<_> = ports.collect::<Result<_>>()?;
        let (balancer, listener) = (
            Arc::new(Balancer::default()),
            TcpListener::bind("127.0.0.1:0").await?,
        );
        balancer.target.store(ports[0].1, Ordering::Relaxed);
        let (folder, mut clients) = (tempfile::tempdir()?, Vec::new());
        for (user, driver, transport) in CLIENTS {
            let mut java = driver.java("src/scenarios/thrift/Load.java")?;
            java.args([
                &format!("jdbc:hive2://{}/{transport}", listener.local_addr()?),
                user,
            ]);
            clients.push(GroupProcess::start(user, java, &folder.path().join(user))?);
        }
        let mut serving = JoinSet::new();
        serving.spawn(Arc::clone(&balancer).serve(listener));

        let mut dice = Dice::new(options.seed, 0);
        for call in CALLS.into_iter().cycle().take(options.count(5, 100)) {
            for loses_answer in [true, false] {
                until_all_go_on(&clients).await?;
                let port = timeout(STEP_WITHIN, balancer.until_call(call, loses_answer)).await??;
                let at = ports
                    .iter()
                    .position(|it| it.1 == port)
                    .context("no such node")?;
                balancer
                    .target
                    .store(ports[(at + 1) % ports.len()].1, Ordering::Relaxed);
                if loses_answer {
                    report.add(format!("lost answers: {call}"), 1);
                } else {
                    pause(&mut dice, 20).await;
                    kill_and_restart(&mut cluster, ports[at].0, &mut dice, 1_000).await?;
                    report.add(format!("kills: {call}"), 1);
                }
            }
        }
        until_all_go_on(&clients).await?;
        let cut_answers = balancer.cut_answers.load(Ordering::Relaxed);
        clients.iter().for_each(GroupProcess::kill_group);
        check(&cluster, &clients, cut_answers, report).await
    }
}

/// The outcome and the marker of each step of a client so far.
fn steps_of(client: &GroupProcess) -> Result<Vec<(String, String)>> {
    let printed = client.printed()?;
    let steps = printed
        .lines()
        .filter_map(|it| it.strip_prefix("step ")?.split_once(' '));
    Ok(steps
        .map(|(outcome, marker)| (outcome.to_owned(), marker.to_owned()))
        .collect())
}

async fn until_all_go_on(clients: &[GroupProcess]) -> Result<()> {
    let before: Vec<_> = clients.iter().map(steps_of).collect::<Result<_>>()?;
    for (client, before) in clients.iter().zip(before) {
        until("the next step of a client", STEP_WITHIN, || async {
            Ok(steps_of(client)?.len() > before.len())
        })
        .await
        .with_context(|| client.tail(20))?;
    }
    Ok(())
}

async fn check(
    cluster: &Cluster,
    clients: &[GroupProcess],
    cut_answers: usize,
    report: &mut Report,
) -> Result<()> {
    let mut written = count_markers(cluster.any()?, "default", "markers", STEP_WITHIN).await?;
    let mut errors = Vec::new();
    for (client, (_, driver, transport)) in clients.iter().zip(CLIENTS) {
        let name = format!(
            "{driver:?}, {}",
            if transport == HTTP { "HTTP" } else { "binary" }
        );
        for (outcome, marker) in steps_of(client)? {
            report.add(format!("{name}: {outcome}"), 1);
            match outcome.as_str() {
                "wrote" => report.check_once(&marker, written.remove(&marker).unwrap_or(0), true),
                "wrong" => report.broken(format!("{marker} got wrong rows without an error")),
                "failed" if transport == HTTP => errors.push(marker),
                _ => {}
            }
        }
        report.require(&format!("{name}: wrote"), 1);
        report.require(&format!("{name}: read"), 1);
    }
    report.add("writes that took effect without an answer", written.len());
    for (marker, times) in written {
        report.check_once(&marker, times, false);
    }
    report.add("answers that had begun when their node died", cut_answers);
    if errors.len() > cut_answers {
        report.broken(format!("errors over HTTP: {errors:#?}"));
    }
    Ok(())
}
