//! Stops a running statement in Spark, whatever its runner is waiting for.

use std::time::Duration;

use libra_proto::sql::Writes;
use tokio::time::{Instant, sleep, timeout};

use crate::failpoint;
use crate::lease::Owner;

use super::machine::Event;
use super::runner::Runner;

/// Pause between two interrupts. It doubles up to `MAX_PAUSE`. Interrupts are repeated, because Spark ignores an
/// interrupt that arrives before its operation.
const MIN_PAUSE: Duration = Duration::from_millis(50);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// To stop a write, Libra at first cancels only its Spark jobs. After this time, the write may still run outside a job,
/// in the driver or the metastore. Then Libra interrupts the write's thread.
const CANCEL_ONLY_JOBS_TIME: Duration = Duration::from_secs(10);
/// If an operation still runs after this time, although Spark answers, Libra stops waiting for its end.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

impl Runner {
    /// Waits until the statement is to be stopped.
    pub(super) async fn until_stopping(&self) {
        let mut intents = self.intents.clone();
        // An error means that the session actor has stopped. Then this runner is aborted, too.
        while intents.wait_for(|now| now.any()).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the statement is to be stopped, then interrupts its operation again and again.
    ///
    /// Returns only if Spark has not answered for `limits.stop_ms`, if the operation does not react, or if the
    /// session has another owner.
    pub(super) async fn stop(&self) -> Event {
        self.until_stopping().await;
        let limit = Duration::from_millis(self.limits.stop_ms);
        let writes = matches!(self.effects().writes, Writes::Rows | Writes::Deletion);
        let begun = Instant::now();
        let (mut answered, mut waits_since, mut pause) = (begun, begun, MIN_PAUSE);
        loop {
            if self.fence.pass().await == Owner::Another {
                return Event::Owner(false);
            }
            failpoint::hit("cancelling");
            let jobs_only = writes && begun.elapsed() < CANCEL_ONLY_JOBS_TIME;
            let interrupt = self
                .spark
                .interrupt(&self.statement.operation_id, jobs_only);
            let left = limit.saturating_sub(answered.elapsed());
            match timeout(left, interrupt).await {
                Ok(Ok(_)) => answered = Instant::now(),
                Ok(Err(error)) => {
                    tracing::debug!(job_id = %self.job(), %error, "interrupt failed");
                    if error.is_from_spark() {
                        answered = Instant::now();
                    }
                }
                // Keep waiting: if the server is lost, the table's log will show whether the write committed.
                Err(_) if self.recoverable_write().is_some_and(|it| it.has_grant) => {
                    (answered, waits_since) = (Instant::now(), Instant::now());
                }
                Err(_) => return Event::StopUnanswered,
            }
            if begun.elapsed() > CANCEL_ONLY_JOBS_TIME {
                // Keep waiting while the write commits, which can take minutes on an object store.
                let write = self.spark.stopped_write(&self.statement.operation_id).await;
                if matches!(write, Ok(Some(Some(it))) if it.is_ending) {
                    waits_since = Instant::now();
                }
            }
            if waits_since.elapsed() > STOP_TIMEOUT {
                return Event::StopUnanswered;
            }
            sleep(pause).await;
            pause = (pause * 2).min(MAX_PAUSE);
        }
    }
}
