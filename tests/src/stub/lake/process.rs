//! A Spark process that writes to the lake, and its answers to the calls of Libra.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_proto::types::{LockAnswer, LockReport};
use serde_json::{Value, from_value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{Lake, change};

/// The longest time for which `exchange-locks` waits for news.
const POLL_TIME: Duration = Duration::from_secs(2);

/// A process. It goes on without its port, until [`Self::kill`]. Clones refer to the same one.
#[derive(Debug, Clone)]
pub struct Process {
    pub(super) lake: Lake,
    pub(super) state: watch::Sender<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    is_paused: bool,
    pub(super) is_dead: bool,
    /// The id of each lock and request is the sequence number of the first report that has it.
    pub(super) report: LockReport,
    pub(super) answer: LockAnswer,
    pub(super) refused: BTreeSet<u64>,
    /// By Spark session and operation.
    pub(super) attempts: BTreeMap<(String, String), Status>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Status {
    pub(super) is_stopped: bool,
    pub(super) is_in_commit: bool,
    pub(super) has_ended: bool,
}

impl Process {
    pub(in crate::stub) fn new(lake: Lake) -> Self {
        let mut state = State::default();
        state.report.process = uuid::Uuid::new_v4().to_string();
        Self {
            lake,
            state: watch::Sender::new(state),
        }
    }

    /// A new process with the same lake.
    pub(in crate::stub) fn successor(&self) -> Self {
        Self::new(self.lake.clone())
    }

    /// Ends its writes. Requests that they have sent still arrive.
    pub fn kill(&self) {
        change(&self.state, |it| it.is_dead = true);
        let id = self.state.borrow().report.process.clone();
        change(&self.lake.0, |it| it.dead_processes.insert(id));
    }

    #[must_use]
    pub fn is_dead(&self) -> bool {
        self.state.borrow().is_dead
    }

    /// Whether Libra has answered all requests of its writes.
    #[must_use]
    pub fn are_requests_answered(&self) -> bool {
        self.state.borrow().report.writes.is_empty()
    }

    /// Pauses or wakes its writes. The port has a switch of its own.
    pub fn set_paused(&self, is_paused: bool) {
        change(&self.state, |it| it.is_paused = is_paused);
    }

    pub async fn until_awake(&self) {
        self.until(|it| !it.is_paused).await;
    }

    pub(super) async fn until(&self, condition: impl FnMut(&State) -> bool) {
        let _ = self.state.subscribe().wait_for(condition).await;
    }

    /// Stops a write unless its commit has begun. False if the operation is no write to the lake.
    pub(in crate::stub) fn stop(&self, session: &str, operation: &str) -> bool {
        self.stopped(session, operation).is_some()
    }

    fn stopped(&self, session: &str, operation: &str) -> Option<Status> {
        change(&self.state, |state| {
            let status = state
                .attempts
                .get_mut(&(session.into(), operation.into()))?;
            status.is_stopped |= !status.is_in_commit;
            Some(*status)
        })
    }

    /// `None` for the calls that the engine answers.
    pub(in crate::stub) async fn result_of(&self, call: &Value) -> Option<Value> {
        let argument = call["argument"].clone();
        Some(match call["call"].as_str()? {
            "exchange-locks" => json!(self.exchange(from_value(argument).ok()?).await),
            "has-ended" => json!(
                self.lake
                    .0
                    .borrow()
                    .dead_processes
                    .contains(argument.as_str()?)
            ),
            "find-commit" => json!(self.lake.find_commit(&from_value(argument).ok()?)?),
            "block-commit" => json!(self.lake.block_commit(&from_value(argument).ok()?)?),
            "stopped-write" => self.stopped_write(&argument)?,
            _ => return None,
        })
    }

    /// Adds the state of a write to the engine's report about the end of a statement.
    pub(in crate::stub) fn complete_end_report(&self, call: &Value, report: &mut Value) {
        let parts = call["argument"]["parts"].as_array();
        if call["call"] == "statement-end" && parts.is_some_and(|it| it.contains(&json!("write"))) {
            report["write"] = json!(self.stopped_write(&call["argument"]));
        }
    }

    fn stopped_write(&self, key: &Value) -> Option<Value> {
        let it = self.stopped(key["session"].as_str()?, key["operation"].as_str()?)?;
        let changes = if it.is_in_commit { "in-commit" } else { "none" };
        Some(json!({"changes": changes, "isEnding": !it.has_ended}))
    }

    async fn exchange(&self, answer: LockAnswer) -> LockReport {
        change(&self.state, |state| {
            if answer.process != state.report.process || answer.sequence < state.answer.sequence {
                return;
            }
            state.refused.extend(&answer.refused_writes);
            state.report.writes.retain(|it| it.id > answer.sequence);
            for lock in &mut state.report.locks {
                let held = answer
                    .locks
                    .iter()
                    .find(|it| it.id == lock.id && it.waits_for.is_empty());
                lock.ticket = held.map_or(lock.ticket, |it| it.ticket);
            }
            state.answer = answer;
        });
        let news = self.until(|it| it.report.sequence > it.answer.sequence);
        if timeout(POLL_TIME, news).await.is_err() {
            // This renews the locks.
            change(&self.state, |it| it.report.sequence += 1);
        }
        self.state.borrow().report.clone()
    }
}
