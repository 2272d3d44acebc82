//! Marks the tables of plain files in which a commit has ended without a known outcome.
//!
//! **Invariant (I40):** only its owner can end a commit without a mark. A mark stays until each of its directories has
//! been replaced, or an operator accepts the table. No timeout removes it.

use libra_proto::registry::{AcceptIncompleteTable, FileCommit, IncompleteTable, Lock};
use libra_proto::types::{AbandonedCommit, FOURTH_LEVEL, JobId};

use crate::apply::{Outcome, Step, done};
use crate::state::Registry;

impl Registry {
    /// The marked tables, in the order of their directories.
    pub fn incomplete_tables(&self) -> impl Iterator<Item = &IncompleteTable> {
        self.records.incomplete_tables.values()
    }

    /// The marks as Spark gets them. Each query fetches them, so they omit the partitions inside a table.
    pub(super) fn marked_commits(&self) -> Vec<AbandonedCommit> {
        let commit = |mark: &IncompleteTable| AbandonedCommit {
            owner: mark.owner.clone(),
            job_id: match mark.job {
                0 => String::new(),
                job => JobId(job).to_string(),
            },
            names: mark.unreadable_directories().cloned().collect(),
            has_ended: true,
        };
        self.incomplete_tables().map(commit).collect()
    }

    /// The commit of a reported lock, if the cluster's feature level has marks.
    pub(super) fn commit_of<'a>(&self, lock: &'a Lock) -> Option<&'a FileCommit> {
        let has_marks = self.feature_level() >= FOURTH_LEVEL;
        lock.commit.as_ref().filter(|_| has_marks)
    }
}

impl Step<'_> {
    /// Marks the table of a lock whose commit has not finished.
    pub(super) fn mark_incomplete(&mut self, owner: &str, lock: &Lock) {
        let Some(mark) = lock.mark(owner, self.now) else {
            return;
        };
        // The coordinator cache must not answer a query that Spark would refuse.
        for directory in mark.unreadable_directories() {
            self.registry.raise_revision(directory);
        }
        mark.add_to(&mut self.registry.records.incomplete_tables);
    }

    /// Applies the outcome that an owner has reported for the commit of `lock`.
    pub(super) fn end_commit(&mut self, owner: &str, lock: &Lock, outcome: &FileCommit) {
        if outcome.has_failed {
            return self.mark_incomplete(owner, lock);
        }
        let is_replaced = |directory: &String| {
            let mut replaced = outcome.replaced.iter();
            replaced.any(|it| it.ends_with('/') && directory.starts_with(it))
        };
        self.registry.records.incomplete_tables.retain(|_, mark| {
            mark.directories.retain(|it| !is_replaced(it));
            !mark.directories.is_empty()
        });
    }

    pub(crate) fn accept_incomplete_table(&mut self, command: &AcceptIncompleteTable) -> Outcome {
        let marks = &mut self.registry.records.incomplete_tables;
        Ok(done(marks.remove(&command.table).is_some()))
    }
}
