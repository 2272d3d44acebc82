//! A server group with its sessions and Spark's cluster. Times are seconds.
//!
//! **Invariant:** unlike `apply`, the model carries out every launch, drain and end. So a wrong decision shows.

use std::collections::VecDeque;

use libra_scaling::{Decision, FailedStarts, Group, Limits, Scaler, Server, Session, Stage};

use crate::checks::Checks;

pub(crate) const MINUTE: u64 = 60;
pub(crate) const HOUR: u64 = 3_600;
pub(crate) const DAY: u64 = 86_400;
/// Time from a launch until the server is ready.
pub(crate) const START: u64 = 40;
/// Time from the decision to end a server until its driver is gone.
const STOP: u64 = 5;
/// Time in which a session that moves starts no statement.
const RESTORE: u64 = 2;
/// Libra reports a lack of capacity after this time.
const NO_CAPACITY_AFTER: u64 = 15;

/// What the rule does not see of a server.
#[derive(Debug, Default)]
pub(crate) struct Driver {
    /// Whether it has got its resources from the cluster.
    pub(crate) has_capacity: bool,
    since: u64,
    /// Time that it has spent on its start.
    progress: u64,
    will_fail: bool,
    /// When Libra notices that it has died.
    lost_at: Option<u64>,
    gone_at: Option<u64>,
    running: Vec<Statement>,
}

#[derive(Debug, Clone, Copy)]
struct Statement {
    client: usize,
    submitted_at: u64,
    time_left: u64,
}

/// A session and its statements.
#[derive(Debug, Default, Clone)]
pub(crate) struct Client {
    pub(crate) server: Option<usize>,
    /// 0 or 1. Only pool 1 has reserved slots.
    pub(crate) pool: usize,
    pub(crate) is_pinned: bool,
    /// Statements that run, on any server.
    pub(crate) running: u32,
    queue: VecDeque<Statement>,
    opens_at: u64,
    moved_at: Option<u64>,
}

impl Client {
    pub(crate) fn unfinished(&self) -> u32 {
        self.running + self.queue.len() as u32
    }
}

#[derive(Debug, Default)]
pub(crate) struct World {
    pub(crate) now: u64,
    pub(crate) limits: Limits,
    pub(crate) slots: u32,
    pub(crate) reserved_slots: u32,
    pub(crate) max_age: u64,
    /// The last part of [`START`], in which a server accepts calls.
    pub(crate) warm_up: u64,
    /// The cluster has resources for so many servers.
    pub(crate) capacity: usize,
    /// In client mode a driver starts without capacity, and waits for its executor.
    pub(crate) is_client_mode: bool,
    pub(crate) starts_fail: bool,
    pub(crate) other_group_needs_capacity: bool,
    pub(crate) elected_at: u64,
    pub(crate) group: Group,
    /// In the order of the group's servers.
    pub(crate) drivers: Vec<Driver>,
    pub(crate) clients: Vec<Client>,
    /// The decisions and their times. In a move, `session` is the index of the client.
    pub(crate) log: Vec<(u64, Decision)>,
    /// How long each statement has waited for its slot.
    pub(crate) waits: Vec<u64>,
    /// Counts from the launch of a server until its driver is gone.
    pub(crate) server_seconds: u64,
    pub(crate) slot_seconds: u64,
    scaler: Scaler,
    checks: Checks,
}

impl World {
    /// A group with Libra's default settings and this `max`, in a cluster without faults.
    pub(crate) fn new(max: u32, clients: usize) -> Self {
        Self {
            limits: Limits {
                max,
                idle_ms: 10 * MINUTE * 1_000,
                ..Limits::default()
            },
            slots: 10,
            max_age: DAY,
            capacity: usize::MAX,
            clients: vec![Client::default(); clients],
            ..Self::default()
        }
    }

    pub(crate) fn submit(&mut self, client: usize, duration: u64) {
        let statement = Statement {
            client,
            submitted_at: self.now,
            time_left: duration,
        };
        self.clients[client].queue.push_back(statement);
    }

    /// A server dies. Libra notices it after `silence`, and needs as long again to make sure that the driver is gone.
    pub(crate) fn kill(&mut self, server: usize, silence: u64) {
        let driver = &mut self.drivers[server];
        if driver.gone_at.is_none() {
            driver.lost_at = Some(self.now + 1 + silence);
            driver.gone_at = Some(self.now + 2 + 2 * silence);
            self.group.servers[server].is_down = true;
        }
    }

    /// The next leader is elected after `pause`.
    pub(crate) fn change_leader(&mut self, pause: u64) {
        (self.scaler, self.elected_at) = (Scaler::default(), self.now + pause);
    }

