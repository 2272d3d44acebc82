//! Launches the driver of a batch.

use std::sync::Arc;
use std::time::Duration;

use libra_launch::Conf;
use libra_proto::registry::command::Kind as Change;
use libra_proto::registry::{BatchRecord, BatchState, EndBatch, Launch, LaunchBatch};
use libra_proto::types::{BatchId, ErrorClass};

use crate::launches::Launches;

/// Launches a new driver with these Spark settings. The batch waits however long the cluster manager does not answer.
pub(super) async fn launch(launches: Arc<Launches>, batch: Arc<BatchRecord>, conf: Conf) {
    let id = BatchId(batch.batch);
    let (launch, spec) = launches.prepare(
        id.to_string(),
        Some(batch.user.clone()),
        batch.launch.as_ref(),
        conf,
    );
    let record = |launch: Launch| launches.propose(put_launch(id, launch));
    if !record(launch.clone()).await {
        return;
    }
    let is_needed = || {
        launches.registry.view(|registry| {
            registry
                .batch(id)
                .is_some_and(|it| needs_driver(it, spec.attempt))
        })
    };
    let record_wait = |waits_for| {
        record(Launch {
            waits_for,
            ..launch.clone()
        })
    };
    match launches
        .submit(&spec, Duration::MAX, is_needed, record_wait)
        .await
    {
        Ok(Some(submission)) => {
            tracing::info!(batch = spec.id, submission, "launched a driver");
            let submitted = Launch {
                submission: submission.clone(),
                ..launch.clone()
            };
            if !record(submitted).await && !is_needed() {
                launches.launcher.kill(&spec.id, &submission).await;
            }
        }
        Ok(None) => {}
        Err(reason) => {
            launches
                .propose(end_failed_batch(id, spec.attempt, &reason))
                .await;
        }
    }
}

pub(super) fn put_launch(id: BatchId, launch: Launch) -> Change {
    Change::LaunchBatch(LaunchBatch {
        batch: id.0,
        launch: Some(launch),
    })
}

/// Returns the command that ends a batch that cannot be launched. Its program has never run.
pub(super) fn end_failed_batch(id: BatchId, attempt: u32, reason: &str) -> Change {
    let message = format!("Spark did not start the driver of the batch: {reason}");
    Change::EndBatch(EndBatch {
        batch: id.0,
        attempt,
        error: Some(ErrorClass::SparkUnreachable.error(message)),
        ..EndBatch::default()
    })
}

/// Whether the batch still waits for the driver of this attempt, or already has an admitted driver.
fn needs_driver(batch: &BatchRecord, attempt: u32) -> bool {
    match batch.state() {
        BatchState::Starting => batch
            .launch
            .as_ref()
            .is_some_and(|it| it.attempt == attempt),
        _ => batch.driver.is_some(),
    }
}
