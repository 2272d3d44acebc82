//! Finds out why queued statements wait, and how many other statements of the same pool will start before them.

use std::collections::BTreeMap;

use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::JobId;

use crate::state::Registry;

/// Why a queued statement waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitReason {
    /// This earlier statement of the session comes first: one of the two changes the session, or the session runs all
    /// statements in order.
    EarlierStatement(JobId),
    /// The statement has lost its Spark server, and another such statement runs again first.
    OtherRetry,
    /// The statement's pool is paused.
    PoolPaused,
    /// The statement's session has no Spark session yet.
    SessionStarting,
    /// The statement's pool has reached its limit of running statements.
    PoolLimit,
    /// All slots of the Spark server are taken, or other statements come first.
    Slot,
}

/// The reason why a statement waits, and its place in the queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Waiting {
    pub reason: WaitReason,
    /// Number of queued statements in the same pool that will start before this one. Statements on other servers count
    /// only if the pool has a limit. With [`WaitReason::EarlierStatement`]: the earlier statements of its session that
    /// have not ended.
    pub ahead: u64,
}

impl Registry {
    /// Returns why each queued statement in `statements` waits, and why each statement waits that must run again. Other
    /// statements are left out.
    ///
    /// Each queue is read at most once, and only its end if the statements are new.
    pub fn waiting<'a>(
        &self,
        statements: impl IntoIterator<Item = &'a StatementRecord>,
    ) -> BTreeMap<JobId, Waiting> {
        let mut queues: BTreeMap<(&str, &str), BTreeMap<JobId, &StatementRecord>> = BTreeMap::new();
        let mut waiting = BTreeMap::new();
        for statement in statements {
            if let Some(in_session) = self.waiting_in_session(statement) {
                waiting.insert(JobId(statement.job), in_session);
            } else if statement.state() == StatementState::Queued {
                let queue = (statement.server.as_str(), statement.pool.as_str());
                let wanted = queues.entry(queue).or_default();
                wanted.insert(JobId(statement.job), statement);
            } else if statement.waits_again {
                waiting.insert(JobId(statement.job), self.waiting_again(statement));
            }
        }
        for ((server, pool), wanted) in queues {
            let is_at_limit = self.is_pool_full(server, pool);
            let oldest = wanted.keys().next().copied().unwrap_or(JobId(0));
            for (job, ahead) in self.places_in_queue(server, pool, oldest) {
                if let Some(statement) = wanted.get(&job) {
                    let reason = self.wait_reason(statement, is_at_limit);
                    waiting.insert(job, Waiting { reason, ahead });
                }
            }
        }
        waiting
    }

    fn is_pool_full(&self, server: &str, pool: &str) -> bool {
        self.pool(pool)
            .is_some_and(|pool| self.room_to_assign(server, pool) == 0)
    }

    /// Why a statement that had started waits for a slot again. It has no place in the queue.
    fn waiting_again(&self, statement: &StatementRecord) -> Waiting {
        let reason = if statement.waits_for_turn {
            WaitReason::OtherRetry
        } else {
            self.wait_reason(
                statement,
                self.is_pool_full(&statement.server, &statement.pool),
            )
        };
        Waiting {
            reason,
            ahead: statement.waits_for_turn.into(),
        }
    }

    /// The oldest statement of a session that has not ended.
    pub(crate) fn first_active(&self, session: &str) -> Option<JobId> {
        self.index.sessions.get(session)?.active.first().copied()
    }

    /// The statement's place in its session; `None` if it waits for no earlier statement.
    fn waiting_in_session(&self, statement: &StatementRecord) -> Option<Waiting> {
        let jobs = self.index.sessions.get(&statement.session_id);
        let active = &jobs.filter(|_| statement.waits_for_earlier)?.active;
        let earlier = if statement.waits_only_for_changes {
            self.blocker_of(statement)?
        } else {
            *active.first()?
        };
        Some(Waiting {
            reason: WaitReason::EarlierStatement(earlier),
            ahead: (active.len() - active.range(JobId(statement.job)..).count()) as u64,
        })
    }

    /// The reason why the statement waits. If there are several reasons, returns the reason that will last longest.
    fn wait_reason(&self, statement: &StatementRecord, is_at_limit: bool) -> WaitReason {
        let pool = self.records.pools.get(&statement.pool);
        if pool.is_some_and(|pool| pool.paused) {
            WaitReason::PoolPaused
        } else if !self.session_lets_start(statement) {
            WaitReason::SessionStarting
        } else if is_at_limit {
            WaitReason::PoolLimit
        } else {
            WaitReason::Slot
        }
    }
}
