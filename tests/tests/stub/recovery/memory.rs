//! A coordinator is killed after its statement has reached Spark, and Spark drops the statement before the
//! coordinator is back. The outcome depends on what this version of Spark remembers.

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{State, until};
use libra_tests::stub::engine::{Outcome, Profile, Settings};
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::net::Mode;

use super::{
    FAILPOINTS, TIME_LIMIT, error_class, kill_at, kill_before_response, outcome, prepare,
    run_count, run_directive, sleep_for, until_dead, until_ended,
};

const NEVER_ENDS: &str = "hang";
const UNKNOWN: &str = "LIBRA_OUTCOME_UNKNOWN";

/// A Spark that drops an operation soon after its client has left.
fn forgetful(profile: Profile, tombstones: usize) -> Settings {
    let version = match profile {
        Profile::Spark43 | Profile::Sail => "4.3.0",
        Profile::Spark41 => "4.1.0",
        Profile::Spark40 => "4.0.1",
    };
    Settings {
        profile,
        tombstones,
        spark_version: version.into(),
        // Spark notices a dead client only when the stream has reached its maximum duration.
        sender_max_stream_ms: 300,
        detached_timeout_ms: 300,
        maintenance_interval_ms: 50,
        ..Settings::default()
    }
}

/// Kills the coordinator, waits until Spark has dropped the statement, and restarts the coordinator. Checks
/// that the statement fails with the error class `wanted`, and does not run again.
async fn check_dropped(settings: Settings, directive: &str, wanted: &str) -> Result<()> {
    let profile = settings.profile;
    let succeeds = directive != NEVER_ENDS;
    let (stub, mut libra) = prepare(settings, 4).await?;
    let statement = kill_before_response(&stub, &mut libra, directive).await?;
    let gone = if succeeds {
        Outcome::Succeeded
    } else {
        Outcome::Cancelled
    };
    until("Spark to have ended the statement", TIME_LIMIT, || async {
        Ok(outcome(&stub, &statement.code) == Some(gone))
    })
    .await?;
    if succeeds {
        // Spark keeps an ended operation until no client has been attached for a while.
        sleep_for(Duration::from_millis(1_500)).await;
    }

    libra.start().await?;
    let ended = until_ended(&libra, &statement.job).await?;
    assert_eq!(error_class(&ended), wanted, "{profile:?}: {ended:?}");
    assert_eq!(run_count(&stub, &statement.code), 1, "{profile:?}");
    run_directive(&libra, "rows=3").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_class_of_a_dropped_operation_depends_on_its_status_in_spark() -> Result<()> {
    for (tombstones, directive, class) in [
        (10_000, NEVER_ENDS, UNKNOWN),
        // Without a tombstone, Libra asks for the status.
        (0, NEVER_ENDS, "LIBRA_INTERRUPTED"),
        (0, "delay_ms=50", "LIBRA_RESULT_LOST"),
    ] {
        check_dropped(forgetful(Profile::Spark43, tombstones), directive, class).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dropped_operation_without_a_status_does_not_run_again() -> Result<()> {
    // Spark 4.1 refuses the repeated id. The others would run it, so they must not get it.
    for profile in [Profile::Spark41, Profile::Spark40, Profile::Sail] {
        check_dropped(forgetful(profile, 0), NEVER_ENDS, UNKNOWN).await?;
    }
    let short_memory = Settings {
        operation_memory_ms: 0,
        ..forgetful(Profile::Spark43, 0)
    };
    check_dropped(short_memory, "writes=1 delay_ms=50", UNKNOWN).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operation_is_resent_only_if_spark_retains_ids_for_five_minutes() -> Result<()> {
    for (minutes, runs) in [(4, 0), (5, 1)] {
        let spark = Settings {
            operation_memory_ms: minutes * 60_000,
            ..Settings::default()
        };
        let (stub, mut libra) = prepare(spark, 4).await?;
        let statement = kill_at("committed-not-sent", &mut libra, "writes=1").await?;
        libra.start().await?;
        until_ended(&libra, &statement.job).await?;
        assert_eq!(run_count(&stub, &statement.code), runs, "{minutes} minutes");
    }
    Ok(())
}

/// A cancelled statement never reached Spark, so the coordinator poisons its operation id: a query of Libra
/// takes the id, and the statement cannot run later. The coordinator is killed before it has committed this.
/// After its restart it must not take the result of the poison for that of the statement.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_stays_cancelled_if_the_coordinator_restarts_while_fencing_it() -> Result<()> {
    let (stub, mut libra) = prepare(Settings::default(), 4).await?;
    let statement = kill_at("committed-not-sent", &mut libra, "rows=3").await?;
    assert_eq!(run_count(&stub, &statement.code), 0);

    stub.faults()
        .add(Fault::losing(Method::ReleaseExecute, Lose::Request, 3));
    stub.net().set_mode(Mode::Refuse);
    libra.set_env(FAILPOINTS, Some("stored-not-committed=return(kill)"));
    libra.start().await?;
    libra.api.cancel("default", &statement.job).await?;
    stub.net().set_mode(Mode::Open);
    until_dead(&mut libra).await?;
    let poisoned = || stub.ledger(|ledger| ledger.count_containing("libra-poison"));
    assert_eq!(poisoned(), 1, "the id is not poisoned");

    libra.set_env(FAILPOINTS, None);
    libra.start().await?;
    let ended = until_ended(&libra, &statement.job).await?;
    assert_eq!(ended.state, State::Cancelled, "{ended:?}");
    assert_eq!((run_count(&stub, &statement.code), poisoned()), (0, 1));
    Ok(())
}

/// Spark's response to the poison is lost. The coordinator poisons the id again.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_stays_cancelled_if_the_fencing_response_is_lost() -> Result<()> {
    let (stub, mut libra) = prepare(Settings::default(), 4).await?;
    let statement = kill_at("committed-not-sent", &mut libra, "rows=3").await?;
    stub.net().set_mode(Mode::Refuse);
    libra.start().await?;
    libra.api.cancel("default", &statement.job).await?;
    for method in [Method::ExecutePlan, Method::ReleaseExecute] {
        stub.faults().add(Fault::losing(method, Lose::Answer, 1));
    }
    stub.net().set_mode(Mode::Open);
    let poisoned = || stub.ledger(|ledger| ledger.count_containing("libra-poison"));
    let ended = until_ended(&libra, &statement.job).await?;
    assert_eq!(ended.state, State::Cancelled, "{ended:?}");
    assert_eq!((run_count(&stub, &statement.code), poisoned()), (0, 1));
    Ok(())
}
