//! Random faults under load. The seed determines the faults, their times and their nodes.

use std::time::Duration;

use anyhow::Result;
use futures::future::{join_all, try_join_all};
use libra_coordinator::crash_report;
use libra_proto::peer::ReportCrashRequest;
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::types::{JobId, NodeId};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Endpoint;

use super::net;
use super::node::address;
use super::scenarios::{Cut, cut, heal, others};
use super::spark;
use super::world::{NODES, World, host};

/// Duration of the load with faults.
const LOAD_DURATION: Duration = Duration::from_secs(10);
const CLIENTS: u64 = 4;
const SESSIONS: [&str; 4] = ["alice", "bob", "carol", "dave"];
/// Maximum duration of a fault, and maximum pause between two faults.
const MAX_FAULT_DURATION: Duration = Duration::from_millis(2_500);
/// Maximum delay of a crash report.
const MAX_REPORT_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// Packets between the node and the others are lost in these directions.
    CutOff(Cut),
    /// The node's messages are delayed, as if its process had been suspended.
    Delayed,
    LosesSpark,
    PowerCut,
    PowerCutOfAll,
    /// A session is moved to another node.
    SessionMoves,
    LeaderTransfer,
    /// The node crashes. Each other node gets 0 to 2 delayed reports from its watchdog.
    Crash,
    /// The other nodes get a valid crash report although the node is running.
    FalseReport,
    /// The other nodes get a crash report without the right secret.
    ForgedReport,
}

const REPORTS: [Fault; 4] = [
    Fault::Crash,
    Fault::Crash,
    Fault::FalseReport,
    Fault::ForgedReport,
];

const FAULTS: [Fault; 10] = [
    Fault::Crash,
    Fault::CutOff(Cut::Both),
    Fault::CutOff(Cut::ItIsNotHeard),
    Fault::CutOff(Cut::ItDoesNotHear),
    Fault::Delayed,
    Fault::LosesSpark,
    Fault::PowerCut,
    Fault::PowerCutOfAll,
    Fault::SessionMoves,
    Fault::LeaderTransfer,
];

/// Random faults: every accepted statement must succeed and run once, and all registries must be
/// equal.
pub(crate) async fn statements_run_once_under_random_faults(world: World) -> Result<()> {
    random_run(&world, &FAULTS).await?;
    world.owners_spoke_in_turn()
}

/// The same test with true, false and forged crash reports. It does not check the calls to Spark:
/// an owner that was falsely reported may call Spark until it learns of the new owner.
pub(crate) async fn statements_run_once_under_true_and_false_crash_reports(
    world: World,
) -> Result<()> {
    random_run(&world, &REPORTS).await
}

async fn random_run(world: &World, faults: &[Fault]) -> Result<()> {
    world.ready().await?;
    let until = Instant::now() + LOAD_DURATION;
    let clients = (0..CLIENTS).map(|client| submit_until(world, client, until));
    let (accepted, ()) =
        tokio::try_join!(try_join_all(clients), inject_faults(world, faults, until))?;
    let leader = world.leader_among(&NODES).await?;
    let accepted: Vec<_> = accepted.into_iter().flatten().collect();
    for (job, word) in &accepted {
        world.succeeds(leader, *job).await?;
        world.ran_once(word)?;
    }
    world.tell(format!("{} statements were accepted", accepted.len()));
    world.all_statements_end(leader).await?;
    world.owners_ended_in_their_epochs(leader).await?;
    world.until_registries_equal(&NODES).await
}

/// Submits statements until the given time. Returns the accepted ones, each with a unique word from
/// its text.
async fn submit_until(world: &World, client: u64, until: Instant) -> Result<Vec<(JobId, String)>> {
    let mut accepted = Vec::new();
    for turn in 0.. {
        sleep(world.moment(Duration::from_millis(400))).await;
        if Instant::now() >= until {
            break;
        }
        let word = format!("work {client}.{turn}.");
        let code = World::slow_statement(&word, world.moment(Duration::from_millis(900)));
        let submitted = world.submit(world.one_of(&NODES), world.one_of(&SESSIONS), &code);
        // Ignore errors: a node that is down or has no leader has accepted nothing.
        if let Ok(Ok(record)) = submitted.await {
            accepted.push((JobId(record.job), word));
        }
    }
    Ok(accepted)
}

