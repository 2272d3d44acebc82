//! The state machine of a running statement. It decides what the owner does next, by the rules that guarantee
//! "exactly once", and does no I/O. `runner` performs each [`Action`] and reports its outcome as an [`Event`].
//!
//! PURE: no runtime, no clock, no network; times are arguments.
//!
//! **Invariant:** an operation is sent to Spark again only with its own id, and only if three conditions hold. The
//! server remembers ids. It certainly has not forgotten this id yet ([`Limits::resend_within_ms`]). This node knows of
//! no response to the operation.

mod repeats;
mod state;
mod terms;

use libra_proto::registry::{StatementError, Written};
use libra_proto::types::ErrorClass;

use crate::spark::MAX_OPERATION_START_TIME;

use repeats::Repeats;
use state::{Outage, Question, State};

#[expect(clippy::cast_possible_truncation, reason = "it is less than a second")]
const MAX_OPERATION_START_MS: u64 = MAX_OPERATION_START_TIME.as_millis() as u64;
/// Error message for a statement that Spark has stopped, if the statement may have written data.
pub(super) const MAY_HAVE_WRITTEN: &str =
    "Spark stopped the statement, which may already have written data";

/// Why a statement cannot continue if Spark refuses all connections.
const ENDED: &str = "the Spark process has ended";

pub use terms::{
    Action, End, Event, Failure, Intents, KnownStatus, Limits, Now, RecoveryState, Stopped,
};

/// The state machine of one running statement.
#[derive(Debug, Clone)]
pub struct Machine {
    limits: Limits,
    /// What was known at the start. Never changes.
    recovery: RecoveryState,
    intents: Intents,
    state: State,
    question: Option<Question>,
    outage: Option<Outage>,
    /// Attempts since the last response. Each one doubles the backoff.
    attempts: u32,
    repeats: Repeats,
}

impl Machine {
    /// Creates the state machine of a statement.
    pub fn new(limits: Limits, recovery: RecoveryState) -> Self {
        let RecoveryState { fresh, seen, .. } = recovery;
        Self {
            limits,
            recovery,
            intents: Intents::default(),
            state: if fresh {
                State::NotSent
            } else {
                State::Sent { seen }
            },
            question: None,
            outage: None,
            attempts: 0,
            repeats: Repeats::default(),
        }
    }

    /// Sets the committed requests to stop the statement.
    pub fn set_intents(&mut self, intents: Intents) {
        self.intents = intents;
    }

    /// Whether Spark may have received the operation.
    pub fn has_sent(&self) -> bool {
        self.state != State::NotSent
    }

    /// The latest value that was passed to [`Machine::set_intents`].
    pub fn intents(&self) -> Intents {
        self.intents
    }

    /// Handles an event, and returns the next action.
    pub fn on(&mut self, event: Event, now: Now) -> Action {
        match event {
            Event::Begin if self.may_send_at_takeover(now) => Action::ExecuteIfMissing,
            Event::Begin | Event::Waited => self.attempt(now),
            Event::Attached => {
                self.on_answer();
                self.state.on_response();
                Action::Read
            }
            Event::Complete => finish(End::Succeeded),
            Event::Skipped => Action::ReportSkip,
            Event::CacheMiss(error) => stop_in_spark(End::Failed(error, Written::No)),
            Event::Cut => stop_in_spark(End::Succeeded),
            Event::StreamEnded => {
                self.on_answer();
                self.attempts += 1;
                if self.attempts > 1 {
                    self.wait(false)
                } else {
                    Action::Reattach
                }
            }
            Event::Failed(failure) => self.failed(failure, now),
            Event::Status(status) => self.on_status(status, now),
            Event::Poisoned => match &self.state {
                State::Poisoning { end, .. } => finish(end.clone()),
                _ => self.attempt(now),
            },
            Event::Arrived => {
                if let State::Poisoning { seen, .. } = self.state {
                    self.state = State::Sent { seen };
                }
                Action::Reattach
            }
            Event::Owner(true) => {
                self.close(Question::Owner);
                self.wait(false)
            }
            Event::Owner(false) => Action::Stop,
            Event::OwnerUnknown => {
                self.attempts += 1;
                self.wait(false)
            }
            Event::StopUnanswered => match self.requested_end() {
                Some(end) if !self.has_sent() => finish(end),
                Some(end) if self.recovery.only_reads => stop_in_spark(end),
                _ => give_up("Spark did not confirm that it stopped the statement"),
            },
        }
    }

