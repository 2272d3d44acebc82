//! The order in which the queued statements of a pool would start if enough slots became free now.
//!
//! In a FAIR pool, the order follows the rule of `fair::queue` in `libra-actors`: users take turns, and so do the
//! sessions of a user. One part of the rule is left out here: of several users or sessions with equally many slots,
//! `fair::queue` prefers the one that was served least recently. This preference changes whenever a statement ends.

use std::collections::BTreeMap;

use libra_proto::registry::SchedulingMode;
use libra_proto::types::JobId;

use crate::state::Registry;
use crate::state::indexes::Shares;
use crate::state::records::is_open;

/// Each submission asks for the place of a new statement. If at most this many queued statements are as new as that one,
/// the older ones are only counted. Counting costs more than sorting for each statement that is not left out.
const MAX_NEWEST: usize = 64;

/// The statement with the smallest key starts first. The keys of a user's statements are first compared with each other,
/// to order the user's sessions. Then the keys of all users' statements are compared.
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

/// The queued statements of a session, of a user or of the whole pool, in their order.
#[derive(Debug, Default)]
struct Line {
    running: u64,
    len: u64,
    /// Number of statements whose sessions are open. They come first.
    open: u64,
    /// The statements by their positions. Those that are left out are older than all of these.
    jobs: BTreeMap<u64, JobId>,
}

impl Line {
    fn turn_at(&self, position: u64, is_fair: bool) -> Turn {
        Turn {
            blocked: position >= self.open,
            slots: if is_fair { self.running + position } else { 0 },
            served: is_fair && position > 0,
            job: self.jobs.get(&position).copied().unwrap_or(JobId(0)),
        }
    }

    /// Number of statements that start before `turn`. The turns of a line ascend, so this is a binary search.
    fn count_before(&self, turn: &Turn, is_fair: bool) -> u64 {
        let (mut low, mut high) = (0, self.len);
        while low < high {
            let middle = low.midpoint(high);
            if self.turn_at(middle, is_fair) < *turn {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    fn merge(lines: &[Self], is_fair: bool) -> Self {
        let sum = |field: fn(&Self) -> u64| lines.iter().map(field).sum();
        let len = sum(|it| it.len);
        let turns = lines.iter().flat_map(|line| {
            let positions = line.jobs.keys();
            positions.map(move |position| line.turn_at(*position, is_fair))
        });
        let mut turns: Vec<Turn> = turns.collect();
        let jobs = if turns.len() as u64 == len {
            // The list consists of long sorted parts, so sorting is fast.
            turns.sort();
            (0..).zip(turns.iter().map(|turn| turn.job)).collect()
        } else {
            let position = |turn| lines.iter().map(|it| it.count_before(turn, is_fair)).sum();
            turns.iter().map(|it| (position(it), it.job)).collect()
        };
        Self {
            running: sum(|it| it.running),
            len,
            open: sum(|it| it.open),
            jobs,
        }
    }
}

impl Registry {
    /// The queued statements of a pool on one server, each with the number of those that start before it. Statements
    /// that are older than `oldest` may be left out. If the pool has a limit, its statements on all servers compete.
    pub(super) fn places_in_queue(
        &self,
        server: &str,
        pool: &str,
        oldest: JobId,
    ) -> impl Iterator<Item = (JobId, u64)> + use<> {
        let record = self.pool(pool);
        let is_limited = record.is_some_and(|it| it.max_running != 0);
        let is_fair = record.is_none_or(|it| it.scheduling_mode() != SchedulingMode::Fifo);
        let servers = self.index.shares.iter();
        let servers = servers.filter(|(name, _)| is_limited || *name == server);
        let shares = servers.filter_map(|(_, pools)| pools.get(pool));
        let users: Vec<_> = shares.flat_map(Shares::values).collect();

        let sessions = users.iter().flat_map(|sessions| sessions.values());
        let mut newest = sessions.flat_map(|share| share.queued.range(oldest..));
        let oldest = newest.nth(MAX_NEWEST).map_or(oldest, |_| JobId(0));
        let lines = users.iter().map(|sessions| {
            let lines = sessions.iter().map(|(id, share)| {
                let len = share.queued.len() as u64;
                let session = self.records.sessions.get(id);
                let newest_first = share.queued.range(oldest..).rev().copied();
                Line {
                    running: share.running,
                    len,
                    open: if session.is_some_and(|it| is_open(it)) {
                        len
                    } else {
                        0
                    },
                    jobs: (0..len).rev().zip(newest_first).collect(),
                }
            });
            Line::merge(&lines.collect::<Vec<_>>(), is_fair)
        });
        let queue = Line::merge(&lines.collect::<Vec<_>>(), is_fair);
        queue.jobs.into_iter().map(|(ahead, job)| (job, ahead))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Merges three sessions of each of three users. `sessions` has the session of each job, the oldest first.
    fn queue(sessions: &[usize], states: &[(u64, bool)], oldest: u64, is_fair: bool) -> Line {
        let line = |session: usize| {
            let jobs = (1..).zip(sessions).filter(|(_, it)| **it == session);
            let jobs: Vec<_> = (0..).zip(jobs.map(|(job, _)| JobId(job))).collect();
            let (len, (running, is_open)) = (jobs.len() as u64, states[session]);
            Line {
                running,
                len,
                open: if is_open { len } else { 0 },
                jobs: jobs
                    .into_iter()
                    .filter(|(_, job)| job.0 >= oldest)
                    .collect(),
            }
        };
        let users =
            [0, 3, 6].map(|first| Line::merge(&[first, first + 1, first + 2].map(line), is_fair));
        Line::merge(&users, is_fair)
    }

    proptest! {
        #[test]
        fn counting_the_older_statements_gives_the_same_places_as_sorting_them(
            sessions in prop::collection::vec(0..9_usize, 1..40),
            states in prop::collection::vec((0..4_u64, any::<bool>()), 9),
            oldest in 1..40_u64,
            is_fair: bool,
        ) {
            let mut sorted = queue(&sessions, &states, 0, is_fair).jobs;
            sorted.retain(|_, job| job.0 >= oldest);
            prop_assert_eq!(queue(&sessions, &states, oldest, is_fair).jobs, sorted);
        }
    }
}
