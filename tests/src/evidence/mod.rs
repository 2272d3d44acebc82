//! The evidence of a run: what the clients have seen, the final state of the API, and
//! Spark's record of what it really ran.
//!
//! - [`history`]: calls recorded by the clients. [`work`]: the statements that they submit, with
//!   the expected ends.
//! - [`executions`]: Spark's record.
//! - [`injections`]: the injected faults. [`logged`]: events from the registry's log.
//! - [`mod@file`]: stores all evidence as JSON, to check it again.
//!
//! **Invariant:** this module holds observations only. The checkers draw the conclusions.

pub(crate) mod executions;
pub(crate) mod file;
pub(crate) mod history;
pub(crate) mod injections;
pub(crate) mod logged;
pub(crate) mod work;

use serde::{Deserialize, Serialize};

pub(crate) use executions::{Execution, Executions};
pub(crate) use history::{
    Answer, History, Micros, NewestSeen, Outcome, OwnerSeen, Reading, Recorder, RegisterRead,
    RegisterWrite, Seen, Served, Span, Submitted,
};
pub(crate) use injections::{Injection, LeaseSeen, Refusal};
pub(crate) use logged::{Logged, LoggedWhat};
pub(crate) use work::{Dialect, ExpectedEnd, Kind, Rows, Work};

use crate::harness::Statement;
use crate::stub::speakers::Turn;

/// All evidence of a run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Evidence {
    pub(crate) history: History,
    /// All statements that the API shows at the end.
    pub(crate) finals: Vec<Statement>,
    pub(crate) executions: Executions,
    /// The nodes that called Spark for each session. Empty if the fault can delay calls.
    pub(crate) turns: Vec<Turn>,
    /// Events about owners and statement ends from the registry's log, as far as the nodes have
    /// kept them.
    pub(crate) log: Vec<Logged>,
    /// Number of slots.
    pub(crate) slots: usize,
    /// Error classes that the fault may cause.
    pub(crate) tolerated: Vec<String>,
    pub(crate) injections: Vec<Injection>,
    /// Final state of every node.
    pub(crate) nodes: Vec<FinalNodeState>,
    /// Whether all slots could be used at the end. `None` = not tested.
    pub(crate) slots_whole: Option<Result<(), String>>,
    /// Pools whose shares are checked.
    pub(crate) shares: Vec<Share>,
}

impl Evidence {
    /// Whether the fault has killed Spark's driver. Then reads may run again, once.
    pub(crate) fn spark_died(&self) -> bool {
        !self.tolerated.is_empty()
    }
}

/// State of a node after all faults and clients have ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FinalNodeState {
    pub(crate) node: u64,
    pub(crate) index: u64,
    pub(crate) hash: u64,
    /// Number of successes among the node's three final requests.
    pub(crate) answered: u32,
    /// Whether the node shows the same statements as the others.
    pub(crate) same_statements: bool,
}

/// A pool that is always full, with its expected share.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Share {
    pub(crate) pool: String,
    /// Expected number of slots while all pools are full.
    pub(crate) slots: u64,
}