    pub(crate) fn change_spark_settings(&mut self) {
        self.group.failed_starts = None;
        for server in &mut self.group.servers {
            server.is_outdated |= server.stage != Stage::Ending;
        }
    }

    pub(crate) fn count(&self, matches: impl Fn(&Server) -> bool) -> u32 {
        self.group.servers.iter().filter(|it| matches(it)).count() as u32
    }

    /// Plays one second. Panics if a check fails.
    pub(crate) fn step(&mut self) {
        for server in (0..self.drivers.len()).rev() {
            self.leave_if_drained(server);
            self.start_statements(server);
        }
        let clients = self.describe();
        let mut checks = std::mem::take(&mut self.checks);
        checks.check_state(self);
        if let Some(term_time) = self.now.checked_sub(self.elected_at) {
            for mut decision in self.scaler.decide(&self.group, term_time * 1_000) {
                if let Decision::Move { session, .. } = &mut decision {
                    *session = clients[*session];
                }
                self.log.push((self.now, decision.clone()));
                checks.check_decision(self, &decision);
                self.carry_out(&decision);
            }
        }
        self.checks = checks;
        self.now += 1;
        self.server_seconds += self.drivers.len() as u64;
        if let Some(failed) = &mut self.group.failed_starts {
            failed.ago_ms += 1_000;
        }
        self.give_capacity();
        for server in (0..self.drivers.len()).rev() {
            self.run_statements(server);
            self.run_driver(server);
        }
    }

    fn give_capacity(&mut self) {
        let used = self.drivers.iter().filter(|it| it.has_capacity).count();
        let waiting = self
            .drivers
            .iter_mut()
            .filter(|it| !it.has_capacity && it.gone_at.is_none());
        waiting
            .take(self.capacity.saturating_sub(used))
            .for_each(|it| it.has_capacity = true);
    }

    fn run_driver(&mut self, index: usize) {
        let (server, driver) = (&mut self.group.servers[index], &mut self.drivers[index]);
        if driver.gone_at == Some(self.now) {
            return self.remove(index);
        }
        if driver.lost_at == Some(self.now) && server.stage != Stage::Ending {
            return self.end(index, true);
        }
        if driver.gone_at.is_some() {
            return;
        }
        if server.stage == Stage::Ready {
            server.is_outdated |= self.now - driver.since >= self.max_age;
            return;
        }
        driver.progress += u64::from(
            driver.has_capacity || self.is_client_mode && server.stage == Stage::Starting,
        );
        if server.stage == Stage::Starting && driver.progress >= START - self.warm_up {
            if driver.will_fail {
                return self.end(index, true);
            }
            (server.stage, driver.since) = (Stage::Warming, self.now);
        }
        if driver.progress >= START && driver.has_capacity {
            server.stage = Stage::Ready;
            self.group.failed_starts.take_if(|_| !server.is_outdated);
        }
    }

    /// Suspends the server's sessions. Its statements wait again.
    fn end(&mut self, index: usize, has_failed: bool) {
        let (server, driver) = (&mut self.group.servers[index], &mut self.drivers[index]);
        if has_failed && server.stage != Stage::Ready && !server.is_outdated {
            let count = self.group.failed_starts.map_or(0, |it| it.count) + 1;
            self.group.failed_starts = Some(FailedStarts {
                count,
                ago_ms: 0,
                no_capacity: server.lacks_capacity,
            });
        }
        server.stage = Stage::Ending;
        driver.gone_at.get_or_insert(self.now + STOP);
        for statement in driver.running.drain(..) {
            self.clients[statement.client].running -= 1;
            self.clients[statement.client].queue.push_front(statement);
        }
        for client in self
            .clients
            .iter_mut()
            .filter(|it| it.server == Some(index))
        {
            (client.server, client.is_pinned) = (None, false);
        }
    }

    fn remove(&mut self, index: usize) {
        self.drivers.remove(index);
        self.group.servers.remove(index);
        let replaced = self.group.servers.iter_mut().map(|it| &mut it.replaces);
        for other in replaced.chain(self.clients.iter_mut().map(|it| &mut it.server)) {
            *other = other
                .filter(|it| *it != index)
                .map(|it| it - usize::from(it > index));
        }
    }

    /// The owners of the sessions do this, not the rule.
    fn leave_if_drained(&mut self, from: usize) {
        let servers = &self.group.servers;
        if !servers[from].is_draining || servers[from].is_down {
            return;
        }
        let ready = (0..servers.len()).filter(|it| servers[*it].is_ready());
        let to = ready.min_by_key(|it| servers[*it].taken);
        for client in &mut self.clients {
            if client.server == Some(from)
                && !client.is_pinned
                && (to.is_some() || client.running == 0)
            {
                (client.server, client.opens_at) = (to, self.now + RESTORE);
            }
        }
    }

