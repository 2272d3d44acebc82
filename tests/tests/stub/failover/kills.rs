//! `kill -9` of the owner of a session, of the leader, of a node that is both, and of two owners in a row.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Statement};
use libra_tests::kill::{Load, Referee, Setup, Verdict};
use libra_tests::stub::process::StubProcess;

use super::{
    BUSY_MACHINE_ALLOWANCE, FAILOVER_GOAL, Role, TIME_LIMIT, longest_response_time,
    nothing_ran_twice, repeats, session_and_victim, sql, stub, three_nodes, until_running,
    until_succeeded,
};

/// Duration of the statement that must survive the kill.
const STATEMENT_DURATION: Duration = Duration::from_secs(5);
/// Time from the start of the statement to the kill.
const KILL_DELAY: Duration = Duration::from_millis(1_200);

async fn start_statement(
    stub: &StubProcess,
    cluster: &Cluster,
    session: &str,
) -> Result<Statement> {
    let directive = format!(
        "rows=700 row_bytes=30 delay_ms={}",
        STATEMENT_DURATION.as_millis()
    );
    let submitted = cluster.any()?.submit(session, &sql(&directive)).await?;
    until_running(stub, &submitted).await?;
    Ok(submitted)
}

async fn check_kill(role: Role) -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, victim) = session_and_victim(&cluster, role).await?;
    let before = cluster.any()?.session(&session).await?;
    let statement = start_statement(&stub, &cluster, &session).await?;
    let began = Instant::now();
    longest_response_time(&cluster, began + KILL_DELAY).await?;

    cluster.kill9(victim)?;
    let longest = longest_response_time(
        &cluster,
        began + STATEMENT_DURATION - Duration::from_millis(500),
    )
    .await?;
    println!("{role:?}: an answer took {longest:.2?} at most");
    ensure!(
        longest < FAILOVER_GOAL + BUSY_MACHINE_ALLOWANCE,
        "no answer for {longest:?}"
    );
    let ended = until_succeeded(&cluster, &cluster.running(), &statement.job_id).await?;
    let late = began.elapsed().saturating_sub(STATEMENT_DURATION);
    println!("{role:?}: ended {late:.2?} after Spark had ended it");
    ensure!(
        late < FAILOVER_GOAL + BUSY_MACHINE_ALLOWANCE,
        "ended {late:?} late"
    );
    ensure!(
        ended
            .result
            .as_ref()
            .is_some_and(|result| result.row_count == 700)
    );

    let after = cluster.any()?.session(&session).await?;
    ensure!(after.resets.is_empty(), "{after:?}");
    ensure!(after.spark_session_id == before.spark_session_id);
    match role {
        Role::Leader => ensure!(after.epoch == before.epoch, "it moved for nothing"),
        Role::Owner | Role::Both => {
            ensure!(
                after.epoch > before.epoch && after.owner.node_id != victim,
                "{after:?}"
            );
        }
    }
    let runs = stub.executions_of(&statement.operation_id).await?;
    assert_eq!(runs.len(), 1, "{runs:?}");
    cluster.restart(victim).await?;
    until_succeeded(&cluster, &cluster.ids(), &statement.job_id).await?;
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_outlives_the_owner_of_its_session() -> Result<()> {
    check_kill(Role::Owner).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_outlives_the_leader() -> Result<()> {
    check_kill(Role::Leader).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_outlives_an_owner_that_leads() -> Result<()> {
    check_kill(Role::Both).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_statement_outlives_two_owners_in_a_row_with_a_restart_between() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, first) = session_and_victim(&cluster, Role::Both).await?;
    let submit = sql("rows=700 row_bytes=30 delay_ms=15000");
    let statement = cluster.any()?.submit(&session, &submit).await?;
    until_running(&stub, &statement).await?;
    let mut epoch = cluster.any()?.session(&session).await?.epoch;
    let mut victim = first;
    for _ in 0..2 {
        cluster.kill9(victim)?;
        let moved = libra_tests::harness::until_some("the session to move", TIME_LIMIT, || async {
            let session = cluster.any()?.get(&format!("sessions/{session}")).await?;
            let session = session.json::<libra_tests::harness::Session>(&[200]).ok();
            Ok(session.filter(|session| session.epoch > epoch))
        })
        .await?;
        cluster.restart(victim).await?;
        (epoch, victim) = (moved.epoch, moved.owner.node_id);
    }
    until_succeeded(&cluster, &cluster.ids(), &statement.job_id).await?;
    let runs = stub.executions_of(&statement.operation_id).await?;
    assert_eq!(runs.len(), 1, "{runs:?}");
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}

const SLOTS: usize = 6;
const CLIENTS: usize = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_kills_of_any_node_under_load_lose_nothing_and_run_nothing_twice() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .isolated(CLIENTS)
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let kills = repeats(6)?;
    let setup = Setup {
        seed: 5,
        clients: CLIENTS,
        slots: SLOTS,
        least: 8 * kills,
        own_sessions: true,
    };
    let mut load = Load::begin(&cluster.apis(), Referee::stub(&stub), setup);
    for kill in 0..kills {
        load.until_acknowledged(8, TIME_LIMIT).await?;
        let victim = cluster.ids()[kill % 3];
        let leads = cluster.leader().await? == victim;
        load.record_fault(if leads {
            "kill -9, leader"
        } else {
            "kill -9, follower"
        });
        cluster.kill9(victim)?;
        load.until_acknowledged(8, TIME_LIMIT).await?;
        cluster.restart(victim).await?;
    }
    let report = load.finish().await;
    println!("{report}");
    assert_eq!(report.verdict, Verdict::Pass);
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}
