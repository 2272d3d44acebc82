//! The stub's faults take effect. Tests of recovery would also pass if they did not.
#![expect(clippy::unwrap_used, reason = "tests")]

use tonic::Code;

use libra_tests::harness::until;
use libra_tests::scene::TIME_LIMIT;
use libra_tests::stub::conformance::probe::{Probe, new_id};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::faults::{Fault, Lose, Method};
use libra_tests::stub::server::StubSpark;

async fn started() -> (StubSpark, Probe) {
    let stub = StubSpark::start(Settings::default()).await.unwrap();
    let probe = Probe::at(&stub.endpoint()).await.unwrap();
    (stub, probe)
}

#[tokio::test]
async fn the_stub_executes_a_failed_call_only_if_the_request_arrived() {
    let (stub, probe) = started().await;
    for (lose, runs) in [(Lose::Request, 0), (Lose::Answer, 1)] {
        let operation = new_id();
        let runs_in_stub = || stub.ledger(|ledger| ledger.of_operation(&operation).len());
        stub.faults()
            .add(Fault::losing(Method::ExecutePlan, lose, 1));
        let read = probe.execute(&operation, "SELECT 1").await.rest().await;
        assert_eq!(read.failure.unwrap().code, Code::Unavailable);
        assert_eq!(runs_in_stub(), runs);
        assert!(
            probe
                .execute(&operation, "SELECT 1")
                .await
                .rest()
                .await
                .is_complete()
        );
        assert_eq!(runs_in_stub(), 1);
    }
}

#[tokio::test]
async fn a_late_request_arrives_though_its_client_has_left() {
    let (stub, probe) = started().await;
    let operation = new_id();
    stub.faults().add(Fault {
        delay_ms: 3_000,
        ..Fault::losing(Method::ExecutePlan, Lose::Nothing, 1)
    });
    let delayed = until("the delay to begin", TIME_LIMIT, || async {
        Ok(stub.faults().is_empty())
    });
    tokio::select! {
        _ = probe.execute(&operation, "SELECT 1") => panic!("answered too early"),
        begun = delayed => begun.unwrap(),
    }
    assert!(stub.executions().is_empty());
    until("the late request", TIME_LIMIT, || async {
        Ok(stub.executions().len() == 1)
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn a_stream_can_be_cut_after_some_responses() {
    let (stub, probe) = started().await;
    let operation = new_id();
    stub.faults().add(Fault {
        cut_after: Some(3),
        ..Fault::losing(Method::ExecutePlan, Lose::Nothing, 1)
    });
    let read = probe.execute(&operation, "SELECT 1").await.rest().await;
    assert_eq!(read.responses.len(), 3);
    assert_eq!(read.failure.unwrap().code, Code::Unavailable);
    let last = read.responses.last().unwrap().response_id.clone();
    let rest = probe.reattach(&operation, Some(&last)).await.rest().await;
    assert!(rest.is_complete());
}
