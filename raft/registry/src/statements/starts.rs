//! Starts and cancels statements, and ends them when they exceed a limit.

use libra_proto::registry::{
    Cancel, CancelStatements, ExpressSlot, JobList, StartStatements, StatementState, TimeOut,
    applied,
};
use libra_proto::types::{BatchId, CLIENT_IS_GONE, FOURTH_LEVEL, JobId};

use super::ends::{End, may_become, timeout_error};
use crate::apply::{Outcome, Step};
use crate::state::records::{abandoned_ms, deadline_ms, has_intent, waits_for_slot};

impl Step<'_> {
    /// Starts the proposed statements that may start now (invariant I7 in `ARCHITECTURE.md`). The proposal of the
    /// scheduler may be out of date.
    pub(crate) fn start_statements(&mut self, command: &StartStatements) -> Outcome {
        let jobs = command.jobs.iter().copied();
        let mut jobs: Vec<u64> = jobs.filter(|job| self.assign_slot(JobId(*job))).collect();
        let express_jobs = command.express_jobs.iter().copied();
        jobs.extend(express_jobs.filter(|job| self.assign_express_slot(JobId(*job))));
        Ok(applied::Result::Jobs(JobList { jobs }))
    }

    fn assign_slot(&mut self, job: JobId) -> bool {
        let statement = self.statement(job);
        if statement.is_ok_and(|it| self.registry.may_start(it)) {
            self.start(job, ExpressSlot::Unspecified)
        } else {
            self.promote(job)
        }
    }

    /// Starts a waiting statement on a slot that the caller has found free.
    pub(crate) fn start(&mut self, job: JobId, express_slot: ExpressSlot) -> bool {
        let Ok(statement) = self.statement(job) else {
            return false;
        };
        let waits_again = statement.waits_again;
        if !(waits_again || may_become(statement, StatementState::Running)) {
            return false;
        }
        let Ok(session) = self.session(&statement.session_id) else {
            return false;
        };
        let Some(incarnation) = &session.incarnation else {
            return false;
        };
        let id = statement.session_id.clone();
        let spark_session_id = incarnation.spark_session_id.clone();
        let replicas = self.registry.replicas_for(job, session.owner_node, &[]);
        if self.end_if_session_differs(job) || self.end_if_passed_by_change(job) {
            return false;
        }
        let (now, fingerprint) = (self.now, self.state_fingerprint(&id));
        self.registry.update_statement(job, |statement| {
            statement.attempts = 1 + u32::from(statement.has_run_again);
            statement.state_at_start = Some(fingerprint);
            statement.set_state(StatementState::Running);
            statement.set_express_slot(express_slot);
            statement.waits_again = false;
            statement.is_analyzed = false;
            statement.started_at_ms = now;
            statement.spark_session_id = spark_session_id;
            statement.replicas = replicas;
        });
        self.statement_changed(job, &id);
        if waits_again {
            self.update_turns();
        } else {
            self.emit_start(job, false);
        }
        true
    }

    pub(crate) fn cancel(&mut self, command: &Cancel) -> Outcome {
        let job = JobId(command.job);
        self.statement(job)?;
        self.cancel_one(job, &command.reason);
        self.statement(job).cloned().map(applied::Result::Statement)
    }

    /// Cancels many statements with one log entry, to keep the log short.
    pub(crate) fn cancel_statements(&mut self, command: &CancelStatements) -> Outcome {
        let mut cancelled = Vec::new();
        for job in &command.jobs {
            let active = self.statement(JobId(*job));
            if active.is_ok_and(|statement| !statement.state().has_ended()) {
                self.cancel_one(JobId(*job), &command.reason);
                cancelled.push(*job);
            }
        }
        Ok(applied::Result::Jobs(JobList { jobs: cancelled }))
    }

    /// Cancels a statement. A queued statement ends at once. For a running statement, this only records that its owner
    /// must stop it.
    pub(crate) fn cancel_one(&mut self, job: JobId, reason: &str) {
        let now = self.now;
        let keeps_reason = self.registry.feature_level() >= FOURTH_LEVEL;
        let Ok(statement) = self.statement(job) else {
            return;
        };
        if statement.state().has_ended() || statement.cancel_requested_at_ms != 0 {
            return;
        }
        let waits = waits_for_slot(statement) && !statement.is_in_doubt();
        let id = statement.session_id.clone();
        let requester = self.requester();
        self.registry.update_statement(job, |statement| {
            statement.cancel_requested_at_ms = now;
            statement.cancelled_by = requester;
            if keeps_reason {
                reason.clone_into(&mut statement.cancel_reason);
            }
        });
        self.statement_changed(job, &id);
        if waits {
            self.end(job, End::cancelled());
        }
    }

    pub(crate) fn time_out(&mut self, command: &TimeOut) -> Outcome {
        let jobs = command.jobs.iter().map(|job| (*job, 0));
        let reads = command.reads.iter().map(|read| (read.job, read.bytes));
        let jobs = jobs
            .chain(reads)
            .filter(|(job, read_bytes)| self.time_out_one(JobId(*job), *read_bytes));
        let jobs = jobs.map(|(job, _)| job).collect();
        for batch in &command.batches {
            self.time_out_batch(BatchId(*batch));
        }
        if self.registry.bounds_turns() {
            self.update_turns();
        }
        Ok(applied::Result::Jobs(JobList { jobs }))
    }

    fn time_out_one(&mut self, job: JobId, read_bytes: u64) -> bool {
        if self.time_out_change(job) {
            return true;
        }
        let now = self.now;
        let Ok(statement) = self.statement(job) else {
            return false;
        };
        let overdue = deadline_ms(statement).is_some_and(|deadline| deadline <= now);
        let exceeded_limit = self.registry.exceeded_limit(statement, now, read_bytes);
        if statement.state().has_ended()
            || has_intent(statement)
            || !(overdue || exceeded_limit.is_some())
        {
            return false;
        }
        if abandoned_ms(statement).is_some_and(|at| at <= now) {
            self.cancel_one(job, CLIENT_IS_GONE);
            return true;
        }
        let waits = waits_for_slot(statement) && !statement.is_in_doubt();
        let id = statement.session_id.clone();

        self.registry.update_statement(job, |statement| {
            statement.timed_out_at_ms = now;
            statement.exceeded_limit = exceeded_limit;
        });
        self.statement_changed(job, &id);
        if waits && let Ok(statement) = self.statement(job) {
            self.end(job, End::failed(timeout_error(statement)));
        }
        true
    }
}
