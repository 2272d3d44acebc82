//! What the rule knows of a server group, and what it decides.
//!
//! PURE. Times are durations up to now, in milliseconds. Servers, sessions and pools are named by their indexes.

use std::fmt;

const FIRST_PAUSE_MS: u64 = 10_000;
const MAX_PAUSE_MS: u64 = 300_000;

/// A server group at one moment.
#[derive(Debug, Clone, Default)]
pub struct Group {
    /// `None` for fixed servers: sessions move, but no server starts or ends.
    pub limits: Option<Limits>,
    /// For each pool, the slots of a server that are not reserved for other pools.
    pub usable_slots: Vec<u32>,
    pub servers: Vec<Server>,
    /// The sessions that have work, or are on their way to a server.
    pub sessions: Vec<Session>,
    /// Increases with each use of the group, and so reveals statements that began and ended between two decisions.
    pub last_use: u64,
    pub failed_starts: Option<FailedStarts>,
    /// A server that somebody needs finds no capacity in Spark's cluster. It can belong to any group.
    pub is_cluster_full: bool,
}

/// The settings of a group. The first three are numbers of servers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    pub min: u32,
    pub max: u32,
    pub spare: u32,
    pub idle_ms: u64,
}

/// The starts that have failed in a row.
#[derive(Debug, Clone, Copy)]
pub struct FailedStarts {
    pub count: u32,
    /// Time since the last one.
    pub ago_ms: u64,
    /// Whether the last one was given up for lack of capacity.
    pub no_capacity: bool,
}

impl FailedStarts {
    /// How long the next launch must still wait. The pause doubles from 10 s to 5 minutes.
    pub fn pause_left_ms(&self) -> u64 {
        let pause_ms = FIRST_PAUSE_MS << self.count.saturating_sub(1).min(8);
        pause_ms.min(MAX_PAUSE_MS).saturating_sub(self.ago_ms)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    #[default]
    Starting,
    /// It accepts calls, but has not run a statement yet.
    Warming,
    Ready,
    /// It has ended or is lost, but its driver may still run.
    Ending,
}

#[derive(Debug, Clone, Default)]
pub struct Server {
    pub id: String,
    pub stage: Stage,
    /// Time in the stage `Starting`, or since the end of that stage.
    pub age_ms: u64,
    pub is_draining: bool,
    /// An operator has drained the server, so rising load never reactivates it.
    pub is_retired: bool,
    /// Whether it must be replaced.
    pub is_outdated: bool,
    /// The server that it was launched to replace, while that one exists.
    pub replaces: Option<usize>,
    /// The cluster manager has no resources for its driver or its first executor.
    pub lacks_capacity: bool,
    /// The leader cannot reach it, or it runs nothing.
    pub is_down: bool,
    /// Whether a session, a statement or a lock needs it.
    pub is_in_use: bool,
    /// Whether one of its sessions cannot move.
    pub is_pinned: bool,
    /// Slots in use.
    pub taken: u32,
    /// For each pool, the free slots that it may take.
    pub free_slots: Vec<u32>,
    /// Servers with the same number have the same tables. `None` = no other server has its tables.
    pub catalog: Option<u64>,
}

impl Server {
    /// Whether it takes work, now or after its start.
    pub fn is_active(&self) -> bool {
        !self.is_draining && self.stage != Stage::Ending
    }

    /// Whether it will take work, but is not ready yet.
    pub fn is_starting(&self) -> bool {
        self.is_active() && self.stage != Stage::Ready
    }

    /// Whether it takes work now.
    pub fn is_ready(&self) -> bool {
        self.is_active() && self.stage == Stage::Ready && !self.is_down
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Session {
    /// `None` while the session is suspended.
    pub server: Option<usize>,
    /// The server on which its state is being restored, or to which it is about to move.
    pub arrives_at: Option<usize>,
    /// Slots that it holds on its server.
    pub running: u32,
    /// Slots that it holds on servers that it has left.
    pub left_behind: u32,
    /// Statements that wait for nothing but a slot or a server.
    pub waiting: u32,
    /// How long the oldest of them has waited.
    pub waited_ms: u64,
    /// The pool of that statement.
    pub pool: usize,
    /// It would lose something by a move.
    pub is_pinned: bool,
    /// Time since it was last asked to move for load.
    pub moved_ago_ms: Option<u64>,
}

/// How many servers the load needs, and why.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Demand {
    pub servers: u32,
    /// Slots that the sessions can use.
    pub slots: u32,
    pub running: u32,
    pub waiting: u32,
    pub sessions: u32,
}

impl fmt::Display for Demand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            servers,
            slots,
            running,
            waiting,
            sessions,
        } = *self;
        match (servers, running + waiting) {
            (0, 0) => f.write_str("no statement runs, and none waits for a slot"),
            (_, 0) => f.write_str("a client waits for a server"),
            _ => write!(
                f,
                "{} with {running} running and {} can use {}",
                counted(sessions, "session"),
                counted(waiting, "waiting statement"),
                counted(slots, "slot")
            ),
        }
    }
}

pub(crate) fn counted(number: u32, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

impl Group {
    fn usable_by(&self, session: &Session) -> u32 {
        self.usable_slots
            .get(session.pool)
            .map_or(1, |it| *it.max(&1))
    }

    /// The slots that a session can use. It has one server, however many statements it queues.
    fn wanted_by(&self, session: &Session) -> u32 {
        let wanted = match session.server.filter(|_| session.is_pinned) {
            // The session cannot move, so another server would not help it.
            Some(server) if self.servers[server].is_draining => 0,
            Some(_) => session.running,
            None => session.running + session.left_behind + session.waiting,
        };
        wanted.min(self.usable_by(session))
    }

    pub fn demand(&self) -> Demand {
        self.demand_of(self.sessions.iter())
    }

    pub(crate) fn demand_of<'a>(
        &self,
        sessions: impl Iterator<Item = &'a Session> + Clone,
    ) -> Demand {
        let mut demand = Demand::default();
        for session in sessions.clone() {
            demand.servers |= u32::from(session.server.is_none());
            demand.slots += self.wanted_by(session);
            demand.running += session.running + session.left_behind;
            demand.waiting += session.waiting;
            demand.sessions += 1;
        }
        // Pools with a reservation can use more slots of a server than others. For each such limit, the sessions with
        // at most this limit must fit into that many slots per server.
        for usable in self.usable_slots.iter().map(|it| *it.max(&1)) {
            let limited = sessions.clone().filter(|it| self.usable_by(it) <= usable);
            let wanted: u32 = limited.map(|it| self.wanted_by(it)).sum();
            demand.servers = demand.servers.max(wanted.div_ceil(usable));
        }
        demand
    }

    /// Whether the load needs a server of this group for which Spark's cluster has no capacity.
    pub fn needs_capacity(&self) -> bool {
        self.count(|it| it.is_starting() && it.lacks_capacity) > 0
            && self.demand().servers > self.count(Server::is_ready)
    }

    pub(crate) fn count(&self, matches: impl Fn(&Server) -> bool) -> u32 {
        self.servers.iter().filter(|it| matches(it)).count() as u32
    }
}

/// What the leader must propose. Each text is the reason, for operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    /// Launch a server, perhaps to replace this one.
    Launch(Option<usize>, String),
    Drain(usize, String),
    Undrain(usize, String),
    End(usize, String),
    /// End a server that has not become ready. That counts as a failed start.
    GiveUp(usize),
    /// Place a suspended session, or move an open one.
    Move {
        session: usize,
        to: usize,
    },
}
