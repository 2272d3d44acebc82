//! Tables that several stubs share, and the part of Libra's plug-in that writes them: locks, grants and receipts.
//!
//! Only a stub with a [`Lake`] has all this. The engine lets such a write hang, and a task of its [`Process`] ends it.
//!
//! **Invariant:** a request that was sent to a table's log arrives, even after the death of its process.

mod attempt;
mod process;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libra_proto::types::{CommitLookup, CommitQuery};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

pub(super) use attempt::start;
pub use process::Process;

/// No request takes longer to reach a table's log: `spark.libra.lateRequestSeconds`.
pub const MAX_REQUEST_TIME: Duration = Duration::from_secs(30);

/// How a table commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// Without a grant.
    Jdbc,
    /// Under the table's lock, and without a receipt.
    Files,
    /// Only if its version is free. Each try needs a grant.
    DeltaOnHdfs,
    /// Under the lock of its version. The request overwrites another commit of that version.
    DeltaOnS3,
    /// Only if its version is free. All tries share one grant.
    Iceberg,
}

/// The phases of an attempt, in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    Planning,
    Computing,
    /// It may commit, and has not sent its request.
    Granted,
    /// Its request is on the way.
    Sent,
    /// It has not answered yet.
    Committed,
}

/// A statement that appends one row.
#[derive(Debug, Clone)]
pub struct Write {
    pub format: Format,
    /// A table in the current schema of the session.
    pub table: String,
    /// The phase that takes time, and how long, for each attempt. Further attempts take no time.
    pub delays: Vec<(Phase, Duration)>,
}

/// The shared tables. Clones refer to the same ones.
#[derive(Debug, Clone, Default)]
pub struct Lake(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    /// By SQL text.
    writes: BTreeMap<String, Progress>,
    /// By `schema.table`. `None` is a barrier.
    logs: BTreeMap<String, Vec<Option<Receipt>>>,
    dead_processes: BTreeSet<String>,
}

/// How far a write has come.
#[derive(Debug, Clone)]
pub struct Progress {
    pub write: Write,
    /// The phase of each attempt.
    pub attempts: Vec<Phase>,
    /// What the table's name has meant when it was first resolved.
    pub table: Option<String>,
}

/// Identifies a commit.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Receipt {
    format: Format,
    table: String,
    version: usize,
    sql: String,
    attempt: usize,
}

impl Lake {
    /// Returns a new SQL text, which the stubs run as this write.
    #[must_use]
    pub fn sql_of(&self, write: Write) -> String {
        let (table, row) = (&write.table, self.0.borrow().writes.len());
        let sql = format!("/* stub: writes=1 hang */ INSERT INTO {table} VALUES ({row})");
        let progress = Progress {
            write,
            attempts: Vec::new(),
            table: None,
        };
        change(&self.0, |it| it.writes.insert(sql.clone(), progress));
        sql
    }

    /// `None` if the text is not from [`Self::sql_of`].
    #[must_use]
    pub fn progress(&self, sql: &str) -> Option<Progress> {
        self.0.borrow().writes.get(sql).cloned()
    }

    /// For each SQL text, the table of each of its rows.
    #[must_use]
    pub fn rows(&self) -> BTreeMap<String, Vec<String>> {
        let mut rows = BTreeMap::<_, Vec<_>>::new();
        for commit in self.0.borrow().logs.values().flatten().flatten() {
            rows.entry(commit.sql.clone())
                .or_default()
                .push(commit.table.clone());
        }
        rows
    }

    fn update<T>(&self, sql: &str, update: impl FnOnce(&mut Progress) -> T) -> Option<T> {
        change(&self.0, |it| it.writes.get_mut(sql).map(update))
    }

    fn next_version(&self, table: &str) -> usize {
        self.0.borrow().logs.get(table).map_or(0, Vec::len)
    }

    /// Returns whether the commit has won. It arrives after `delay`, or at the worst moment before: when its write runs again.
    async fn commit(self, commit: Receipt, delay: Duration) -> bool {
        let runs_again = |it: &State| it.writes[&commit.sql].attempts.len() > commit.attempt + 1;
        let _ = timeout(
            delay.min(MAX_REQUEST_TIME),
            self.0.subscribe().wait_for(runs_again),
        )
        .await;
        change(&self.0, |state| {
            let log = state.logs.entry(commit.table.clone()).or_default();
            match (commit.format, log.get_mut(commit.version)) {
                (Format::DeltaOnHdfs | Format::Iceberg, Some(_)) => return false,
                (Format::DeltaOnS3, Some(other)) => *other = Some(commit),
                _ => log.push(Some(commit)),
            }
            true
        })
    }

    fn find_commit(&self, query: &CommitQuery) -> Option<CommitLookup> {
        let receipt: Receipt = serde_json::from_str(&query.receipt).ok()?;
        let state = self.0.borrow();
        let log = state.logs.get(&receipt.table).into_iter().flatten();
        let versions = if receipt.format == Format::Iceberg {
            usize::MAX
        } else {
            1
        };
        let mut commits = log.skip(receipt.version).take(versions).flatten();
        Some(CommitLookup {
            is_found: commits.any(|it| it.sql == receipt.sql && it.attempt == receipt.attempt),
            doubt: String::new(),
        })
    }

    fn block_commit(&self, query: &CommitQuery) -> Option<bool> {
        let Receipt { format, table, .. } = serde_json::from_str(&query.receipt).ok()?;
        let dead_for = query.dead_for_ms.map(Duration::from_millis);
        Some(match format {
            Format::DeltaOnS3 => dead_for > Some(MAX_REQUEST_TIME),
            Format::Iceberg if dead_for.is_none() => false,
            _ => {
                change(&self.0, |it| it.logs.entry(table).or_default().push(None));
                true
            }
        })
    }
}

/// Changes a state, and wakes those who wait for it.
fn change<S, T: Default>(state: &watch::Sender<S>, change: impl FnOnce(&mut S) -> T) -> T {
    let mut result = T::default();
    state.send_modify(|it| result = change(it));
    result
}
