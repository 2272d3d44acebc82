//! Lets the second attempts of a server group run one at a time. Otherwise a statement that ends its Spark server would
//! end the next server too, and the other statements of the first server would lose their only second attempt.
//!
//! The rule applies only to shared servers, because an exclusive server has only one session.

use libra_proto::registry::StatementRecord;
use libra_proto::types::{FOURTH_LEVEL, JobId};

use crate::apply::Step;
use crate::state::Registry;
use crate::state::records::holds_slot;

/// When a second attempt has run this long, the statements that were lost before it began stop waiting. It may never end.
const MAX_TURN_MS: u64 = 60_000;

impl Step<'_> {
    pub(crate) fn update_turns(&mut self) {
        let changed = self.registry.outdated_turns(self.now);
        let changed: Vec<_> = changed
            .map(|it| (JobId(it.job), it.session_id.clone()))
            .collect();
        for (job, session) in changed {
            self.registry
                .update_statement(job, |it| it.waits_for_turn = !it.waits_for_turn);
            self.statement_changed(job, &session);
        }
    }
}

impl Registry {
    /// The second attempts that have waited long enough for their turn.
    pub(crate) fn overdue_turns(&self, now_ms: u64) -> impl Iterator<Item = JobId> {
        let is_bounded = self.bounds_turns();
        let overdue = self.outdated_turns(now_ms);
        overdue
            .filter(move |it| is_bounded && it.waits_for_turn)
            .map(|it| JobId(it.job))
    }

    pub(super) fn bounds_turns(&self) -> bool {
        self.feature_level() >= FOURTH_LEVEL
    }

    /// The second attempts whose field `waits_for_turn` is wrong at this time.
    fn outdated_turns(&self, now_ms: u64) -> impl Iterator<Item = &StatementRecord> {
        let repeated = self.running_statements().filter(|it| it.has_run_again);
        let repeated: Vec<_> = repeated
            .filter_map(|it| Some((&**it, self.shared_group_of(it)?)))
            .collect();
        let mut running = repeated.clone();
        running.retain(|(it, _)| holds_slot(it));
        let must_wait = move |waiting: &StatementRecord, group: &str| {
            let mut others = running.iter().filter(|(_, its_group)| *its_group == group);
            if !self.bounds_turns() {
                return others.next().is_some();
            }
            // Until its second attempt starts, a statement has the start time of its first one.
            let starts = others.map(|(it, _)| it.started_at_ms);
            let first = starts.filter(|at| *at >= waiting.started_at_ms).min();
            first.is_some_and(|at| now_ms.saturating_sub(at) < MAX_TURN_MS)
        };
        let is_outdated = move |(it, group): &(&StatementRecord, &str)| {
            it.waits_for_turn != (it.waits_again && must_wait(it, group))
        };
        repeated.into_iter().filter(is_outdated).map(|(it, _)| it)
    }

    /// The server group of a statement that runs on a shared server, or waits for one.
    fn shared_group_of(&self, statement: &StatementRecord) -> Option<&str> {
        let session = self.records.sessions.get(&statement.session_id)?;
        let is_shared = session.is_suspended() || self.shared_server(&statement.server).is_some();
        is_shared.then(|| session.group())
    }
}