    fn attempt(&mut self, now: Now) -> Action {
        if self.question == Some(Question::Owner) {
            return Action::ConfirmEpoch;
        }
        if self.recovery.stored_whole {
            return finish(End::Succeeded);
        }
        let ms = MAX_OPERATION_START_MS.saturating_sub(now.running_for_ms);
        match self.state {
            State::NotSent => match self.requested_end() {
                Some(end) => finish(end),
                None => {
                    self.state = State::FirstSend;
                    Action::Execute
                }
            },
            State::FirstSend | State::Sent { seen: false } if ms > 0 => Action::Wait {
                ms,
                reconnecting: self.outage.is_some(),
            },
            State::FirstSend | State::Sent { .. } => Action::Reattach,
            State::Poisoning { .. } => Action::Poison,
        }
    }

    /// Marks the question as answered. Returns whether it was pending.
    fn close(&mut self, question: Question) -> bool {
        self.question.take_if(|open| *open == question).is_some()
    }

    fn failed(&mut self, failure: Failure, now: Now) -> Action {
        let first_send = self.state.end_request();
        self.close(Question::JavaError);
        match failure {
            Failure::Statement(error) => finish(End::FailedInSpark(error)),
            Failure::Canceled(stopped) => self.canceled(stopped),
            Failure::NotFound => self.not_found(now),
            Failure::Abandoned => finish(self.end_of_forgotten()),
            Failure::Poisoned => {
                finish(self.requested_end_of_missing(now).unwrap_or_else(forgotten))
            }
            Failure::AlreadyThere => {
                self.on_answer();
                self.wait(false)
            }
            Failure::SessionLost(reason) => Action::SessionLost {
                reason,
                never_sent: first_send,
            },
            Failure::Disconnected => {
                self.question = Some(Question::Owner);
                Action::ConfirmEpoch
            }
            Failure::PositionLost => stop_in_spark(
                self.requested_end()
                    .filter(|_| self.recovery.only_reads)
                    .unwrap_or_else(|| {
                        lost(
                            "Libra is missing part of the result, and Spark no longer has that part",
                            Written::Unknown,
                        )
                    }),
            ),
            Failure::NotStored(cause) => Action::Leave { cause },
            Failure::Damaged(cause) => stop_in_spark(lost(&cause, Written::Unknown)),
            Failure::Refused => {
                if first_send {
                    self.state = State::NotSent;
                }
                self.refused(now)
            }
            Failure::Rejected(cause) if first_send => {
                let rejected = || unreachable(&cause);
                finish(self.requested_end().unwrap_or_else(rejected))
            }
            Failure::Rejected(cause) | Failure::Unexplained(cause) => {
                self.failed_again(&cause, true, now)
            }
            Failure::JavaError(cause) => self.on_java_error(&cause, now),
            Failure::Unreachable(cause) => self.failed_again(&cause, false, now),
            Failure::ContextStopped { refused } => {
                self.on_stopped_context(refused && first_send, now)
            }
        }
    }

    /// Retries once, because perhaps only the call has failed. Then asks for the operation's status.
    fn on_java_error(&mut self, cause: &str, now: Now) -> Action {
        let is_repeated = self.repeats.was_last_answered();
        let asks = is_repeated && self.has_sent() && self.recovery.remembers_operations;
        match self.failed_again(cause, true, now) {
            Action::Wait { .. } if asks => {
                self.question = Some(Question::JavaError);
                Action::AskStatus
            }
            action => action,
        }
    }

    /// A query that was running waits for the end of the process, as if Spark were silent. Then it runs again.
    fn on_stopped_context(&mut self, never_ran: bool, now: Now) -> Action {
        let may_run_again = self.recovery.only_reads && self.recovery.session_continues;
        let outage = self.outage(now);
        outage.refused_since_ms = None;
        let waited_ms = now.monotonic_ms.saturating_sub(outage.since_ms);
        if may_run_again
            && !never_ran
            && !self.intents.any()
            && waited_ms < self.limits.unreachable_ms
        {
            return self.silent(now);
        }
        finish(self.without_context(never_ran || self.recovery.only_reads))
    }

