//! Batches: accepted, launched, admitted, ended.
//!
//! **Invariant I14:** a batch has at most one driver, the first one that asks. Only this driver runs the program. So no
//! launch, however often it is repeated, can run the program twice. `restarts` has the only exception.

use libra_proto::events::{BatchEnded, event};
use libra_proto::registry::{
    AdmitDriver, BatchDriver, BatchLog, BatchRecord, BatchState, CancelBatch, EndBatch, Launch,
    LaunchBatch, Rejection, RejectionCode, StatementError, UpdateBatch, applied,
};
use libra_proto::types::{BatchId, ErrorClass, SECOND_LEVEL};

use crate::apply::{Outcome, Step, done, malformed};
use crate::error::{over_limit, reject};
use crate::state::batch_index::deadline_ms;
use crate::statements::streams::record_running_total;

impl Step<'_> {
    pub(crate) fn launch_batch(&mut self, command: &LaunchBatch) -> Outcome {
        let id = BatchId(command.batch);
        let batch = self.batch(id)?;
        let launch = command.launch.clone().ok_or_else(|| malformed("launch"))?;
        if launch.secret_hash.is_empty() {
            return Err(malformed("secret_hash"));
        }
        let attempt = batch.launch.as_ref().map_or(0, |launch| launch.attempt);
        let is_next = attempt.checked_add(1) == Some(launch.attempt);
        match batch.state() {
            BatchState::Queued if is_next && batch.restart_at_ms().is_none() => {
                let limit = self.registry.max_launched_batches();
                let is_full = self.registry.launched_batches() >= limit;
                if is_full || self.registry.must_leave_driver(&batch.user) {
                    let code = RejectionCode::TooManyBatches;
                    return Err(over_limit(code, id.to_string(), limit));
                }
            }
            BatchState::Starting if is_next || is_same_launch(batch, &launch) => {}
            BatchState::Queued | BatchState::Starting => {
                return Err(reject(RejectionCode::IllegalTransition, id.to_string()));
            }
            // The driver can be admitted before the launching node knows the driver's name.
            BatchState::Running if is_late_submission(batch, &launch) => {
                self.registry.update_batch(id, |batch| {
                    batch.launch.get_or_insert_default().submission = launch.submission;
                });
                self.batch_changed(id);
                return Ok(done(true));
            }
            // A batch whose driver is lost can restart only after confirmed termination.
            BatchState::Running if batch.may_restart() && is_same_launch(batch, &launch) => {
                if batch
                    .launch
                    .as_ref()
                    .is_some_and(|it| it.waits_for == launch.waits_for)
                {
                    return Ok(done(false));
                }
                self.registry.update_batch(id, |batch| {
                    batch.launch.get_or_insert_default().waits_for = launch.waits_for;
                });
                self.batch_changed(id);
                return Ok(done(true));
            }
            BatchState::Running
            | BatchState::Succeeded
            | BatchState::Failed
            | BatchState::Cancelled
            | BatchState::Unspecified => {
                return Err(reject(RejectionCode::BatchHasDriver, id.to_string()));
            }
        }
        if batch.launch.as_ref() == Some(&launch) {
            return Ok(done(false));
        }
        self.registry.update_batch(id, |batch| {
            batch.set_state(BatchState::Starting);
            batch.launch = Some(launch);
        });
        self.batch_changed(id);
        Ok(done(true))
    }

    pub(crate) fn admit_driver(&mut self, command: &AdmitDriver) -> Outcome {
        let id = BatchId(command.batch);
        let batch = self.batch(id)?;
        if command.process_id.is_empty() {
            return Err(malformed("process_id"));
        }
        let refused = || reject(RejectionCode::DriverRefused, id.to_string());
        if let Some(driver) = &batch.driver {
            let is_same = driver.process_id == command.process_id;
            return is_same
                .then(|| applied::Result::Batch(batch.clone()))
                .ok_or_else(refused);
        }
        let launch = batch.launch.as_ref().ok_or_else(refused)?;
        let knows_secret = launch.secret_hash == command.secret_hash;
        if !knows_secret || !batch.state().may_become(BatchState::Running) {
            return Err(refused());
        }
        let log_nodes = self.registry.log_nodes_for(&[], id.0);
        let replicas = self.registry.replicas_on(&log_nodes);
        let now = self.now;
        self.registry.update_batch(id, |batch| {
            batch.set_state(BatchState::Running);
            if batch.attempts == 0 {
                batch.started_at_ms = now;
            }
            batch.attempts = batch.attempts.saturating_add(1);
            batch.admitted_at_ms = now;
            batch.termination_evidence.clear();
            batch.launch.get_or_insert_default().waits_for.clear();
            batch.driver = Some(BatchDriver {
                process_id: command.process_id.clone(),
                ..BatchDriver::default()
            });
            batch.log = Some(BatchLog {
                replicas,
                attempt: batch.attempts,
                offset: batch.earlier_logs.last().map_or(0, BatchLog::end),
                ..BatchLog::default()
            });
        });
        self.batch_changed(id);
        Ok(applied::Result::Batch(self.batch(id)?.clone()))
    }

    pub(crate) fn update_running_batch(&mut self, command: &UpdateBatch) -> Outcome {
        let id = BatchId(command.batch);
        let batch = self.batch(id)?;
        let driver = command.driver.clone().ok_or_else(|| malformed("driver"))?;
        let admitted = batch.driver.as_ref().map(|it| it.process_id.as_str());
        if batch.state() != BatchState::Running || admitted != Some(&driver.process_id) {
            return Err(reject(RejectionCode::DriverRefused, id.to_string()));
        }
        let replicas = self.registry.replicas_on(&command.log_nodes);
        let has_tables = !(command.reads.is_empty() && command.writes.is_empty());
        let stores_changes = self.registry.feature_level() >= SECOND_LEVEL;
        self.registry
            .record_batch_usage(id, command.usage, self.now);
        self.registry.update_batch(id, |batch| {
            batch.driver = Some(driver);
            if has_tables {
                batch.reads.clone_from(&command.reads);
                batch.writes.clone_from(&command.writes);
                if stores_changes {
                    batch
                        .lifecycle_changes
                        .clone_from(&command.lifecycle_changes);
                }
            }
            if !replicas.is_empty() {
                batch.log.get_or_insert_default().replicas = replicas;
            }
            if !command.streams.is_empty() {
                batch.streams.clone_from(&command.streams);
            }
            if !batch.streams.is_empty() {
                record_running_total(&mut batch.running_totals, batch.usage, self.now);
            }
        });
        self.batch_changed(id);
        Ok(done(true))
    }

    pub(crate) fn end_batch(&mut self, command: &EndBatch) -> Outcome {
        let id = BatchId(command.batch);
        let batch = self.batch(id)?;
        let admitted = batch.driver.as_ref().map_or("", |it| &it.process_id);
        if admitted != command.process_id {
            return Err(reject(RejectionCode::DriverRefused, id.to_string()));
        }
        let is_terminated = !admitted.is_empty() && !command.termination_evidence.is_empty();
        if batch.state().has_ended() {
            let is_new = is_terminated && batch.termination_evidence.is_empty();
            if is_new {
                self.record_writers_stopped(&id.to_string());
                self.registry.update_batch(id, |batch| {
                    batch
                        .termination_evidence
                        .clone_from(&command.termination_evidence)
                });
                self.batch_changed(id);
            }
            return Ok(done(is_new));
        }
        let attempt = batch.launch.as_ref().map_or(0, |launch| launch.attempt);
        let never_ran = admitted.is_empty();
        let is_late = attempt != command.attempt
            || batch
                .restarts
                .as_ref()
                .is_some_and(|it| it.launches == attempt);
        if never_ran && (command.error.is_none() || is_late) {
            return Err(reject(RejectionCode::IllegalTransition, id.to_string()));
        }
        let (state, error) = end_of(batch, command.error.as_ref());
        let restarts = is_terminated && batch.may_restart();
        let log = BatchLog {
            length: command.log_length,
            truncated: command.log_truncated,
            replicas: self.registry.replicas_on(&command.log_nodes),
            ..batch.log.clone().unwrap_or_default()
        };
        self.registry
            .record_batch_usage(id, command.usage, self.now);
        self.registry.update_batch(id, |batch| {
            if is_terminated {
                batch
                    .termination_evidence
                    .clone_from(&command.termination_evidence);
            }
            batch.exit_code = command.exit_code;
            batch.log = Some(log).filter(|log| !log.replicas.is_empty());
        });
        if !never_ran {
            self.end_writing_batch(command);
        }
        if restarts && let Some(error) = error {
            return self.pause_batch(id, error);
        }
        self.finish_batch(id, state, error);
        Ok(done(true))
    }

    pub(super) fn finish_batch(
        &mut self,
        id: BatchId,
        state: BatchState,
        error: Option<StatementError>,
    ) {
        let now = self.now;
        let is_allowed = self.batch(id).is_ok_and(|it| it.state().may_become(state));
        debug_assert!(is_allowed, "{id} cannot become {state:?}");
        if !is_allowed {
            return;
        }
        self.registry.update_batch(id, |batch| {
            batch.set_state(state);
            batch.error = error;
            batch.completed_at_ms = now;
            if let Some(launch) = &mut batch.launch {
                launch.waits_for.clear();
            }
        });
        self.number_batch(id);
        self.batch_changed(id);
        let Ok(batch) = self.batch(id) else { return };
        let error = batch.error.as_ref();
        let began = match batch.started_at_ms {
            0 => batch.completed_at_ms,
            started => started,
        };
        let ended = BatchEnded {
            batch_id: id.to_string(),
            pool: batch.pool.clone(),
            user: batch.user.clone(),
            state: state.label().to_owned(),
            error_class: error.map(|it| it.error_class.clone()).unwrap_or_default(),
            exit_code: batch.exit_code,
            queue_time_ms: began.saturating_sub(batch.submitted_at_ms),
            execution_time_ms: batch.completed_at_ms.saturating_sub(began),
        };
        self.emit(event::Kind::BatchEnded(ended));
    }

    pub(crate) fn cancel_one_batch(&mut self, command: &CancelBatch) -> Outcome {
        let id = BatchId(command.batch);
        self.batch(id)?;
        self.stop_batch(id);
        Ok(applied::Result::Batch(self.batch(id)?.clone()))
    }

    /// Cancels a batch. If no driver was admitted, the batch ends at once, and the program never runs. For a running
    /// batch, this function only records that the driver must stop the program.
    pub(crate) fn stop_batch(&mut self, id: BatchId) {
        let Ok(batch) = self.batch(id) else { return };
        if batch.state().has_ended() || batch.cancel_requested_at_ms != 0 {
            return;
        }
        let runs = batch.driver.is_some();
        let (now, requester) = (self.now, self.requester());
        self.registry.update_batch(id, |batch| {
            batch.cancel_requested_at_ms = now;
            batch.cancelled_by = requester.map(|it| *it);
        });
        self.batch_changed(id);
        if !runs {
            self.finish_batch(id, BatchState::Cancelled, None);
        }
    }

    pub(crate) fn time_out_batch(&mut self, id: BatchId) {
        let now = self.now;
        let Ok(batch) = self.batch(id) else { return };
        let is_overdue = deadline_ms(batch).is_some_and(|deadline| deadline <= now);
        if batch.state().has_ended() || batch.must_stop() || !is_overdue {
            return;
        }
        let runs = batch.driver.is_some();
        let error = timeout_error(batch);
        self.registry
            .update_batch(id, |batch| batch.timed_out_at_ms = now);
        self.batch_changed(id);
        if !runs {
            self.finish_batch(id, BatchState::Failed, Some(error));
        }
    }

    /// Removes an ended batch. Returns whether the registry had the batch.
    pub(crate) fn retire_batch(&mut self, id: BatchId) -> bool {
        let has_ended = self.batch(id).is_ok_and(|it| it.state().has_ended());
        if has_ended {
            self.registry.remove_batch(id);
            self.batch_changed(id);
        }
        has_ended
    }

    pub(crate) fn batch(&self, id: BatchId) -> Result<&BatchRecord, Rejection> {
        let found = self.registry.batch(id).map(AsRef::as_ref);
        found.ok_or_else(|| reject(RejectionCode::UnknownBatch, id.to_string()))
    }
}

