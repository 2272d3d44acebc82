//! A coordinator crashes, and its watchdog process reports that to the other nodes. So they do not wait for leases
//! and election timeouts, which take several seconds here.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Signal, until};

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, session_and_victim, sql, stub, three_nodes, until_running,
    until_succeeded,
};

/// Lease of [`three_nodes`]. Without a report, sessions stay at a dead node for longer than this.
const LEASE: Duration = Duration::from_secs(4);

async fn check_crash(role: Role) -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(30);
    let mut cluster = cluster.start().await?;
    let (session, victim) = session_and_victim(&cluster, role).await?;
    let submit = sql("rows=70 delay_ms=6000");
    let statement = cluster.any()?.submit(&session, &submit).await?;
    until_running(&stub, &statement).await?;
    let before = cluster.any()?.session(&session).await?;
    let other = cluster.others(victim)[0];

    cluster.crash(victim)?;
    let at = Instant::now();
    until(
        "another node to lead, and the session to get a new epoch",
        TIME_LIMIT,
        || async {
            let api = cluster.api(other)?;
            let leader = api.cluster().await?.leader;
            let now = api.get(&format!("sessions/{session}?stale=true")).await?;
            // The owner can stay the same: the restarted node may register before the new leader declares it down.
            let epoch = now.json::<libra_tests::harness::Session>(&[200])?.epoch;
            Ok(
                leader.is_some_and(|leader| leader != victim || role == Role::Owner)
                    && epoch > before.epoch,
            )
        },
    )
    .await?;
    let took = at.elapsed();
    ensure!(took < LEASE, "{role:?}: it took {took:?}");
    until_succeeded(&cluster, &cluster.others(victim), &statement.job_id).await?;

    // The watchdog has restarted the coordinator.
    cluster.node_mut(victim)?.until_ready(TIME_LIMIT).await?;
    until_succeeded(&cluster, &cluster.ids(), &statement.job_id).await?;
    let after = cluster.any()?.session(&session).await?;
    ensure!(
        after.spark_session_id == before.spark_session_id && after.resets.is_empty(),
        "{after:?}"
    );
    let runs = stub.executions_of(&statement.operation_id).await?;
    ensure!(runs.len() == 1, "{runs:?}");
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_of_a_crashed_owner_move_at_once() -> Result<()> {
    check_crash(Role::Owner).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_leader_is_replaced_at_once() -> Result<()> {
    check_crash(Role::Both).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forged_crash_report_causes_no_failover() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, living) = session_and_victim(&cluster, Role::Both).await?;
    let before = cluster.any()?.session(&session).await?;
    cluster.forge_crash_reports().await?;
    ensure!(cluster.leader().await? == living);
    ensure!(cluster.any()?.session(&session).await?.epoch == before.epoch);

    // Terminals and service managers signal both the watchdog and the coordinator.
    cluster.node(1)?.signal(Signal::TERM)?;
    let status = cluster.terminate(1).await?;
    ensure!(status.success(), "{status}");
    check_orderly_stop(cluster.node(1)?)
}

fn check_orderly_stop(node: &Libra) -> Result<()> {
    ensure!(node.log()?.lines().any(|line| line.ends_with(" stopped")));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_coordinator_shuts_down_gracefully_when_its_watchdog_dies() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(30);
    let mut cluster = cluster.start().await?;
    let (session, victim) = session_and_victim(&cluster, Role::Both).await?;
    let coordinator = cluster.node(victim)?.coordinator()?;
    cluster.node(victim)?.signal_guard(Signal::KILL)?;
    let is_gone = || async { Ok(!std::path::Path::new(&format!("/proc/{coordinator}")).exists()) };
    until("the coordinator to end", TIME_LIMIT, is_gone).await?;
    check_orderly_stop(cluster.node(victim)?)?;
    cluster.kill9(victim)?;
    let owner = cluster.any()?.session(&session).await?.owner;
    ensure!(owner.node_id != victim, "{owner:?}");
    Ok(())
}
