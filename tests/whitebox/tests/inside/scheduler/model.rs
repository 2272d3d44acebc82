//! An independent model of the slots, computed from the committed commands only.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::command::Kind;
use libra_proto::registry::{StatementState, applied};
use libra_whitebox::sandbox::{Committed, MemoryRegistry};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Queued,
    Running,
    /// Ended, but the operation may still run in Spark.
    LeftBehind,
}

#[derive(Debug, Clone)]
pub(crate) struct Statement {
    pub(crate) status: Status,
    pub(crate) session: String,
    server: String,
    pool: String,
}

#[derive(Debug, Default)]
pub(crate) struct Model {
    pub(crate) slots: u32,
    pub(crate) statements: BTreeMap<u64, Statement>,
    /// Maximum running statements of each pool, on all servers together. 0 = no limit.
    limits: BTreeMap<String, u32>,
    servers: BTreeMap<String, String>,
    pub(crate) submitted: u64,
    pub(crate) granted: u64,
}

impl Model {
    pub(crate) fn follow(&mut self, journal: Vec<Committed>) {
        for committed in journal {
            self.step(committed);
        }
    }

    fn step(&mut self, Committed { kind, applied }: Committed) {
        let result = applied.result.unwrap();
        let changed = matches!(&result, applied::Result::Done(done) if done.changed);
        match (kind, result) {
            (Kind::PutSettings(put), applied::Result::Settings(_)) => {
                self.slots = put.settings.unwrap().slots;
            }
            (Kind::PutPool(put), _) => {
                let pool = put.pool.unwrap();
                self.limits.insert(pool.name, pool.max_running);
            }
            (Kind::CreateSession(create), _) => {
                self.servers.insert(create.session_id, create.server);
            }
            (Kind::Submit(submit), applied::Result::Submitted(submitted)) => {
                let record = submitted.statement.unwrap();
                self.submitted += 1;
                let statement = Statement {
                    status: Status::Queued,
                    server: self.servers[&submit.session_id].clone(),
                    session: submit.session_id,
                    pool: submit.pool,
                };
                self.statements.insert(record.job, statement);
                if record.state() == StatementState::Running {
                    self.start(record.job);
                }
            }
            (Kind::StartStatements(batch), applied::Result::Jobs(started)) => {
                assert!(started.jobs.iter().all(|job| batch.jobs.contains(job)));
                self.granted += started.jobs.len() as u64;
                for job in started.jobs {
                    self.start(job);
                }
            }
            (Kind::Cancel(cancel), applied::Result::Statement(_))
                if self.status(cancel.job) == Some(Status::Queued) =>
            {
                self.statements.remove(&cancel.job);
            }
            (Kind::Finish(finish), _) if changed => {
                assert_eq!(self.status(finish.job), Some(Status::Running));
                if finish.leaves_orphan {
                    self.statements.get_mut(&finish.job).unwrap().status = Status::LeftBehind;
                } else {
                    self.statements.remove(&finish.job);
                }
            }
            (Kind::OrphanStopped(orphan), _) if changed => {
                assert_eq!(self.status(orphan.job), Some(Status::LeftBehind));
                self.statements.remove(&orphan.job);
            }
            (Kind::ResetSession(reset), _) if changed => {
                // Tasks can outlive their Spark session, so their slots stay taken.
                self.statements.retain(|_, it| {
                    it.session != reset.session_id || it.status == Status::LeftBehind
                });
            }
            _ => {}
        }
    }

    /// Starts a statement. Checks that a slot is free and that the pool is within its limit.
    fn start(&mut self, job: u64) {
        let statement = self.statements[&job].clone();
        assert_eq!(
            statement.status,
            Status::Queued,
            "job-{job} was started twice"
        );
        assert!(
            self.taken(&statement.server) < self.slots,
            "job-{job} was started without a free slot"
        );
        assert!(
            self.has_room(&statement),
            "job-{job} is over its pool's limit"
        );
        self.statements.get_mut(&job).unwrap().status = Status::Running;
    }

    fn status(&self, job: u64) -> Option<Status> {
        self.statements.get(&job).map(|statement| statement.status)
    }

    pub(crate) fn all(&self, status: Status) -> Vec<u64> {
        let all = self.statements.iter();
        all.filter(|(_, statement)| statement.status == status)
            .map(|(job, _)| *job)
            .collect()
    }

    fn held(&self) -> impl Iterator<Item = &Statement> {
        let all = self.statements.values();
        all.filter(|statement| statement.status != Status::Queued)
    }

    fn taken(&self, server: &str) -> u32 {
        let held = self.held().filter(|held| held.server == server);
        u32::try_from(held.count()).unwrap()
    }

    fn has_room(&self, statement: &Statement) -> bool {
        let own = self.held().filter(|held| held.pool == statement.pool);
        let limit = self.limits[&statement.pool];
        limit == 0 || u32::try_from(own.count()).unwrap() < limit
    }

    /// Checks that the registry has the same counts.
    pub(crate) fn agrees_with(&self, registry: &MemoryRegistry) {
        let servers: BTreeSet<&String> = self.servers.values().collect();
        for server in servers {
            let demand = registry.view(|registry| registry.demand(server));
            assert_eq!(demand.taken, self.taken(server), "{server}");
            for pool in &demand.pools {
                let held = self.held();
                let own = held.filter(|h| h.server == *server && h.pool == pool.name);
                assert_eq!(pool.running as usize, own.count(), "{server} {}", pool.name);
            }
        }
    }

    /// Whether the room in a pool with a limit may be kept for a server that has no free slot, and runs nothing of the pool.
    fn keeps_room(&self, pool: &str) -> bool {
        let runs_at = |server: &str| self.held().any(|it| it.pool == pool && it.server == server);
        self.limits[pool] != 0
            && self.statements.values().any(|it| {
                it.status == Status::Queued
                    && it.pool == pool
                    && self.taken(&it.server) >= self.slots
                    && !runs_at(&it.server)
            })
    }

    /// Whether every free slot is used: no queued statement could start now.
    pub(crate) fn is_conserving(&self) -> bool {
        !self.statements.values().any(|statement| {
            statement.status == Status::Queued
                && self.taken(&statement.server) < self.slots
                && self.has_room(statement)
                && !self.keeps_room(&statement.pool)
        })
    }
}
