//! Records what really ran, for all exactly-once tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Millis;

/// How an execution ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The statement succeeded.
    Succeeded,
    /// The statement failed.
    Failed,
    /// The statement was interrupted: by a client, a release, the detached timeout, or the end of
    /// its session.
    Cancelled,
    /// The driver died during the statement.
    DriverDied,
}

/// Rows that a command wrote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// Number of rows.
    pub rows: u64,
}

/// One execution of a statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    /// Number of the driver process, from 1.
    pub incarnation: u64,
    /// Client-side id of the Spark session.
    pub session_id: String,
    /// The operation's id.
    pub operation_id: String,
    /// The statement.
    pub code: String,
    /// Start time, in ms.
    pub started_ms: Millis,
    /// End time, in ms. `None` while the statement runs.
    pub ended_ms: Option<Millis>,
    /// `None` while the statement runs.
    pub outcome: Option<Outcome>,
    /// Written rows. `None` for queries, and for commands without a commit.
    #[serde(default)]
    pub written: Option<Written>,
}

/// One probe of a waiting statement. Nothing runs for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The user in the call's header. Empty if there is none.
    pub user: String,
    /// The pool in the call's header.
    pub pool: String,
    /// The statement.
    pub code: String,
    /// Arrival time, in ms.
    pub at_ms: Millis,
}

/// All executions since the engine was created, including those before driver restarts.
#[derive(Debug, Default)]
pub struct Ledger {
    executions: Vec<Execution>,
    probes: Vec<Probe>,
    by_operation: BTreeMap<String, Vec<usize>>,
    by_code: BTreeMap<Arc<str>, usize>,
}

impl Ledger {
    /// All executions, in order of their start.
    #[must_use]
    pub fn executions(&self) -> &[Execution] {
        &self.executions
    }

    /// All probes, in order of their arrival.
    #[must_use]
    pub fn probes(&self) -> &[Probe] {
        &self.probes
    }

    pub(super) fn add_probe(&mut self, probe: Probe) {
        self.probes.push(probe);
    }

    /// The executions of one operation. More than one means that the statement ran twice.
    #[must_use]
    pub fn of_operation(&self, operation_id: &str) -> Vec<&Execution> {
        self.by_operation
            .get(operation_id)
            .into_iter()
            .flatten()
            .map(|index| &self.executions[*index])
            .collect()
    }

    /// Number of executions of exactly this statement.
    #[must_use]
    pub fn count_of_code(&self, code: &str) -> usize {
        self.by_code.get(code).copied().unwrap_or(0)
    }

    /// Number of executions whose statement contains `part`.
    #[must_use]
    pub fn count_containing(&self, part: &str) -> usize {
        self.by_code
            .iter()
            .filter(|(code, _)| code.contains(part))
            .map(|(_, count)| count)
            .sum()
    }

    /// Operation ids that ran more than once, with their counts.
    #[must_use]
    pub fn repeated_operations(&self) -> Vec<(&str, usize)> {
        self.by_operation
            .iter()
            .filter(|(_, runs)| runs.len() > 1)
            .map(|(id, runs)| (id.as_str(), runs.len()))
            .collect()
    }

    /// Records the start of an execution and returns its index.
    pub(super) fn begin(&mut self, execution: Execution) -> usize {
        let index = self.executions.len();
        self.by_operation
            .entry(execution.operation_id.clone())
            .or_default()
            .push(index);
        *self
            .by_code
            .entry(execution.code.as_str().into())
            .or_default() += 1;
        self.executions.push(execution);
        index
    }

    /// Records the commit of a command.
    pub(super) fn write(&mut self, index: Option<usize>, rows: u64) {
        if let Some(execution) = index.and_then(|index| self.executions.get_mut(index)) {
            execution.written = Some(Written { rows });
        }
    }

    /// Records the end of an execution. Ignored if the execution has ended before or never began.
    pub(super) fn end(&mut self, index: Option<usize>, now: Millis, outcome: Outcome) {
        if let Some(execution) = index.and_then(|index| self.executions.get_mut(index))
            && execution.outcome.is_none()
        {
            execution.ended_ms = Some(now);
            execution.outcome = Some(outcome);
        }
    }
}
