//! Gives express slots to statements, and takes them away again (invariants I7, I13 and I35 in `ARCHITECTURE.md`).
//!
//! **Invariant:** once a statement may do unlimited work, this permission is never revoked. So the plug-in asks for the
//! permission only once.

use libra_proto::registry::{ExpressSlot, NoteGiveUp, NoteProbe, ProbeVerdict, StatementState};
use libra_proto::types::JobId;

use crate::apply::{Outcome, Step, done};
use crate::state::Registry;
use crate::state::records::holds_slot;

impl Step<'_> {
    pub(crate) fn record_probe(&mut self, command: &NoteProbe) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let id = statement.session_id.clone();
        let incarnation = self.session(&id)?.incarnation.as_ref();
        if self.registry.express_slots() == 0
            || !Registry::lacks_probe_verdict(statement)
            || incarnation.is_none_or(|it| it.spark_session_id != command.spark_session_id)
        {
            return Ok(done(false));
        }
        let verdict = if command.is_small {
            ProbeVerdict::Small
        } else {
            ProbeVerdict::NotSmall
        };
        self.registry
            .update_statement(job, |it| it.set_probe_verdict(verdict));
        self.statement_changed(job, &id);
        self.start_express_at_once(job);
        Ok(done(true))
    }

    /// Starts a queued statement on an express slot, unless another statement competes. Then the scheduler decides.
    pub(crate) fn start_express_at_once(&mut self, job: JobId) -> bool {
        let Ok(statement) = self.statement(job) else {
            return false;
        };
        let demand = self.registry.express_demand(&statement.server);
        let mut admitted = demand.candidates.iter().filter(|it| demand.admits(it));
        match (admitted.next(), admitted.next()) {
            (Some(only), None)
                if only.job == job && !self.registry.has_waiting(&statement.server) =>
            {
                self.start(job, only.slot)
            }
            _ => false,
        }
    }

    /// Gives an express slot to a waiting or suspended statement, if the limits allow that.
    pub(crate) fn assign_express_slot(&mut self, job: JobId) -> bool {
        let Ok(statement) = self.statement(job) else {
            return false;
        };
        let demand = self.registry.express_demand(&statement.server);
        let candidate = demand.candidates.iter().find(|it| it.job == job);
        let Some(candidate) = candidate.filter(|it| demand.admits(it)) else {
            return false;
        };
        if !statement.is_express() {
            return self.start(job, candidate.slot);
        }
        let id = statement.session_id.clone();
        self.registry
            .update_statement(job, |it| it.set_express_slot(candidate.slot));
        self.statement_changed(job, &id);
        true
    }

    /// Moves a long statement that has passed the queue to an ordinary slot. The statement already counts as running in
    /// its pool, so neither the pool's limit nor a pause prevents the move.
    pub(crate) fn promote(&mut self, job: JobId) -> bool {
        let Ok(statement) = self.statement(job) else {
            return false;
        };
        if !self.registry.is_promotable(statement)
            || self.registry.free_slots(&statement.server, &statement.pool) == 0
        {
            return false;
        }
        let (id, now) = (statement.session_id.clone(), self.now);
        self.registry.update_statement(job, |statement| {
            statement.set_express_slot(ExpressSlot::Unspecified);
            statement.promoted_at_ms = now;
        });
        self.statement_changed(job, &id);
        true
    }

    pub(crate) fn record_give_up(&mut self, command: &NoteGiveUp) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        if statement.state() != StatementState::Running
            || !holds_slot(statement)
            || statement.express_slot() != ExpressSlot::Small
            || statement.operation_id != command.operation_id
        {
            return Ok(done(false));
        }
        let usage = self.registry.express_usage(&statement.server);
        let slot = if usage.allows_long(&statement.user) {
            ExpressSlot::Long
        } else {
            ExpressSlot::Suspended
        };
        let id = statement.session_id.clone();
        self.registry.update_statement(job, |statement| {
            statement.set_probe_verdict(ProbeVerdict::GaveUp);
            statement.set_express_slot(slot);
        });
        self.statement_changed(job, &id);
        if slot == ExpressSlot::Suspended {
            // An equal query of another user may get a slot much earlier.
            self.release_followers(job);
        }
        Ok(done(true))
    }
}
