//! Stops an orphaned operation: one that may still run in Spark although its statement has ended. It holds a slot
//! until Spark runs no task of it.

use std::time::Duration;

use libra_proto::registry::OrphanedOperationRecord;
use tokio::time::sleep;

use crate::spark::{OperationState, Poisoned, SparkErrorKind, SparkSession};

/// Pause before Spark is asked again whether it still runs tasks of an operation.
const TASKS_PAUSE: Duration = Duration::from_millis(250);

/// Outcome of an attempt to stop an orphaned operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Cleaned {
    /// The operation does not run and never will.
    Done,
    /// The Spark session is gone, and the operation with it.
    SessionLost(String),
    NotYet,
}

/// Stops the operation of `record`, and waits until Spark runs no task of it.
///
/// # Cancel safety
/// May be dropped and called again.
pub(crate) async fn clean_up(spark: &SparkSession, record: &OrphanedOperationRecord) -> Cleaned {
    let stopped = end_operation(spark, &record.operation_id).await;
    while stopped != Cleaned::NotYet && spark.may_have_tasks(&record.operation_id).await {
        sleep(TASKS_PAUSE).await;
    }
    stopped
}

/// Interrupts, poisons and releases an operation. Afterwards, only tasks that ignore the interrupt can still run.
///
/// # Cancel safety
/// May be dropped and called again.
pub(crate) async fn end_operation(spark: &SparkSession, operation: &str) -> Cleaned {
    let wound_up = async {
        spark.interrupt(operation, false).await?;
        if spark.poison(operation).await? == Poisoned::Arrived {
            spark.interrupt(operation, false).await?;
            // An operation that has ended is "terminating" until it is released.
            if spark.status(operation).await? == Some(OperationState::Running) {
                return Ok(Cleaned::NotYet);
            }
        }
        spark.release(operation).await.map(|()| Cleaned::Done)
    };
    match wound_up.await {
        Ok(cleaned) => cleaned,
        Err(error) => match error.kind {
            SparkErrorKind::SessionChanged
            | SparkErrorKind::SessionNotFound
            | SparkErrorKind::SessionClosed => Cleaned::SessionLost(error.error.message),
            SparkErrorKind::OperationNotFound
            | SparkErrorKind::OperationAbandoned
            | SparkErrorKind::OperationPoisoned => Cleaned::Done,
            _ => Cleaned::NotYet,
        },
    }
}
