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
    run_count, sleep_for, until_dead, until_ended,
};

const NEVER_ENDS: &str = "hang";

/// A Spark that drops an operation soon after its client has left.
fn forgetful(profile: Profile, tombstones: usize) -> Settings {
    let version = match profile {
        Profile::Spark43 | Profile::Sail => "4.3.0",
        Profile::Spark41 => "4.1.0",
        Profile::Spark40 => "4.0.1",
        Profile::Spark35 => "3.5.6",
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
    assert_eq!(error_class(&ended), wanted, "{:?}", ended.error);
    assert_eq!(run_count(&stub, &statement.code), 1);
    let next = libra
        .api
        .run("default", &super::sql("rows=3"), TIME_LIMIT)
        .await?;
    super::assert_succeeded(&next);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cancelled_detached_operation_with_its_tombstone_ends_unknown() -> Result<()> {
    let spark = forgetful(Profile::Spark43, 10_000);
    check_dropped(spark, NEVER_ENDS, "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_the_tombstone_expired_spark_is_asked_and_says_cancelled() -> Result<()> {
    check_dropped(
        forgetful(Profile::Spark43, 0),
        NEVER_ENDS,
        "LIBRA_INTERRUPTED",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_the_tombstone_expired_what_ran_to_its_end_has_lost_its_result() -> Result<()> {
    check_dropped(
        forgetful(Profile::Spark43, 0),
        "delay_ms=50",
        "LIBRA_RESULT_LOST",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_get_status_the_memory_refuses_the_second_send() -> Result<()> {
    let spark = forgetful(Profile::Spark41, 0);
    check_dropped(spark, NEVER_ENDS, "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_without_a_memory_is_never_sent_an_id_again() -> Result<()> {
    let spark = forgetful(Profile::Spark40, 0);
    check_dropped(spark, NEVER_ENDS, "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_with_a_short_memory_is_never_sent_an_id_again() -> Result<()> {
    let spark = Settings {
        operation_memory_ms: 0,
        ..forgetful(Profile::Spark43, 0)
    };
    check_dropped(spark, "writes=1 delay_ms=50", "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spark_3_5_is_never_sent_an_id_again() -> Result<()> {
    let spark = forgetful(Profile::Spark35, 0);
    check_dropped(spark, NEVER_ENDS, "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_engine_that_runs_a_repeated_id_again_is_never_sent_one() -> Result<()> {
    let sail = forgetful(Profile::Sail, 0);
    check_dropped(sail, NEVER_ENDS, "LIBRA_OUTCOME_UNKNOWN").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_id_is_sent_again_only_if_spark_remembers_for_five_minutes() -> Result<()> {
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
async fn the_poison_of_an_id_never_passes_for_its_statement() -> Result<()> {
    let (stub, mut libra) = prepare(Settings::default(), 4).await?;
    let statement = kill_at("committed-not-sent", &mut libra, "rows=3").await?;
    assert_eq!(run_count(&stub, &statement.code), 0);

    stub.faults().add(Fault {
        method: Method::ReleaseExecute,
        delay_ms: 0,
        lose: Lose::Request,
        cut_after: None,
        times: 3,
    });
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

/// Spark's response to the poison is lost. If the coordinator lives, it poisons the id again. If it dies, the
/// restarted one reattaches to the poison.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_poison_whose_answer_was_lost_never_passes_for_its_statement() -> Result<()> {
    for dies in [false, true] {
        let (stub, mut libra) = prepare(Settings::default(), 4).await?;
        let statement = kill_at("committed-not-sent", &mut libra, "rows=3").await?;
        stub.net().set_mode(Mode::Refuse);
        libra.start().await?;
        libra.api.cancel("default", &statement.job).await?;
        for method in [Method::ExecutePlan, Method::ReleaseExecute] {
            stub.faults().add(Fault {
                method,
                delay_ms: 0,
                lose: Lose::Answer,
                cut_after: None,
                times: if dies { u32::MAX } else { 1 },
            });
        }
        stub.net().set_mode(Mode::Open);
        let poisoned = || stub.ledger(|ledger| ledger.count_containing("libra-poison"));
        if dies {
            until("the poison to be in Spark", TIME_LIMIT, || async {
                Ok(poisoned() == 1)
            })
            .await?;
            libra.kill()?;
            stub.faults().clear();
            libra.start().await?;
        }
        let ended = until_ended(&libra, &statement.job).await?;
        assert_eq!(ended.state, State::Cancelled, "dies: {dies}; {ended:?}");
        assert_eq!((run_count(&stub, &statement.code), poisoned()), (0, 1));
    }
    Ok(())
}
