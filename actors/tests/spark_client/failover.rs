use libra_actors::spark::{OperationState, Poisoned, SparkErrorKind};

use super::support::{id, open, read};

#[tokio::test]
async fn real_a_released_operation_cannot_be_reattached_or_executed_again() {
    let spark = open().await.spark;
    let operation = id();
    // Even a user's `SELECT 0` is told from the poison.
    let code = "SELECT 0";
    assert!(
        read(spark.execute(&operation, code, "").await.unwrap())
            .await
            .unwrap()
            .complete
    );
    let error = spark
        .execute(&operation, "SELECT 'other'", "")
        .await
        .unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationAlreadyExists);
    assert_eq!(spark.poison(&operation).await.unwrap(), Poisoned::Arrived);
    spark.release(&operation).await.unwrap();
    spark.release(&operation).await.unwrap();
    let error = spark.reattach(&operation, None).await.unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationNotFound);
    let error = spark.execute(&operation, code, "").await.unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationAbandoned);
    let error = spark.poison(&operation).await.unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationAbandoned);
    let status = spark.status(&operation).await.unwrap();
    assert_eq!(status, Some(OperationState::Succeeded));
}

#[tokio::test]
async fn real_executing_with_a_poisoned_operation_id_is_rejected() {
    let spark = open().await.spark;
    let operation = id();
    assert_eq!(
        spark.status(&operation).await.unwrap(),
        Some(OperationState::Unknown)
    );
    assert_eq!(spark.poison(&operation).await.unwrap(), Poisoned::InTime);
    let code = "SELECT 1";
    let error = spark.execute(&operation, code, "").await.unwrap_err();
    assert_eq!(error.kind, SparkErrorKind::OperationAbandoned);
}

/// A poison that was not released, by a crash, is found by the next owner's reattach.
#[tokio::test]
async fn real_reattaching_to_a_poisoned_operation_returns_an_error() {
    let spark = open().await.spark;
    let operation = id();
    let poison = format!("SELECT 0 AS `libra-poison-{operation}`");
    let sent = spark.execute(&operation, &poison, "").await.unwrap();
    let error = read(sent).await.err().map(|error| error.kind);
    assert_eq!(error, Some(SparkErrorKind::OperationPoisoned));
    let found = spark.reattach(&operation, None).await.unwrap();
    let error = read(found).await.err().map(|error| error.kind);
    assert_eq!(error, Some(SparkErrorKind::OperationPoisoned));
}

#[tokio::test]
async fn real_a_distinct_plan_starts_a_missing_operation_and_attaches_to_no_other() {
    let old = open().await.spark;
    let new = old.clone().with_distinct_plans();
    for (first, second) in [(&old, &new), (&new, &old)] {
        let operation = id();
        let stream = first.execute(&operation, "SELECT 5", "").await.unwrap();
        let error = second
            .execute(&operation, "SELECT 5", "")
            .await
            .unwrap_err();
        assert_eq!(error.kind, SparkErrorKind::OperationAlreadyExists);
        assert_eq!(read(stream).await.unwrap().rows, 1);
    }
}

/// A server that was paused gets a request and its retries at the same moment. This needs the plug-in.
#[tokio::test]
async fn real_attaching_while_an_operation_starts_does_not_orphan_it() {
    let spark = open().await.spark;
    for _ in 0..20 {
        let operation = id();
        // Each request disconnects the one before it.
        let send = || spark.execute(&operation, "SELECT 5", "");
        let attach = || spark.reattach(&operation, None);
        let answers: [_; 6] =
            tokio::join!(send(), attach(), send(), attach(), send(), attach()).into();
        let errors = answers.map(Result::err);
        let stream = attach().await.unwrap_or_else(|_| panic!("{errors:?}"));
        assert_eq!(read(stream).await.unwrap().rows, 1);
        spark.release(&operation).await.unwrap();
    }
}
