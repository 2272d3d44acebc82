//! Finds out why queued statements wait, and how many other statements of the same pool will start before them.

use std::collections::BTreeMap;

use libra_proto::registry::{SchedulingMode, StatementRecord, StatementState};
use libra_proto::types::JobId;

use crate::state::Registry;
use crate::state::records::is_open;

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

/// Sort key for the order in which statements start: the statement with the smallest key starts first.
///
/// In a FAIR pool, the order follows the rule of `fair::queue` in `libra-actors`: users take turns, and so do the
/// sessions of a user. One part of the rule is left out here: of several users or sessions with equally many slots,
/// `fair::queue` prefers the one that was served least recently. This preference changes whenever a statement ends.
///
/// The keys of a user's statements are first compared with each other, to order the user's sessions. Then the keys of
/// all users' statements are compared. So `slots` and `served` are first about a session, then about a user.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    /// Whether the statement's session is not open yet.
    blocked: bool,
    /// Number of slots that the statement's session (or user) will occupy once the statement runs.
    slots: u64,
    /// Whether another queued statement of the same session or user will start before this one.
    served: bool,
    job: JobId,
}

impl Registry {
    /// Returns why each queued statement in `statements` waits, and why each statement waits that must run again. Other
    /// statements are left out.
    ///
    /// The cost depends on the length of the queues, not on the number of statements.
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
            for (job, ahead) in self.start_order(server, pool).into_iter().zip(0..) {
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
            ahead: active.range(..JobId(statement.job)).count() as u64,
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

    /// The queued statements of a pool on one server, in the order in which they would start if enough slots became
    /// free now. If the pool has a limit, its statements on all servers compete, so all of them are returned.
    fn start_order(&self, server: &str, pool: &str) -> Vec<JobId> {
        let is_limited = self.pool(pool).is_some_and(|it| it.max_running != 0);
        let servers = self.index.shares.iter();
        let servers = servers.filter(|(name, _)| is_limited || *name == server);
        let shares = servers.filter_map(|(_, pools)| pools.get(pool));
        let mode = self.records.pools.get(pool).map(|p| p.scheduling_mode());
        let fair = mode != Some(SchedulingMode::Fifo);
        let mut start_order: Vec<Turn> = Vec::new();
        for sessions in shares.flat_map(BTreeMap::values) {
            let mut own: Vec<Turn> = Vec::new();
            for (session, share) in sessions {
                let session = self.records.sessions.get(session);
                let open = session.is_some_and(|session| is_open(session));
                let is_in_queue = |job: &&JobId| {
                    self.statement(**job)
                        .is_some_and(|it| !it.waits_for_earlier)
                };
                let queued = share.queued.iter().filter(is_in_queue);
                let queued = queued.map(|job| (!open, *job));
                own.extend(turns(fair, share.running, queued));
            }
            own.sort();
            let running = sessions.values().map(|share| share.running).sum();
            let own = own.into_iter().map(|turn| (turn.blocked, turn.job));
            start_order.extend(turns(fair, running, own));
        }
        // The list consists of long sorted parts, so sorting is fast.
        start_order.sort();
        start_order.into_iter().map(|turn| turn.job).collect()
    }
}

/// Returns the sort keys of the queued statements of one session or one user. `running` is the number of statements
/// that this session or user already has running.
fn turns(
    fair: bool,
    running: u64,
    queued: impl Iterator<Item = (bool, JobId)>,
) -> impl Iterator<Item = Turn> {
    (0..).zip(queued).map(move |(before, (blocked, job))| Turn {
        blocked,
        slots: if fair { running + before } else { 0 },
        served: fair && before > 0,
        job,
    })
}