/// Whether `launch` is the batch's latest launch. The attempt number alone is not enough: after a change of leaders,
/// two nodes can use the same number for different launches.
fn is_same_launch(batch: &BatchRecord, launch: &Launch) -> bool {
    let known = batch.launch.as_ref();
    known.is_some_and(|known| {
        known.attempt == launch.attempt && known.secret_hash == launch.secret_hash
    })
}

/// Whether `launch` is the batch's latest launch, and adds the name that the cluster manager has given to the driver.
fn is_late_submission(batch: &BatchRecord, launch: &Launch) -> bool {
    let known = batch.launch.as_ref();
    let has_name = known.is_some_and(|known| !known.submission.is_empty());
    !has_name && !launch.submission.is_empty() && is_same_launch(batch, launch)
}

/// How the batch has ended. A program that has succeeded counts as succeeded, even if it was cancelled. Likewise, an
/// unknown outcome stays unknown.
fn end_of(
    batch: &BatchRecord,
    error: Option<&StatementError>,
) -> (BatchState, Option<StatementError>) {
    let Some(error) = error else {
        return (BatchState::Succeeded, None);
    };
    if error.error_class == ErrorClass::OutcomeUnknown.name() {
        (BatchState::Failed, Some(error.clone()))
    } else if batch.cancel_requested_at_ms != 0 {
        (BatchState::Cancelled, None)
    } else if batch.timed_out_at_ms != 0 {
        (BatchState::Failed, Some(timeout_error(batch)))
    } else {
        (BatchState::Failed, Some(error.clone()))
    }
}

fn timeout_error(batch: &BatchRecord) -> StatementError {
    let timeout_ms = batch.timeout_ms;
    ErrorClass::Timeout.error(format!(
        "did not finish within {timeout_ms} ms after it was accepted"
    ))
}
