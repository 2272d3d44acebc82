//! Launches, replaces, drains and ends servers.
//!
//! PURE. To avoid flapping, a group grows by the lowest demand of the last seconds, and shrinks by the highest demand
//! of the last minutes.

use crate::group::{Decision, Group, Limits, Server, Stage, counted};
use crate::history::{History, UP_AFTER_MS};

const MAX_STARTING: u32 = 4;
/// Time between two drains for load, unless the group's idle time is shorter.
const DRAIN_INTERVAL_MS: u64 = 60_000;
/// How long a server may wait for capacity, and how long its warm-up may take.
const START_TIMEOUT_MS: u64 = 300_000;

struct Rule<'a> {
    group: &'a Group,
    limits: &'a Limits,
    /// Number of active servers. A server and its replacement count as one.
    have: u32,
}

/// Returns only one kind of decision at a time, because each kind changes the inputs of the next.
pub(crate) fn decide(
    group: &Group,
    limits: &Limits,
    history: &mut History,
    now_ms: u64,
) -> Vec<Decision> {
    let have = group.count(|it| it.is_active() && predecessor(group, it).is_none());
    let rule = Rule {
        group,
        limits,
        have,
    };
    let mut decisions: Vec<_> = rule
        .servers()
        .filter_map(|(index, it)| rule.next_step(index, it))
        .collect();
    if decisions.is_empty() {
        decisions = rule.up(history, now_ms);
    }
    if decisions.is_empty() {
        decisions.extend(match rule.surplus(history, now_ms) {
            Some(reason) => rule.down(history, now_ms, reason),
            None => rule.replace(),
        });
    }
    decisions
}

/// The active server that this one will replace.
fn predecessor(group: &Group, server: &Server) -> Option<usize> {
    server
        .replaces
        .filter(|it| group.servers[*it].is_active() && group.servers[*it].is_outdated)
}