    /// How a statement ends when the SparkContext has stopped. `is_harmless`: the statement has certainly
    /// written nothing.
    fn without_context(&self, is_harmless: bool) -> End {
        const CAUSE: &str = "the SparkContext has stopped, and Spark must be restarted";
        if !is_harmless {
            return unknown(CAUSE);
        }
        let failed = || unreachable(CAUSE);
        self.requested_end().unwrap_or_else(failed)
    }

    fn canceled(&self, stopped: Stopped) -> Action {
        finish(match stopped {
            Stopped::BeforeAnyEffect => self.requested_end().unwrap_or_else(interrupted),
            Stopped::Unclear => unknown(MAY_HAVE_WRITTEN),
            Stopped::AfterItsEnd => lost(
                "the statement completed, but was stopped before all its rows were sent",
                Written::Yes,
            ),
        })
    }

    /// The current outage. It begins now if there is none.
    fn outage(&mut self, now: Now) -> &mut Outage {
        self.outage.get_or_insert(Outage {
            since_ms: now.monotonic_ms,
            refused_since_ms: None,
        })
    }

    fn refused(&mut self, now: Now) -> Action {
        let outage = self.outage(now);
        let since = *outage.refused_since_ms.get_or_insert(now.monotonic_ms);
        let gone = now.monotonic_ms.saturating_sub(since) >= self.limits.refused_ms;
        if gone && self.recovery.session_continues {
            return Action::SessionLost {
                reason: ENDED.to_owned(),
                never_sent: !self.has_sent(),
            };
        }
        if gone && self.has_sent() {
            return give_up(ENDED);
        }
        self.silent(now)
    }

    /// Retries, because the connection may be lost only for a while. Gives up if every attempt has failed in the
    /// same way for [`Limits::repeated_ms`]. `answered`: Spark has answered, but with an error.
    fn failed_again(&mut self, cause: &str, answered: bool, now: Now) -> Action {
        self.outage(now).refused_since_ms = None;
        let repeated_ms = self.repeats.record(answered, now.monotonic_ms);
        if self.has_sent() && repeated_ms >= self.limits.repeated_ms {
            return give_up(cause);
        }
        self.silent(now)
    }

    fn silent(&mut self, now: Now) -> Action {
        if !self.has_sent()
            && let Some(end) = self.requested_end()
        {
            return finish(end);
        }
        let since = self.outage(now).since_ms;
        if now.monotonic_ms.saturating_sub(since) < self.limits.unreachable_ms {
            self.attempts += 1;
            return self.wait(true);
        }
        if self.has_sent() {
            give_up("Spark could not be reached")
        } else {
            finish(unreachable(
                "Spark could not be reached; the statement was never sent",
            ))
        }
    }

    fn not_found(&mut self, now: Now) -> Action {
        self.on_answer();
        match self.requested_end_of_missing(now) {
            Some(end) => self.poison(end),
            None if self.recovery.remembers_operations => Action::AskStatus,
            None => finish(forgotten()),
        }
    }

    fn on_status(&mut self, status: KnownStatus, now: Now) -> Action {
        if self.close(Question::JavaError) {
            return match status {
                KnownStatus::Failed => stop_in_spark(java_error()),
                KnownStatus::Ending if self.recovery.only_reads => stop_in_spark(java_error()),
                // The status does not tell whether a write succeeded.
                KnownStatus::Ending => {
                    give_up("a Java error kept Spark from reporting the outcome")
                }
                _ => self.wait(true),
            };
        }
        match status {
            KnownStatus::Running | KnownStatus::Ending => self.wait(false),
            KnownStatus::Succeeded => finish(lost(
                "the statement completed, but Spark no longer has its result",
                Written::Yes,
            )),
            KnownStatus::Failed => finish(End::FailedInSpark(ErrorClass::ResultLost.error(
                "the statement failed in Spark, and the error details are no longer available",
            ))),
            KnownStatus::Cancelled(stopped) => self.canceled(stopped),
            KnownStatus::Unknown => match self.requested_end_of_missing(now) {
                Some(end) => self.poison(end),
                None if self.may_send_again(now) => Action::Execute,
                None => self.poison(forgotten()),
            },
        }
    }

