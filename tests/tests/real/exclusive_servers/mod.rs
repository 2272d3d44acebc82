//! A Spark server for each session, on a real Standalone cluster.

mod kubernetes;
mod local;
mod refused;
mod yarn;

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Api, Cluster, Reply, Standalone, State, Submit, until};
use reqwest::Method;
use serde_json::{Value, json};

/// Long, because six Java processes start at once on two cores.
const TIME_LIMIT: Duration = Duration::from_secs(180);
const UNREACHABLE_SPARK: &str = "sc://127.0.0.1:1";

async fn create_session(api: &Api, body: &Value) -> Result<Reply> {
    api.send(api.request(Method::POST, "sessions").json(body))
        .await
}

/// Each session has its own server, and a fault in one does not affect the other: the first loses its driver, the
/// second its coordinator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_fault_of_one_exclusive_server_does_not_affect_another() -> Result<()> {
    // The id of each session, and the memory of its executors in MiB.
    let sessions: &[(&str, u32)] = &[("ann", 512), ("bob", 576)];
    let spark = Standalone::start(16, 16).await?;
    let mut cluster = spark
        .configure_cluster(Cluster::on(UNREACHABLE_SPARK).isolated(5))
        .start()
        .await?;
    let api = cluster.api(1)?.clone();
    for &(id, memory) in sessions {
        let conf = json!({"spark.executor.memory": format!("{memory}m"), "spark.sql.shuffle.partitions": "3"});
        let made = create_session(&api, &json!({"sessionId": id, "conf": conf})).await?;
        ensure!(made.status == 201, "{}", made.text());
    }
    let refused = json!({"conf": {"spark.master": "local"}});
    let refused = create_session(&api, &refused).await?;
    ensure!(
        refused.status == 400 && refused.text().contains("conf.spark.master"),
        "{}",
        refused.text()
    );

    // Spark's master and Libra show the requested executors of each session.
    try_join_all(sessions.iter().map(|(id, _)| {
        let api = &api;
        async move {
            let first = Submit::sql("SELECT 1");
            let first = api.run(id, &first, TIME_LIMIT).await?;
            ensure!(first.state == State::Succeeded, "{id}: {:?}", first.error);
            Ok(())
        }
    }))
    .await?;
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
    let repeat = Submit::sql("SET spark.libra.repeatQueriesWithCode = true");
    api.run("ann", &repeat, TIME_LIMIT).await?;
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
        let ended = api.ended(job, TIME_LIMIT).await?;
        ensure!(ended.state == State::Succeeded, "{job}: {:?}", ended.error);
    }
    let after = api.session("bob").await?;
    ensure!(after.epoch > before.epoch && after.server == before.server);

    let again = api.session("ann").await?;
    ensure!(
        again.moves.len() == 1 && again.resets.is_empty(),
        "{again:?}"
    );

    for (id, _) in sessions {
        let deleted = api
            .send(api.request(Method::DELETE, &format!("sessions/{id}")))
            .await?;
        ensure!(deleted.status == 204, "{}", deleted.text());
    }
    spark.until_empty(TIME_LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_no_row_is_lost_or_doubled_while_drivers_are_killed() -> Result<()> {
    libra_tests::scenarios::run("exclusive-servers --short --sessions 1")
        .await?
        .passed()
}
