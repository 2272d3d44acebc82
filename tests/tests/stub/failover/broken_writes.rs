//! The response stream of a write breaks, and its Spark Connect client cannot reattach. ADBC is such a client.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Libra, until};
use libra_tests::stub::conformance::probe::{Probe, new_id};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::lake::{Format, Lake, Phase, Write};
use libra_tests::stub::net::Mode;
use libra_tests::stub::server::StubSpark;

use super::{TIME_LIMIT, succeeded, until_ended};

/// Returns a stub that restarts at once, a node, and a client of this node.
async fn start(lake: &Lake) -> Result<(StubSpark, Libra, Probe)> {
    let settings = Settings {
        restart_ms: 0,
        ..Settings::default()
    };
    let stub = StubSpark::start(settings).await?.with_lake(lake);
    let node = Libra::on(&stub.connection_string()).start().await?;
    let client = Probe::at(&format!("http://127.0.0.1:{}", node.connect())).await?;
    Ok((stub, node, client))
}

/// The SQL of a write whose first attempt does not reach its commit.
fn slow_write(lake: &Lake) -> String {
    lake.sql_of(Write {
        format: Format::Iceberg,
        table: "orders".to_owned(),
        delays: vec![(Phase::Computing, Duration::from_hours(1))],
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_runs_again_if_spark_is_back_before_its_loss_is_noticed() -> Result<()> {
    let lake = Lake::default();
    let (stub, node, client) = start(&lake).await?;
    let sql = slow_write(&lake);
    let writing = client.execute_with(&new_id(), &sql, false, &[]).await;
    let process = stub.process().context("the stub has a lake")?;
    until("the registry to know the write", TIME_LIMIT, || async {
        let attempts = lake.progress(&sql).map(|it| it.attempts);
        Ok(attempts == Some(vec![Phase::Computing]) && process.are_requests_answered())
    })
    .await?;
    let mut running = node.api.statements("state=running").await?.statements;
    let statement = running.pop().context("the write is running")?;

    // A killed process sends no status before its connections close.
    stub.net().set_mode(Mode::Refuse);
    stub.net().reset_connections();
    process.kill();
    stub.restart_driver();

    let read = writing.rest().await;
    ensure!(read.failure.is_none(), "{:?}", read.failure);
    succeeded(&until_ended(&node.api, &statement.job_id).await?)?;
    ensure!(lake.rows()[&sql].len() == 1, "{:?}", lake.rows());
    Ok(())
}

/// A proxy ends the stream with UNAVAILABLE. That code would invite the client to write again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_has_an_unknown_outcome_if_a_proxy_ends_its_stream() -> Result<()> {
    let lake = Lake::default();
    let (stub, _node, client) = start(&lake).await?;
    let sql = slow_write(&lake);
    // The session opens first, so that no other statement takes the fault.
    client.run("SELECT 1").await?;
    stub.faults().add(Fault {
        cut_after: Some(1),
        ..Fault::losing(Method::ExecutePlan, Lose::Nothing, 1)
    });

    let writing = client.execute_with(&new_id(), &sql, false, &[]).await;
    let read = writing.rest().await;

    ensure!(read.responses.len() == 1, "{read:?}");
    ensure!(
        read.class() == "LIBRA_OUTCOME_UNKNOWN",
        "{:?}",
        read.failure
    );
    let attempts = lake.progress(&sql).map(|it| it.attempts.len());
    ensure!(attempts == Some(1), "{attempts:?}");
    Ok(())
}
