//! Permanent faults end a statement soon, with the reason. A large result is not a fault.

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{Libra, Statement};
use libra_tests::stub::engine::{Outcome, Profile, Settings};
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::server::StubSpark;
use tonic::Code;

use super::{
    TIME_LIMIT, error_class, outcome, run_count, run_directive, sql, start, submit_directive,
    until, until_ended, until_running,
};
use crate::support::assert_contains;

/// Time limit until a statement with a permanent fault fails. Retries would take longer.
const MAX_FAILURE_DELAY: Duration = Duration::from_secs(10);

/// Starts a coordinator with one slot that accepts messages up to 1 MiB.
async fn small_messages(profile: Profile) -> Result<(StubSpark, Libra)> {
    let settings = Settings {
        profile,
        ..Settings::default()
    };
    let stub = StubSpark::start(settings).await?;
    let remote = format!(
        "{}/;grpc_max_message_size=1048576",
        stub.connection_string()
    );
    let libra = Libra::on(&remote).set("libra.scheduler.slots", 1);
    Ok((stub, libra.start().await?))
}

fn message(statement: &Statement) -> &str {
    let error = statement.error.as_ref();
    error.map(|e| e.message.as_str()).unwrap_or_default()
}

/// Spark splits a large row into several messages. The stream also breaks between them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cell_larger_than_the_grpc_message_limit_is_returned_intact() -> Result<()> {
    let (stub, libra) = small_messages(Profile::Spark43).await?;
    for cut_after in [3, 4] {
        stub.faults().add(Fault {
            cut_after: Some(cut_after),
            ..Fault::losing(Method::ExecutePlan, Lose::Nothing, 1)
        });
        let statement = run_directive(&libra, "rows=3 row_bytes=5000000 batch_rows=1").await?;
        assert_eq!(run_count(&stub, &statement.code), 1);
        let csv = libra.api.csv(&statement.job_id).await?;
        let lengths: Vec<usize> = csv.lines().map(str::len).collect();
        assert_eq!(lengths, [10, 5_000_002, 5_000_002, 5_000_002]);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_fails_if_a_response_exceeds_the_message_limit() -> Result<()> {
    // Spark 4.0 cannot split a batch into several messages.
    let (_stub, libra) = small_messages(Profile::Spark40).await?;
    let failed = libra
        .api
        .run(
            "default",
            &sql("rows=1 row_bytes=2000000 delay_ms=10"),
            MAX_FAILURE_DELAY,
        )
        .await?;
    assert_eq!(error_class(&failed), "LIBRA_RESULT_LOST");
    assert_contains(
        message(&failed),
        &["the limit is: 1048576 bytes", "found 2000"],
    );
    // The only slot is free again.
    run_directive(&libra, "rows=1").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_fails_if_spark_rejects_the_credentials() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 1).await?;
    run_directive(&libra, "rows=1").await?;
    for code in [
        Code::Unauthenticated,
        Code::PermissionDenied,
        Code::Unimplemented,
    ] {
        stub.faults().add(Fault::losing(
            Method::ExecutePlan,
            Lose::Refused(code as i32),
            u32::MAX,
        ));
        let failed = libra
            .api
            .run("default", &sql("rows=1"), MAX_FAILURE_DELAY)
            .await?;
        assert_eq!(error_class(&failed), "LIBRA_SPARK_UNREACHABLE", "{code:?}");
        assert_contains(message(&failed), &["refused by a proxy"]);
        assert_eq!(run_count(&stub, &failed.code), 0);
        stub.faults().clear();
    }
    run_directive(&libra, "rows=1").await?;
    Ok(())
}

/// The connection of a running statement breaks, and each attempt to reattach fails with the same error.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_fails_if_every_reattach_fails() -> Result<()> {
    let (stub, libra) = start(Settings::default(), 1).await?;
    let statement = submit_directive(&libra, "rows=1 hang").await?;
    until_running(&stub, &statement).await?;
    stub.faults().add(Fault::losing(
        Method::ReattachExecute,
        Lose::Refused(Code::Internal as i32),
        u32::MAX,
    ));
    stub.net().reset_connections();
    let failed = until_ended(&libra, &statement.job_id).await?;
    assert_eq!(error_class(&failed), "LIBRA_OUTCOME_UNKNOWN");
    assert!(
        message(&failed).contains("refused by a proxy"),
        "{failed:?}"
    );
    until("Spark to stop it", TIME_LIMIT, || async {
        Ok(outcome(&stub, &statement.code) == Some(Outcome::Cancelled))
    })
    .await?;
    stub.faults().clear();
    run_directive(&libra, "rows=1").await?;
    Ok(())
}
