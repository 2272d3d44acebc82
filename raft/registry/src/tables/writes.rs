//! The gate: gives guarded writes their commit grants, and decides how they continue after the loss of their server.
//!
//! **Invariant (I22):** only the current attempt of a running statement gets a grant. A second attempt starts only if the
//! first had no grant or has returned it, or if its commit is absent and can no longer land.

use libra_proto::registry::{
    LockOwner, ResolveWrite, StatementRecord, StatementState, WriteRequest, Written, resolve_write,
};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{CLIENT_IS_GONE, ErrorClass, JobId, THIRD_LEVEL};

use crate::apply::{Outcome, Step, done, malformed};
use crate::state::records::{has_intent, holds_slot, may_have_lost_client};
use crate::statements::ends::{End, timeout_error};

/// Attempts are limited, because the write itself may have crashed its server.
const MAX_ATTEMPTS: u32 = 2;

impl Step<'_> {
    /// Records that an attempt is guarded, or gives it a grant. Does nothing unless the attempt is the current one.
    pub(super) fn pass_gate(&mut self, owner: &LockOwner, request: &WriteRequest) {
        let Some(statement) = self.registry.with_current_attempt(owner, &request.attempt) else {
            return;
        };
        let (job, id) = (JobId(statement.job), statement.session_id.clone());
        // Spark has just resolved the names of a second attempt.
        let is_first_report = statement
            .write
            .as_ref()
            .is_some_and(|it| it.attempt.is_empty());
        let has_grant = statement.write.as_ref().is_some_and(|it| it.has_grant);
        // A commit that has its grant goes on without the client.
        let is_abandoned = request.asks_for_grant && !has_grant && may_have_lost_client(statement);
        if is_first_report && self.end_if_session_differs(job) {
            return self.keep_slot(job);
        }
        if is_abandoned {
            self.cancel_one(job, CLIENT_IS_GONE);
        }
        let locks = owner.locks.iter();
        let locks = locks.filter(|it| it.attempt == request.attempt && !it.name.is_empty());
        let knows_reruns = self.registry.feature_level() >= THIRD_LEVEL;
        self.registry.update_statement(job, |statement| {
            let write = statement.write.get_or_insert_default();
            if knows_reruns && request.reruns > write.reruns {
                let new = request.reruns - write.reruns;
                statement.conflict_reruns = statement.conflict_reruns.saturating_add(new);
                write.reruns = request.reruns;
            }
            if knows_reruns && request.returns_grant {
                write.has_grant = false;
                write.receipt.clear();
                write.targets.clear();
            }
            write.attempt.clone_from(&request.attempt);
            write.process.clone_from(&owner.process);
            if request.asks_for_grant && !is_abandoned && !safety::is_off(Safety::WriteGate) {
                // A later receipt does not cover an earlier change that had no receipt.
                if !write.has_grant || write.has_receipt() {
                    write.receipt.clone_from(&request.receipt);
                }
                write.has_grant = true;
                write.targets = locks.map(|it| it.name.clone()).collect();
            }
        });
        self.statement_changed(job, &id);
    }

    /// Hands a guarded write whose server is lost to the leader, which answers with a [`ResolveWrite`].
    pub(crate) fn lose_write(&mut self, job: JobId) {
        let now = self.now;
        let mut lost = None;
        self.registry.update_statement(job, |statement| {
            if let Some(write) = &mut statement.write {
                write.lost_at_ms = now;
                lost = Some(write.clone());
            }
            if let Some(forwarded) = &mut statement.forwarded {
                forwarded.is_finished = false;
            }
        });
        if let Some(write) = lost.filter(|it| !it.has_grant) {
            self.free_locks_of(&write, true);
        }
    }

    pub(crate) fn resolve_write(&mut self, command: &ResolveWrite) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let lost = statement.lost_write();
        let Some(write) = lost
            .filter(|_| statement.attempts == command.attempts)
            .cloned()
        else {
            return Ok(done(false));
        };
        let id = statement.session_id.clone();
        let outcome = command
            .outcome
            .as_ref()
            .ok_or_else(|| malformed("outcome"))?;
        let end = match outcome {
            resolve_write::Outcome::Found(result) => Some(End::succeeded(
                statement.forwarded.is_none().then(|| result.clone()),
            )),
            resolve_write::Outcome::Unknown(reason) => Some(in_doubt(reason)),
            resolve_write::Outcome::Refused(reason) => Some(unwritten(statement, reason)),
            resolve_write::Outcome::Repeat(_) => {
                (has_intent(statement) || statement.attempts >= MAX_ATTEMPTS).then(|| {
                    unwritten(
                        statement,
                        "it may have crashed both Spark servers that ran it",
                    )
                })
            }
        };
        let is_decided = !matches!(outcome, resolve_write::Outcome::Unknown(_));
        if !is_decided {
            self.detach_lost_commit(job, &write);
        }
        self.free_locks_of(&write, is_decided);
        self.registry.update_statement(job, |statement| {
            statement.recovered = matches!(outcome, resolve_write::Outcome::Found(_));
            // The plug-in guards a second attempt from its start.
            statement.write = end.is_none().then(Box::default);
            if let (resolve_write::Outcome::Repeat(now), Some(access)) =
                (outcome, &mut statement.access)
            {
                access.as_mut().clone_from(now);
            }
        });
        self.statement_changed(job, &id);
        if let Some(end) = end {
            self.end(job, end);
        }
        Ok(done(true))
    }

    /// Ends a write before its second attempt if its text may now mean other tables. Returns whether the write has
    /// ended.
    pub(crate) fn end_if_session_differs(&mut self, job: JobId) -> bool {
        let Some(statement) = self.statement(job).ok().filter(|it| it.write.is_some()) else {
            return false;
        };
        let id = &statement.session_id;
        // The registry learns of a change only when its statement ends.
        let may_be_changing = self.registry.running_statements().any(|other| {
            let changes_session = || match &other.forwarded {
                Some(forwarded) => !forwarded.leaves_session_unchanged,
                None => other.sql_effects().may_change_session,
            };
            other.session_id == *id
                && other.write.is_none()
                && holds_slot(other)
                && changes_session()
        });
        let is_same = self.session(id).is_ok_and(|it| it.keeps_state)
            && statement.state_at_start == Some(self.state_fingerprint(id))
            && !may_be_changing;
        if !is_same {
            let reason = "the schema, settings or temporary objects of its session may have changed since it began";
            self.end(job, unwritten(statement, reason));
        }
        !is_same
    }

    /// Corrects a reported outcome with the recorded grant. The result is final, because an ended statement gets no grant.
    pub(crate) fn corrected_by_grant(statement: &StatementRecord, end: End) -> End {
        let Some(write) = &statement.write else {
            return end;
        };
        let error = end.error.clone().unwrap_or_default();
        let class = ErrorClass::of_name(&error.error_class);
        if end.state == StatementState::Succeeded {
            end
        } else if statement.is_in_doubt()
            || (write.has_grant && class == Some(ErrorClass::ServerLost))
        {
            in_doubt("the statement's session or client ended before Libra could check the commit")
        } else if !write.has_grant
            && statement.connection.is_some()
            && statement.cancel_requested_at_ms != 0
        {
            // The refusal of its grant can reach the write before the interrupt does.
            End::cancelled()
        } else if write.has_grant || end.written != Written::Unknown {
            end
        } else if class == Some(ErrorClass::OutcomeUnknown) {
            unwritten(statement, "its session was not restored on another server")
        } else {
            End {
                written: Written::No,
                ..end
            }
        }
    }
}

/// The end of a write that has lost its server, has changed nothing, and does not run again for this reason.
fn unwritten(statement: &StatementRecord, reason: &str) -> End {
    if statement.cancel_requested_at_ms != 0 {
        End::cancelled()
    } else if statement.timed_out_at_ms != 0 {
        End::failed(timeout_error(statement))
    } else {
        End::failed(ErrorClass::ServerLost.error(format!(
            "the Spark server was lost, and nothing was written. The statement does not run again, because {reason}"
        )))
    }
}

fn in_doubt(reason: &str) -> End {
    End::failed(ErrorClass::OutcomeUnknown.error(format!(
        "the Spark server was lost during the commit, which may or may not have taken effect: {reason}"
    )))
}
