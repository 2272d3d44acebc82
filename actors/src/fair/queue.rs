//! The waiting statements of one pool on one server, in scheduling order.
//!
//! To save memory, the queue stores only the ids of statements, and each pair of user and session only once. An update
//! replaces the earlier state of a statement, so the same update may arrive twice.
//!
//! The order FAIR gives the next slot to the user with the fewest slots in this pool. In a tie, the user whose last
//! start is longest ago comes first, so that a pool with one slot serves all users in turn. If there is still a tie,
//! the user whose next statement is older comes first. The same rules apply between the sessions of a user. Within a
//! session, the statement that was accepted first starts first.
//!
//! A long statement that has passed the queue on an express slot waits here for an ordinary slot. Such statements count
//! as a session of their own. So they come before the queued statements of their user, but a flood of them takes
//! no turn of another user, and only every second turn of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::types::{EntryState, JobId, QueueEntry, SessionId};

use super::model::{Candidate, SchedulingOrder};

/// Maximum number of empty lanes that the queue keeps (a lane is one user in one session). An empty lane still records
/// when its last statement started.
const MAX_IDLE_LANES: usize = 1_000;
/// To find the next statements, [`Queue::head`] pretends to start them at this time, which is later than any real time.
const NOW: u64 = u64::MAX;

/// The statements of one pool on one server that wait or hold a slot.
#[derive(Debug, Default)]
pub struct Queue {
    entries: BTreeMap<JobId, Entry>,
    lanes: BTreeMap<Arc<LaneKey>, Lane>,
    users: BTreeMap<Arc<str>, User>,
    /// The oldest waiting statement of each lane whose session allows statements to start.
    by_age: BTreeSet<(JobId, Arc<LaneKey>)>,
    /// Users with statements that may start, the next one first.
    by_priority: BTreeSet<(Priority, Arc<str>)>,
    waiting: usize,
}

/// Identifies a lane: one user in one session, or all statements of one user that have passed the queue.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct LaneKey {
    user: Arc<str>,
    /// `None` for the statements that have passed the queue.
    session: Option<SessionId>,
}

#[derive(Debug)]
struct Entry {
    key: Arc<LaneKey>,
    holds: bool,
}

/// Statements of one user in one session.
#[derive(Debug, Default)]
struct Lane {
    /// Whether statements of this session may start now. False, for example, until the Spark session is open.
    open: bool,
    holding: u32,
    served_ms: u64,
    waiting: BTreeSet<JobId>,
}

#[derive(Debug, Default)]
struct User {
    holding: u32,
    served_ms: u64,
    lanes: usize,
    /// Lanes with statements that may start, the next one first.
    lanes_by_priority: BTreeSet<(Priority, Arc<LaneKey>)>,
}

/// Sort key of users and lanes: the smallest goes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    holding: u32,
    served_ms: u64,
    next: JobId,
}

impl Queue {
    /// Builds a queue from these statements.
    pub fn of(statements: &[QueueEntry]) -> Self {
        let mut queue = Self::default();
        for statement in statements {
            queue.put(statement);
        }
        queue
    }

    /// Sets the state of a statement. Replaces its earlier state.
    pub fn put(&mut self, statement: &QueueEntry) {
        let key = self.key(statement);
        self.forget(statement.job);
        match statement.state {
            EntryState::Waiting { open } => {
                self.waiting += 1;
                self.edit(&key, |lane, _| {
                    lane.open = open;
                    lane.waiting.insert(statement.job);
                });
            }
            EntryState::Holding => self.edit(&key, |lane, user| {
                lane.holding += 1;
                user.holding += 1;
                record_start(lane, user, statement.started_at_ms);
            }),
            EntryState::Ended => {
                let known = self.lanes.contains_key(&key);
                if known || statement.started_at_ms > 0 {
                    self.edit(&key, |lane, user| {
                        record_start(lane, user, statement.started_at_ms);
                    });
                }
                self.prune();
                return;
            }
        }
        let holds = statement.state == EntryState::Holding;
        self.entries.insert(statement.job, Entry { key, holds });
    }

    /// Removes a statement.
    pub fn forget(&mut self, job: JobId) {
        let Some(entry) = self.entries.remove(&job) else {
            return;
        };
        if !entry.holds {
            self.waiting -= 1;
        }
        self.edit(&entry.key, |lane, user| {
            if entry.holds {
                lane.holding -= 1;
                user.holding -= 1;
            } else {
                lane.waiting.remove(&job);
            }
        });
    }

    /// Sets whether the session allows its statements to start. If not, they keep waiting.
    pub fn set_open(&mut self, session: &SessionId, open: bool) {
        let lanes = self.lanes.iter();
        let other =
            lanes.filter(|(key, lane)| key.session.as_ref() == Some(session) && lane.open != open);
        let other: Vec<Arc<LaneKey>> = other.map(|(key, _)| Arc::clone(key)).collect();
        for key in other {
            self.edit(&key, |lane, _| lane.open = open);
        }
    }

    /// Number of waiting statements, including those whose session does not allow them to start.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Number of statements that hold a slot.
    pub fn holding(&self) -> usize {
        self.entries.len() - self.waiting
    }

