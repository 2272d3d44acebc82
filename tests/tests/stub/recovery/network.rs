//! The connection to Spark is lost, silent, slow or refused, while Spark still runs.

use std::time::{Duration, Instant};

use anyhow::Result;
use libra_tests::harness::{State, until};
use libra_tests::stub::engine::{Outcome, Settings};
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::net::Mode;

use super::{
    TIME_LIMIT, assert_succeeded, error_class, outcome, prepare, run_count, start,
    submit_directive, until_ended, until_reconnecting, until_running, until_sent,
};

/// The next `ExecutePlan` suffers this loss.
fn losing(lose: Lose) -> Fault {
    Fault::losing(Method::ExecutePlan, lose, 1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_survives_a_short_network_outage() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 2).await?;
    let statement = submit_directive(&libra, "rows=3 delay_ms=12000").await?;
    until_running(&stub, &statement).await?;
    for mode in [Mode::Refuse, Mode::BlackHole] {
        stub.net().set_mode(mode);
        stub.net().reset_connections();
        until_reconnecting(&libra, &statement, true).await?;
        stub.net().set_mode(Mode::Open);
        until_reconnecting(&libra, &statement, false).await?;
    }
    assert_succeeded(&until_ended(&libra, &statement.job_id).await?);
    assert_eq!(run_count(&stub, &statement.code), 1);
    Ok(())
}

/// Takes 20 s, because only the keep-alive pings of the connection can detect the silence.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_survives_a_connection_that_falls_silent() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 2).await?;
    let statement = submit_directive(&libra, "rows=3 delay_ms=10000").await?;
    until_running(&stub, &statement).await?;
    stub.net().set_mode(Mode::BlackHole);
    until_reconnecting(&libra, &statement, true).await?;
    stub.net().set_mode(Mode::Open);
    assert_succeeded(&until_ended(&libra, &statement.job_id).await?);
    assert_eq!(run_count(&stub, &statement.code), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_runs_once_despite_rpc_faults() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 2).await?;
    let slow = Fault {
        delay_ms: 4_000,
        ..losing(Lose::Nothing)
    };
    let cut = Fault {
        cut_after: Some(5),
        ..losing(Lose::Nothing)
    };
    for fault in [losing(Lose::Request), losing(Lose::Answer), slow, cut] {
        stub.faults().add(fault.clone());
        let statement = submit_directive(&libra, "rows=5000 batch_rows=500").await?;
        let ended = until_ended(&libra, &statement.job_id).await?;
        assert_succeeded(&ended);
        assert_eq!(ended.result.map(|result| result.row_count), Some(5_000));
        assert_eq!(run_count(&stub, &statement.code), 1, "{fault:?}");
    }
    Ok(())
}

/// The request of the killed coordinator reaches Spark after the restarted one has sent the same request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delayed_request_from_a_killed_coordinator_causes_no_second_run() -> Result<()> {
    let (stub, mut libra) = start(Settings::default(), 2).await?;
    stub.faults().add(Fault {
        delay_ms: 6_000,
        ..losing(Lose::Nothing)
    });
    let statement = submit_directive(&libra, "rows=3 delay_ms=8000").await?;
    until_sent(&libra, &statement).await?;
    assert_eq!(
        run_count(&stub, &statement.code),
        0,
        "the request was not late"
    );
    libra.kill()?;
    libra.start().await?;
    until_running(&stub, &statement).await?;
    assert_succeeded(&until_ended(&libra, &statement.job_id).await?);
    assert_eq!(run_count(&stub, &statement.code), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_statement_fails_if_spark_stays_unreachable() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 1).await?;
    let running = submit_directive(&libra, "hang").await?;
    until_running(&stub, &running).await?;
    let queued = submit_directive(&libra, "rows=3").await?;

    let refused = Instant::now();
    stub.net().set_mode(Mode::Refuse);
    stub.net().reset_connections();
    let lost = until_ended(&libra, &running.job_id).await?;
    let told = refused.elapsed();
    assert_eq!(error_class(&lost), "LIBRA_OUTCOME_UNKNOWN");
    assert!(told < TIME_LIMIT / 2, "told after {told:?}");
    assert!(told > Duration::from_secs(3), "given up after {told:?}");
    let waiting = libra.api.statement(&queued.job_id).await?;
    assert_eq!(waiting.state, State::Queued, "the operation may still run");

    // Only the connection was lost, so the operation still runs. Libra stops it before another statement gets its
    // slot.
    stub.net().set_mode(Mode::Open);
    assert_succeeded(&until_ended(&libra, &queued.job_id).await?);
    assert_eq!(outcome(&stub, &running.code), Some(Outcome::Cancelled));
    assert_eq!(
        (
            run_count(&stub, &running.code),
            run_count(&stub, &queued.code)
        ),
        (1, 1)
    );
    let session = libra.api.session("default").await?;
    assert!(session.resets.is_empty(), "the same driver: {session:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_stay_queued_until_spark_first_becomes_reachable() -> Result<()> {
    let (stub, mut libra) = prepare(Settings::default(), 2).await?;
    stub.net().set_mode(Mode::Refuse);
    libra.start().await?;
    let mut waiting = Vec::new();
    for _ in 0..3 {
        waiting.push(submit_directive(&libra, "rows=3").await?);
    }
    until("two attempts to reach Spark", TIME_LIMIT, || async {
        let health = libra.api.get("/actuator/health").await?;
        Ok(health.text().contains("DOWN"))
    })
    .await?;
    for statement in &waiting {
        let seen = libra.api.statement(&statement.job_id).await?;
        assert_eq!(seen.state, State::Queued, "{seen:?}");
    }
    stub.net().set_mode(Mode::Open);
    for statement in &waiting {
        assert_succeeded(&until_ended(&libra, &statement.job_id).await?);
        assert_eq!(run_count(&stub, &statement.code), 1);
    }
    Ok(())
}