impl Rule<'_> {
    fn servers(&self) -> impl Iterator<Item = (usize, &Server)> {
        self.group
            .servers
            .iter()
            .enumerate()
            .filter(|it| it.1.stage != Stage::Ending)
    }

    /// The number of servers for a demand.
    fn target(&self, demand: u32) -> u32 {
        let Limits {
            min, max, spare, ..
        } = *self.limits;
        let has_spares = (demand > 0 || min > 0) && !self.group.is_cluster_full;
        (demand + if has_spares { spare } else { 0 })
            .max(min)
            .min(max)
    }

    /// What follows from the state of one server.
    fn next_step(&self, index: usize, server: &Server) -> Option<Decision> {
        if server.is_ready() {
            let old = predecessor(self.group, server)?;
            return Some(Decision::Drain(
                old,
                format!("{} has replaced it", server.id),
            ));
        }
        if server.is_in_use {
            return None;
        }
        if server.is_draining {
            return Some(Decision::End(
                index,
                "it is drained, and nothing uses it".to_owned(),
            ));
        }
        if server.is_starting() && server.is_outdated {
            return Some(Decision::End(
                index,
                "it was marked for replacement while still starting".to_owned(),
            ));
        }
        // The only server goes on waiting, so that it keeps its place in the cluster manager's queue.
        let has_other = || {
            self.servers()
                .any(|(other, it)| it.is_active() && (it.stage == Stage::Ready || other < index))
        };
        let gives_up = if server.lacks_capacity {
            has_other()
        } else {
            server.stage == Stage::Warming
        };
        (server.is_starting() && gives_up && server.age_ms >= START_TIMEOUT_MS)
            .then_some(Decision::GiveUp(index))
    }

    fn up(&self, history: &History, now_ms: u64) -> Vec<Decision> {
        let demand = self.group.demand();
        let at_once = self
            .limits
            .min
            .max(demand.servers.min(1))
            .min(self.limits.max);
        let lasting = history.lasting_demand(now_ms);
        let target = at_once.max(lasting.map_or(0, |it| self.target(it)));
        let reason = |nth: u32| match lasting {
            _ if nth <= self.limits.min => format!("min is {}", self.limits.min),
            Some(lasting) if nth > lasting => {
                format!("spare is {}, and {demand}", self.limits.spare)
            }
            Some(lasting) => format!(
                "the demand has been {} for {} s: {demand}",
                counted(lasting, "server"),
                UP_AFTER_MS / 1_000
            ),
            None => format!("the group has no server, and {demand}"),
        };
        let drained = self
            .servers()
            .filter(|(_, it)| it.is_draining && !it.is_outdated && !it.is_down);
        let sources = drained
            .map(|it| Some(it.0))
            .chain((0..self.allowed_launches()).map(|_| None));
        let decide = |(nth, source)| match source {
            Some(server) => Decision::Undrain(server, reason(nth)),
            None => Decision::Launch(None, reason(nth)),
        };
        let mut decisions: Vec<_> = (self.have + 1..=target).zip(sources).map(decide).collect();
        if decisions.is_empty() {
            let needed = lasting.unwrap_or(0).max(demand.servers.min(1));
            decisions.extend(self.take_back_pinned(needed.min(self.limits.max)));
        }
        decisions
    }

    /// Reactivates a draining, pinned server, even an outdated one. It could otherwise drain for ever, and keep a new
    /// server from starting.
    fn take_back_pinned(&self, needed: u32) -> Option<Decision> {
        if self.group.count(|it| it.is_active() && !it.lacks_capacity) >= needed {
            return None;
        }
        let (server, _) = self
            .servers()
            .find(|(_, it)| it.is_draining && it.is_pinned && !it.is_retired && !it.is_down)?;
        let reason = format!("no other server can start, and {}", self.group.demand());
        Some(Decision::Undrain(server, reason))
    }

    fn allowed_launches(&self) -> u32 {
        let group = self.group;
        let at_once = match group.failed_starts {
            _ if group.count(|it| it.is_starting() && it.lacks_capacity) > 0 => 0,
            Some(failed) => (failed.pause_left_ms() == 0).into(),
            None => MAX_STARTING,
        };
        let max = self.limits.max + group.count(|it| it.is_outdated).min(1);
        let headroom = max.saturating_sub(group.count(|_| true));
        headroom.min(at_once.saturating_sub(group.count(Server::is_starting)))
    }

    /// Says why the group has too many servers; `None` if it has not.
    fn surplus(&self, history: &History, now_ms: u64) -> Option<String> {
        let Limits { max, idle_ms, .. } = *self.limits;
        if self.have > max {
            return Some(format!("max is {max}"));
        }
        let highest = history.highest_demand(idle_ms, now_ms)?;
        if self.target(highest) >= self.have {
            return None;
        }
        let minutes = idle_ms as f64 / 60e3;
        let mut reason = format!(
            "peak demand in the last {minutes} min was {highest} of {}",
            counted(self.have, "server")
        );
        if self.group.is_cluster_full {
            reason.push_str(", and another server needs the capacity");
        }
        Some(reason)
    }

    fn down(&self, history: &mut History, now_ms: u64, reason: String) -> Option<Decision> {
        let interval_ms = DRAIN_INTERVAL_MS.min(self.limits.idle_ms);
        if history
            .drained_at_ms
            .is_some_and(|at| now_ms < at + interval_ms)
        {
            return None;
        }
        let active = self.servers().filter(|it| it.1.is_active());
        let (server, _) = active.min_by_key(|(_, it)| {
            (
                it.is_pinned,
                it.is_ready(),
                !it.is_outdated,
                it.taken,
                it.is_in_use,
            )
        })?;
        history.drained_at_ms = Some(now_ms);
        Some(Decision::Drain(server, reason))
    }

    /// Begins to replace one outdated server, which normally keeps working until its replacement is ready.
    fn replace(&self) -> Option<Decision> {
        let group = self.group;
        let outdated = self
            .servers()
            .filter(|(_, it)| it.is_active() && it.is_outdated);
        let (old, server) = outdated.min_by_key(|(_, it)| (it.is_pinned, it.taken))?;
        if self.allowed_launches() == 0 || group.count(Server::is_starting) > 0 {
            return None;
        }
        let has_substitute = group.count(Server::is_ready) > 1 || group.sessions.is_empty();
        let can_free_capacity =
            has_substitute && !server.is_pinned && group.count(|it| !it.is_active()) == 0;
        Some(
            if can_free_capacity && group.failed_starts.is_some_and(|it| it.no_capacity) {
                Decision::Drain(
                    old,
                    "it must stop first, to free cluster capacity for its replacement".to_owned(),
                )
            } else {
                Decision::Launch(Some(old), format!("it replaces {}", server.id))
            },
        )
    }
}