async fn inject_faults(world: &World, faults: &[Fault], until: Instant) -> Result<()> {
    while Instant::now() < until {
        sleep(world.moment(MAX_FAULT_DURATION)).await;
        let (fault, id) = (world.one_of(faults), world.one_of(&NODES));
        world.tell(format!("node {id}: {fault:?}"));
        inject(world, fault, id).await?;
    }
    Ok(())
}

/// The crash reports that a node's watchdog would send to the others.
async fn reports(world: &World, id: u64) -> Result<Vec<(u64, ReportCrashRequest)>> {
    let service = world.at(id, |inside| async move { inside.service }).await?;
    let report = |to| (to, crash_report(&service, NodeId(to)));
    Ok(others(id).into_iter().map(report).collect())
}

async fn send_report(world: &World, to: u64, report: ReportCrashRequest) {
    let endpoint = Endpoint::from_shared(format!("http://{}", address(to)));
    let Ok(endpoint) = endpoint else { return };
    let mut client = LeasesClient::new(net::channel(&endpoint));
    let answer = timeout(MAX_REPORT_DELAY, client.report_crash(report)).await;
    let taken = matches!(answer, Ok(Ok(_)));
    world.tell(format!("reported to node {to}, taken: {taken}"));
}

/// Injects a fault and waits until it is over.
async fn inject(world: &World, fault: Fault, id: u64) -> Result<()> {
    let lasts = world.moment(MAX_FAULT_DURATION);
    match fault {
        Fault::CutOff(way) => {
            cut(world, id, way);
            sleep(lasts).await;
            heal(world, id);
        }
        Fault::Delayed => {
            let links = || others(id).into_iter().map(|other| (host(id), host(other)));
            links().for_each(|(it, other)| turmoil::hold(it, other));
            sleep(lasts).await;
            links().for_each(|(it, other)| turmoil::release(it, other));
        }
        Fault::LosesSpark => {
            turmoil::partition(host(id), spark::HOST);
            sleep(lasts).await;
            turmoil::repair(host(id), spark::HOST);
        }
        Fault::PowerCut => {
            world.crash(id).await;
            sleep(lasts).await;
            world.bounce(id).await;
        }
        Fault::PowerCutOfAll => {
            for id in NODES {
                world.crash(id).await;
            }
            sleep(lasts).await;
            for id in NODES {
                world.bounce(id).await;
            }
        }
        Fault::Crash => {
            let reports = reports(world, id).await?;
            world.crash(id).await;
            let sending = reports.into_iter().map(|(to, report)| async move {
                for _ in 0..world.one_of(&[0, 1, 2]) {
                    sleep(world.moment(MAX_REPORT_DELAY)).await;
                    send_report(world, to, report.clone()).await;
                }
            });
            let back = async {
                sleep(lasts).await;
                world.bounce(id).await;
            };
            tokio::join!(join_all(sending), back);
        }
        Fault::FalseReport => {
            for (to, report) in reports(world, id).await? {
                send_report(world, to, report).await;
            }
        }
        Fault::ForgedReport => {
            for (to, mut report) in reports(world, id).await? {
                report.secret = "a guess".to_owned();
                send_report(world, to, report).await;
            }
        }
        // These two fail if there is no leader, or no such session yet.
        Fault::SessionMoves => {
            let moved = world
                .move_session(id, world.one_of(&SESSIONS), world.one_of(&NODES))
                .await;
            world.tell(format!("moved: {}", moved.is_ok()));
        }
        Fault::LeaderTransfer => {
            let to = NodeId(id);
            let leader = world.leader_among(&NODES).await?;
            let handed = world.at(leader, move |inside| async move {
                inside.raft.transfer_leader(to).await
            });
            world.tell(format!("leadership transferred: {}", handed.await?.is_ok()));
        }
    }
    Ok(())
}
