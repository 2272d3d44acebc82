//! Numbers the runs for OpenLineage, and records how far the leader has sent them.

use libra_proto::registry::{NoteLineage, applied};
use libra_proto::types::{BatchId, JobId};

use crate::apply::{Step, done};

impl Step<'_> {
    /// Takes the next number. Returns 0 while lineage is off.
    pub(super) fn next_lineage_number(&mut self) -> u64 {
        if !self.registry.has_lineage() {
            return 0;
        }
        let last = &mut self.registry.records.lineage.last_number;
        *last = last.saturating_add(1);
        *last
    }

    /// Gives a statement its number, if it has ended and has tables.
    pub(super) fn number_statement(&mut self, job: JobId) {
        let is_due = self.statement(job).is_ok_and(|statement| {
            let has_tables = !statement.reads.is_empty() || !statement.writes.is_empty();
            has_tables && statement.lineage_number == 0 && statement.state().has_ended()
        });
        if is_due && let number @ 1.. = self.next_lineage_number() {
            self.registry
                .update_statement(job, |it| it.lineage_number = number);
        }
    }

    /// Gives a batch that has just ended its number, if it has tables.
    pub(crate) fn number_batch(&mut self, id: BatchId) {
        let has_tables = self
            .batch(id)
            .is_ok_and(|it| !it.reads.is_empty() || !it.writes.is_empty());
        if has_tables && let number @ 1.. = self.next_lineage_number() {
            self.registry
                .update_batch(id, |it| it.lineage_number = number);
        }
    }

    pub(crate) fn record_lineage(&mut self, command: &NoteLineage) -> applied::Result {
        let progress = &mut self.registry.records.lineage;
        let unsent = progress.position..=progress.last_number;
        if command.from != progress.position || !unsent.contains(&command.position) {
            return done(false);
        }
        let before = progress.clone();
        progress.position = command.position;
        progress.dropped = progress.dropped.saturating_add(command.dropped);
        progress.rejected = progress.rejected.saturating_add(command.rejected);
        if command.dropped != 0 || command.rejected != 0 {
            progress.last_loss_at_ms = self.now;
        }
        progress.problem.clone_from(&command.problem);
        done(*progress != before)
    }
}