    fn free_slots(&self, server: usize) -> [u32; 2] {
        let running = &self.drivers[server].running;
        let free = self.slots - running.len() as u32;
        let in_reservation = running
            .iter()
            .filter(|it| self.clients[it.client].pool == 1)
            .count();
        [
            free.saturating_sub(self.reserved_slots.saturating_sub(in_reservation as u32)),
            free,
        ]
    }

    /// The oldest statement gets the next slot.
    fn start_statements(&mut self, server: usize) {
        loop {
            let free = self.free_slots(server);
            let open = self.clients.iter_mut().filter(|it| {
                !it.queue.is_empty()
                    && it.server == Some(server)
                    && it.opens_at <= self.now
                    && free[it.pool] > 0
            });
            let Some(client) = open.min_by_key(|it| it.queue[0].submitted_at) else {
                return;
            };
            let statement = client.queue.pop_front().unwrap();
            client.running += 1;
            self.waits.push(self.now - statement.submitted_at);
            self.drivers[server].running.push(statement);
            self.group.last_use += 1;
        }
    }

    fn run_statements(&mut self, server: usize) {
        let driver = &mut self.drivers[server];
        if driver.has_capacity && driver.gone_at.is_none() {
            self.slot_seconds += driver.running.len() as u64;
            driver.running.retain_mut(|it| {
                it.time_left -= 1;
                self.clients[it.client].running -= u32::from(it.time_left == 0);
                it.time_left > 0
            });
        }
    }

    /// Updates what the rule sees. Returns the client of each of the group's sessions.
    fn describe(&mut self) -> Vec<usize> {
        let since_ms = |at: u64| (self.now - at) * 1_000;
        for (index, driver) in self.drivers.iter().enumerate() {
            let free = self.free_slots(index);
            let server = &mut self.group.servers[index];
            let waits_in = if self.is_client_mode {
                Stage::Warming
            } else {
                Stage::Starting
            };
            free[..].clone_into(&mut server.free_slots);
            server.age_ms = since_ms(driver.since);
            server.lacks_capacity = !driver.has_capacity
                && server.stage == waits_in
                && self.now - driver.since >= NO_CAPACITY_AFTER;
            server.taken = driver.running.len() as u32;
            (server.is_in_use, server.is_pinned) = (server.taken > 0, false);
        }
        self.group.sessions.clear();
        let mut clients = Vec::with_capacity(self.clients.len());
        for (index, client) in self.clients.iter().enumerate() {
            if let Some(server) = client.server {
                self.group.servers[server].is_in_use = true;
                self.group.servers[server].is_pinned |= client.is_pinned;
            }
            let arrives_at = client.server.filter(|_| client.opens_at > self.now);
            if client.unfinished() == 0 && arrives_at.is_none() {
                continue;
            }
            let here = client
                .server
                .iter()
                .flat_map(|it| &self.drivers[*it].running);
            let running = here.filter(|it| it.client == index).count() as u32;
            clients.push(index);
            self.group.sessions.push(Session {
                server: client.server,
                arrives_at,
                running,
                left_behind: client.running - running,
                waiting: client.queue.len() as u32,
                waited_ms: client
                    .queue
                    .front()
                    .map_or(0, |it| since_ms(it.submitted_at)),
                pool: client.pool,
                is_pinned: client.is_pinned,
                moved_ago_ms: client.moved_at.map(since_ms),
            });
        }
        self.group.limits = Some(self.limits);
        [self.slots - self.reserved_slots, self.slots][..].clone_into(&mut self.group.usable_slots);
        self.group.is_cluster_full = self.other_group_needs_capacity || self.group.needs_capacity();
        clients
    }

    fn carry_out(&mut self, decision: &Decision) {
        let servers = &mut self.group.servers;
        match *decision {
            Decision::Launch(replaces, _) => {
                let id = format!("bi-{}-{}", self.now, servers.len());
                servers.push(Server {
                    id,
                    replaces,
                    catalog: Some(0),
                    ..Server::default()
                });
                self.drivers.push(Driver {
                    since: self.now,
                    will_fail: self.starts_fail,
                    ..Driver::default()
                });
            }
            Decision::Drain(server, _) => servers[server].is_draining = true,
            Decision::Undrain(server, _) => {
                servers[server].is_draining = false;
                for other in servers {
                    other.replaces.take_if(|it| *it == server);
                }
            }
            Decision::End(server, _) => self.end(server, false),
            Decision::GiveUp(server) => self.end(server, true),
            Decision::Move { session, to } => {
                let client = &mut self.clients[session];
                client.moved_at = client.server.map(|_| self.now);
                (client.server, client.opens_at) = (Some(to), self.now + RESTORE);
            }
        }
    }
}
