//! What must hold in every second of every test. The checks keep their own records, and use none of the rule's sums.

use libra_scaling::{Decision, Server, Stage};

use crate::world::{HOUR, MINUTE, World};

/// The longest time without a working server: a start that is given up, the longest pause, and another start.
const MAX_WITHOUT_SERVER: u64 = 15 * MINUTE;
const MIN_BETWEEN_MOVES: u64 = 30;

/// A field with `_at` is the last time at which something was so.
#[derive(Debug, Default)]
pub(crate) struct Checks {
    limits: (u32, u32, u32, u64),
    configured_at: u64,
    last_use: u64,
    busy_at: u64,
    grown_at: Option<u64>,
    /// No server was overdue for its replacement.
    current_at: u64,
    clients: Vec<ClientTimes>,
}

#[derive(Debug, Default, Clone)]
struct ClientTimes {
    moved_at: Option<u64>,
    /// Seconds without a break for which it has had work, but no server that can run it.
    without_server: u64,
    beside_idle_server: u64,
}

#[track_caller]
fn require(world: &World, holds: bool, fault: &str) {
    assert!(holds, "second {}: {fault}\n{}", world.now, report(world));
}

fn report(world: &World) -> String {
    let scaling = world
        .log
        .iter()
        .rev()
        .filter(|it| !matches!(it.1, Decision::Move { .. }));
    let last: String = scaling.take(8).map(|it| format!("{it:?}\n")).collect();
    format!("{last}capacity for {}, {:?}", world.capacity, world.group)
}

impl Checks {
    pub(crate) fn check_state(&mut self, world: &World) {
        let limits = world.limits;
        let limits = (limits.min, limits.max, limits.spare, limits.idle_ms);
        if std::mem::replace(&mut self.limits, limits) != limits {
            (self.configured_at, self.grown_at) = (world.now, None);
        }
        self.check_no_server_is_left_behind(world);
        self.check_statements_get_servers(world);
        self.check_servers_are_replaced(world);
    }

    fn check_no_server_is_left_behind(&mut self, world: &World) {
        let was_used = std::mem::replace(&mut self.last_use, world.group.last_use) != self.last_use;
        if was_used
            || world
                .group
                .sessions
                .iter()
                .any(|it| it.running + it.left_behind + it.waiting > 0)
        {
            self.busy_at = world.now;
        }
        let limits = world.limits;
        // One server drains in each minute, and no test has more than nine.
        let quiet_since = self.busy_at.max(self.configured_at).max(world.elected_at);
        if world.now > quiet_since + limits.idle_ms / 1_000 + 10 * MINUTE {
            let kept = if limits.min > 0 {
                limits.min.max(limits.spare)
            } else {
                0
            };
            let replaced = world.count(|it| it.replaces.is_some()).min(kept);
            let unused = world.count(|it| {
                it.stage != Stage::Ending
                    && (it.is_active() || it.is_in_use)
                    && !it.is_pinned
                    && !it.is_down
            });
            require(world, unused <= kept + replaced, "a server is left behind");
        }
    }

    fn check_statements_get_servers(&mut self, world: &World) {
        self.clients
            .resize(world.clients.len(), ClientTimes::default());
        let can_start = world.capacity > 0 && !world.starts_fail;
        let has_idle =
            world.now >= world.elected_at && world.count(|it| it.is_ready() && it.taken == 0) > 0;
        for (client, times) in world.clients.iter().zip(&mut self.clients) {
            let has_work = client.unfinished() > 0;
            let lacks_server = has_work
                && can_start
                && client
                    .server
                    .is_none_or(|it| !world.drivers[it].has_capacity);
            times.without_server = if lacks_server {
                times.without_server + 1
            } else {
                0
            };
            require(
                world,
                times.without_server <= MAX_WITHOUT_SERVER,
                "a statement gets no server",
            );
            let could_move = has_idle
                && has_work
                && client.running == 0
                && !client.is_pinned
                && client
                    .server
                    .is_none_or(|it| !world.group.servers[it].is_down);
            times.beside_idle_server = if could_move {
                times.beside_idle_server + 1
            } else {
                0
            };
            require(
                world,
                times.beside_idle_server <= MINUTE,
                "a statement waits beside an idle server",
            );
        }
    }

    fn check_servers_are_replaced(&mut self, world: &World) {
        let is_hindered = world.starts_fail
            || world.capacity <= world.drivers.len()
            || world.count(|it| it.is_pinned) > 0;
        if is_hindered || world.count(|it| it.is_outdated) == 0 {
            self.current_at = world.now;
        }
        require(
            world,
            world.now - self.current_at <= HOUR,
            "no outdated server is replaced",
        );
    }

    /// Call it before the decision is carried out.
    pub(crate) fn check_decision(&mut self, world: &World, decision: &Decision) {
        let servers = &world.group.servers;
        match *decision {
            Decision::Launch(replaces, _) => {
                let allowed = world.limits.max + world.count(|it| it.is_outdated).min(1);
                require(
                    world,
                    world.count(|_| true) < allowed,
                    "more servers than max",
                );
                if replaces.is_none() {
                    self.grown_at = Some(world.now);
                }
            }
            // It stands in for a server that finds no capacity. If that one starts after all, one of them may go.
            Decision::Undrain(..) if world.count(|it| it.lacks_capacity) > 0 => {}
            Decision::Undrain(..) => self.grown_at = Some(world.now),
            Decision::Drain(server, _) => self.check_no_flapping(world, server),
            Decision::End(server, _) | Decision::GiveUp(server) => {
                require(
                    world,
                    !servers[server].is_in_use,
                    "a server ends while it is in use",
                );
                if servers[server].is_outdated {
                    self.current_at = world.now;
                }
            }
            Decision::Move { session, to } => self.check_move(world, session, &servers[to]),
        }
    }

    fn check_no_flapping(&self, world: &World, index: usize) {
        let server = &world.group.servers[index];
        let is_replaced = world.count(|it| it.replaces == Some(index) && it.is_ready()) > 0;
        let frees_capacity = world.group.is_cluster_full
            || !world.drivers[index].has_capacity
            || server.is_outdated && world.group.failed_starts.is_some_and(|it| it.no_capacity);
        let has_rested = self
            .grown_at
            .is_none_or(|at| (world.now - at) * 1_000 >= world.limits.idle_ms);
        require(
            world,
            is_replaced || frees_capacity || has_rested,
            "the group flaps",
        );
    }

    fn check_move(&mut self, world: &World, index: usize, to: &Server) {
        let (client, times) = (&world.clients[index], &mut self.clients[index]);
        require(
            world,
            to.is_active() && to.stage != Stage::Starting && !to.is_down,
            "a session moves to a server that takes none",
        );
        require(world, !client.is_pinned, "a pinned session moves");
        let last = std::mem::replace(&mut times.moved_at, client.server.map(|_| world.now));
        let has_rested = last.is_none_or(|at| world.now - at >= MIN_BETWEEN_MOVES);
        require(
            world,
            client.server.is_none() || has_rested,
            "a session hops",
        );
    }
}
