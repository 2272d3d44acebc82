//! A Spark server for each session, on a real Standalone cluster.

mod kubernetes;
mod local;
mod refused;
mod yarn;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Cluster, Standalone, State, Submit, until};
use libra_tests::scene::NOWHERE;
use serde_json::json;

use crate::common::{TIME_LIMIT, close_session, contains_all, create_session, finish, run_in};

/// Each session has its own server, and a fault in one does not affect the other: the first loses its driver, the
/// second its coordinator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_fault_of_one_exclusive_server_does_not_affect_another() -> Result<()> {
    // The id of each session, and the memory of its executors in MiB.
    let sessions: &[(&str, u32)] = &[("ann", 512), ("bob", 576)];
    let spark = Standalone::start(16, 16).await?;
    let mut cluster = spark
        .configure_cluster(Cluster::on(NOWHERE).isolated(5))
        .start()
        .await?;
    let api = cluster.api(1)?.clone();
    for &(id, memory) in sessions {
        let conf = json!({"spark.executor.memory": format!("{memory}m"), "spark.sql.shuffle.partitions": "3"});
        create_session(&api, &json!({"sessionId": id, "conf": conf})).await?;
    }
    let refused = json!({"conf": {"spark.master": "local"}});
    let refused = create_session(&api, &refused).await.unwrap_err();
    contains_all(&refused.to_string(), &["status 400", "conf.spark.master"])?;

    // Spark's master and Libra show the requested executors of each session.
    try_join_all(sessions.iter().map(|(id, _)| run_in(&api, id, "SELECT 1"))).await?;
    for &(id, memory) in sessions {
        until(&format!("two executors of {id}"), TIME_LIMIT, || async {
            let view = spark.view().await?;
            let found = view
                .applications
                .iter()
                .find(|it| it.name == format!("libra {id}"));
            let found = found.context("no application")?;
            let shown = api.server_of(id).await?;
            ensure!(
                found.memory == memory && shown["appId"] == found.id,
                "{found:?}, {shown:?}"
            );
            Ok(found.cores == 2 && shown["executors"] == 2)
        })
        .await?;
    }

    // One driver dies: its session continues on another server, and the query runs again there.
    let long = Submit::sql("SELECT reflect('java.lang.Thread', 'sleep', bigint(12000))");
    run_in(&api, "ann", "SET spark.libra.repeatQueriesWithCode = true").await?;
    let mut running = Vec::new();
    for (id, _) in sessions {
        running.push(api.submit(id, &long).await?.job_id);
    }
    for job in &running {
        until("the statement to run", TIME_LIMIT, || async {
            Ok(api.statement(job).await?.state == State::Running)
        })
        .await?;
    }
    let before = api.session("bob").await?;
    spark.kill_driver("ann")?;
    // The coordinator that owns a session dies: the session's statement continues on the same server.
    let owner = before.owner.node_id;
    cluster.kill9(owner)?;
    let api = cluster.any()?.clone();
    for job in &running {
        finish(&api, job).await?;
    }
    let after = api.session("bob").await?;
    ensure!(after.epoch > before.epoch && after.server == before.server);

    let again = api.session("ann").await?;
    ensure!(
        again.moves.len() == 1 && again.resets.is_empty(),
        "{again:?}"
    );

    for (id, _) in sessions {
        close_session(&api, id).await?;
    }
    spark.until_empty(TIME_LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_no_row_is_lost_or_doubled_while_drivers_are_killed() -> Result<()> {
    libra_tests::scenarios::run("exclusive-servers --short --sessions 1")
        .await?
        .passed()
}
