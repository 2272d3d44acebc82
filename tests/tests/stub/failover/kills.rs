//! `kill -9` of the owner of a session, of the leader, of a node that is both, and of any node under load.

use anyhow::{Result, ensure};
use libra_tests::harness::Profile;
use libra_tests::kill::{Load, Referee, Setup, Verdict};

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, repeats, session_and_victim, sql, stub, three_nodes,
    until_running, until_succeeded,
};

async fn check_kill(role: Role) -> Result<()> {
    let stub = stub().await?;
    // If only the leader dies, the owner must keep its lease, even on a busy machine.
    let profile = match role {
        Role::Leader => Profile::Patient,
        Role::Owner | Role::Both => Profile::Production,
    };
    let cluster = three_nodes(&stub).isolated(30).profile(profile);
    let mut cluster = cluster.start().await?;
    let (session, victim) = session_and_victim(&cluster, role).await?;
    let before = cluster.any()?.session(&session).await?;
    let submit = sql("rows=700 row_bytes=30 delay_ms=5000");
    let statement = cluster.any()?.submit(&session, &submit).await?;
    until_running(&stub, &statement).await?;

    cluster.kill9(victim)?;
    let ended = until_succeeded(&cluster, &cluster.running(), &statement.job_id).await?;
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
        let leader = cluster.leader().await?;
        let (victim, fault) = match kill % 2 {
            0 => (leader, "kill -9, leader"),
            _ => (cluster.others(leader)[0], "kill -9, follower"),
        };
        load.record_fault(fault);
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