    /// The statements that the pool would start next if it got `max` slots, in the order in which they would
    /// start. Does not change the queue.
    pub fn head(&mut self, order: SchedulingOrder, max: u32) -> Vec<Candidate> {
        let mut head = Vec::new();
        let mut tried = Vec::new();
        while head.len() < max as usize {
            let oldest = self.by_age.first().map(|(job, _)| *job);
            let Some(((job, key), oldest)) = self.first(order).zip(oldest) else {
                break;
            };
            head.push(Candidate { job, oldest });
            tried.push((job, Arc::clone(&key), self.last_starts(&key)));
            self.edit(&key, |lane, user| {
                lane.waiting.remove(&job);
                lane.holding += 1;
                user.holding += 1;
                record_start(lane, user, NOW);
            });
        }
        for (job, key, (lane_served, user_served)) in tried.into_iter().rev() {
            self.edit(&key, |lane, user| {
                lane.waiting.insert(job);
                lane.holding -= 1;
                user.holding -= 1;
                (lane.served_ms, user.served_ms) = (lane_served, user_served);
            });
        }
        head
    }

    fn first(&self, order: SchedulingOrder) -> Option<(JobId, Arc<LaneKey>)> {
        match order {
            SchedulingOrder::Fifo => self.by_age.first().cloned(),
            SchedulingOrder::Fair => {
                let (_, user) = self.by_priority.first()?;
                let (priority, key) = self.users.get(user)?.lanes_by_priority.first()?;
                Some((priority.next, Arc::clone(key)))
            }
        }
    }

    fn last_starts(&self, key: &LaneKey) -> (u64, u64) {
        let lane = self.lanes.get(key).map_or(0, |lane| lane.served_ms);
        let user = self.users.get(&key.user).map_or(0, |user| user.served_ms);
        (lane, user)
    }

    /// Returns the key of the statement's lane. To save memory, reuses the key and the user name if they are
    /// already stored.
    fn key(&self, statement: &QueueEntry) -> Arc<LaneKey> {
        if let Some(entry) = self.entries.get(&statement.job)
            && entry.key.session.is_none() == statement.has_passed_queue
        {
            return Arc::clone(&entry.key);
        }
        let known = self.users.get_key_value(statement.user.as_str());
        let key = LaneKey {
            user: known.map_or_else(|| Arc::from(&*statement.user), |(user, _)| Arc::clone(user)),
            session: (!statement.has_passed_queue).then(|| statement.session.clone()),
        };
        let known = self.lanes.get_key_value(&key);
        known.map_or_else(|| Arc::new(key), |(known, _)| Arc::clone(known))
    }

    /// Changes a lane and its user, and updates the scheduling order. Creates the lane if it does not exist.
    fn edit(&mut self, key: &Arc<LaneKey>, change: impl FnOnce(&mut Lane, &mut User)) {
        if !self.lanes.contains_key(key) {
            self.lanes.insert(Arc::clone(key), Lane::default());
            let user = self.users.entry(Arc::clone(&key.user)).or_default();
            user.lanes += 1;
        }
        let (Some(lane), Some(user)) = (self.lanes.get_mut(key), self.users.get_mut(&key.user))
        else {
            return;
        };
        if let Some(priority) = user_priority(user) {
            self.by_priority.remove(&(priority, Arc::clone(&key.user)));
        }
        if let Some(priority) = lane_priority(lane) {
            self.by_age.remove(&(priority.next, Arc::clone(key)));
            user.lanes_by_priority.remove(&(priority, Arc::clone(key)));
        }
        change(lane, user);
        if let Some(priority) = lane_priority(lane) {
            self.by_age.insert((priority.next, Arc::clone(key)));
            user.lanes_by_priority.insert((priority, Arc::clone(key)));
        }
        if let Some(priority) = user_priority(user) {
            self.by_priority.insert((priority, Arc::clone(&key.user)));
        }
    }

    /// Once there are too many lanes without statements, removes those whose last start is longest ago.
    fn prune(&mut self) {
        if self.lanes.len() < self.entries.len() + 2 * MAX_IDLE_LANES {
            return;
        }
        let lanes = self.lanes.iter();
        let idle = lanes.filter(|(_, lane)| lane.holding == 0 && lane.waiting.is_empty());
        let mut idle: Vec<(u64, Arc<LaneKey>)> = idle
            .map(|(key, lane)| (lane.served_ms, Arc::clone(key)))
            .collect();
        idle.sort_unstable();
        let excess = idle.len().saturating_sub(MAX_IDLE_LANES);
        for (_, key) in idle.into_iter().take(excess) {
            self.lanes.remove(&key);
            if let Some(user) = self.users.get_mut(&key.user) {
                user.lanes -= 1;
                if user.lanes == 0 {
                    self.users.remove(&key.user);
                }
            }
        }
    }
}

fn record_start(lane: &mut Lane, user: &mut User, at_ms: u64) {
    lane.served_ms = lane.served_ms.max(at_ms);
    user.served_ms = user.served_ms.max(at_ms);
}

fn lane_priority(lane: &Lane) -> Option<Priority> {
    let next = lane.waiting.first().filter(|_| lane.open)?;
    Some(Priority {
        holding: lane.holding,
        served_ms: lane.served_ms,
        next: *next,
    })
}

fn user_priority(user: &User) -> Option<Priority> {
    let (priority, _) = user.lanes_by_priority.first()?;
    Some(Priority {
        holding: user.holding,
        served_ms: user.served_ms,
        next: priority.next,
    })
}