    /// Whether a new owner may send the operation instead of attaching. A query that has only just started was probably
    /// accepted after its owner's death, and never sent; it is too early to attach and find out. A write must wait: if
    /// Spark refused the second request, the first could still be running.
    fn may_send_at_takeover(&self, now: Now) -> bool {
        self.has_sent()
            && now.running_for_ms < MAX_OPERATION_START_MS
            && self.recovery.only_reads
            && !self.recovery.stored_whole
            && !self.intents.any()
            && self.may_send_again(now)
    }

    fn may_send_again(&self, now: Now) -> bool {
        self.recovery.remembers_operations
            && !self.state.is_seen()
            && now.running_for_ms < self.limits.resend_within_ms
    }

    fn poison(&mut self, end: End) -> Action {
        if !self.recovery.remembers_operations {
            return finish(self.end_of_forgotten());
        }
        let seen = self.state.is_seen();
        self.state = State::Poisoning { seen, end };
        Action::Poison
    }

    fn requested_end(&self) -> Option<End> {
        self.intents.any().then_some(End::Cancelled)
    }

    /// Like [`Self::requested_end`], for an operation that Spark does not have. `cancelled` means that nothing was
    /// written, so a write gets it only if it provably never ran, as for a resend.
    fn requested_end_of_missing(&self, now: Now) -> Option<End> {
        self.requested_end()
            .filter(|_| self.recovery.only_reads || self.may_send_again(now))
    }

    /// How a statement ends if Spark no longer knows its operation. The operation may have run completely.
    fn end_of_forgotten(&self) -> End {
        let requested = self.requested_end().filter(|_| self.recovery.only_reads);
        requested.unwrap_or_else(forgotten)
    }

    fn on_answer(&mut self) {
        self.outage = None;
        self.state.end_request();
    }

    /// Records that Spark has sent a response. The next failure then counts as the first one again.
    pub fn progressed(&mut self) {
        self.attempts = 0;
        self.repeats.response();
    }

    fn wait(&self, reconnecting: bool) -> Action {
        let ms = 50_u64 << self.attempts.min(10);
        Action::Wait {
            ms: ms.min(self.limits.max_backoff_ms),
            reconnecting,
        }
    }
}

fn finish(end: End) -> Action {
    Action::Finish {
        end,
        leaves_orphan: false,
    }
}

fn stop_in_spark(end: End) -> Action {
    Action::Finish {
        end,
        leaves_orphan: true,
    }
}

/// Ends the statement with an unknown outcome, because no useful answer of Spark can be expected any more.
/// The operation may still be running, or the request that starts it may still arrive.
fn give_up(why: &str) -> Action {
    stop_in_spark(unknown(why))
}

fn interrupted() -> End {
    End::Failed(
        ErrorClass::Interrupted
            .error("Spark cancelled the statement, although Libra did not request it"),
        Written::No,
    )
}

/// The end of a statement that Spark has not run.
fn unreachable(why: &str) -> End {
    End::Failed(ErrorClass::SparkUnreachable.error(why), Written::No)
}

fn unknown(why: &str) -> End {
    End::Failed(
        ErrorClass::OutcomeUnknown.error(format!("{why}: the statement may or may not have run")),
        Written::Unknown,
    )
}

fn forgotten() -> End {
    unknown("Spark no longer knows the operation")
}

/// The end of a statement that has failed with a Java error. Uses Spark's own error class for internal errors.
fn java_error() -> End {
    End::FailedInSpark(StatementError {
        error_class: "INTERNAL_ERROR".to_owned(),
        sql_state: "XX000".to_owned(),
        message:
            "the statement failed with a Java error that Spark did not report: see Spark's log. The usual cause is a \
             stack overflow, because expressions are nested too deeply"
                .to_owned(),
        ..StatementError::default()
    })
}

fn lost(why: &str, written: Written) -> End {
    End::Failed(ErrorClass::ResultLost.error(why), written)
}

#[cfg(test)]
mod tests;
