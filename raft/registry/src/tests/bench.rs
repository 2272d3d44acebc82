//! A registry for tests, which checks the invariants after every command.

use libra_proto::events::Event;
use libra_proto::registry::TableWriters;
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, JobId, SessionId};

use super::nodes_bench::register;
use crate::Registry;

pub(super) const SERVER: &str = "sc://spark:15002";

/// A second server.
pub(super) const OTHER: &str = "sc://other:15002";

/// The term of all entries.
pub(super) const TERM: u64 = 1;

#[derive(Default)]
pub(super) struct Bench {
    pub(super) registry: Registry,
    pub(super) changes: Vec<Change>,
    /// Events of the last command.
    pub(super) events: Vec<Event>,
    pub(super) now: u64,
}

impl Bench {
    /// Settings with this mode, and the pools `default` and `narrow` (one statement at a time).
    pub(super) fn new(mode: Mode, slots: u32) -> Self {
        let mut bench = Self {
            now: 1_000,
            ..Self::default()
        };
        bench.registry.records.feature_level = crate::FEATURE_LEVEL;
        bench.done(put_settings(settings(mode, slots), 0));
        bench.done(Kind::SeedPools(SeedPools {
            pools: vec![pool("default", 0), pool("narrow", 1)],
        }));
        bench
    }

    /// ISOLATED mode with the open session `a`.
    pub(super) fn with_open_session(slots: u32) -> Self {
        let mut bench = Self::new(Mode::Isolated, slots);
        bench.open("a", "spark-a");
        bench
    }

    pub(super) fn open(&mut self, session: &str, spark: &str) {
        self.done(create(session, spark));
        let epoch = self.session(session).epoch;
        self.done(open(session, epoch, spark));
    }

    /// Registers nodes, each with boot id `boot-<id>` and store `store-<id>`.
    pub(super) fn register(&mut self, nodes: &[u64]) {
        for node in nodes {
            self.done(register(*node, &format!("boot-{node}")));
        }
    }

    pub(super) fn command(&self, kind: Kind) -> Command {
        Command {
            proposed_at_ms: self.now,
            proposer_node: 1,
            kind: Some(kind),
            ..Command::default()
        }
    }

    pub(super) fn apply(&mut self, kind: Kind) -> applied::Result {
        let command = self.command(kind);
        self.apply_command(&command)
    }

    pub(super) fn apply_command(&mut self, command: &Command) -> applied::Result {
        let before = self.registry.records.clone();
        self.changes.clear();
        self.events.clear();
        let index = self.registry.applied_index() + 1;
        let (changes, events) = (&mut self.changes, &mut self.events);
        let applied = self
            .registry
            .apply_with_events(index, TERM, command, changes, events);
        self.registry.check_invariants().unwrap();
        let result = applied.result.unwrap();
        if matches!(result, applied::Result::Rejected(_)) {
            assert_eq!(self.changes, []);
            assert_eq!(self.events, []);
            assert_eq!(self.registry.records.sessions, before.sessions);
            assert_eq!(self.registry.records.statements, before.statements);
            assert_eq!(self.registry.records.nodes, before.nodes);
            assert_eq!(self.registry.records.requests, before.requests);
        }
        result
    }

    /// Applies a command that must be accepted.
    pub(super) fn done(&mut self, kind: Kind) -> applied::Result {
        let result = self.apply(kind);
        assert!(
            !matches!(result, applied::Result::Rejected(_)),
            "{result:?}"
        );
        result
    }

    /// Applies a command that must be refused.
    pub(super) fn refused(&mut self, kind: Kind) -> Rejection {
        self.refused_command(&self.command(kind))
    }

    pub(super) fn refused_command(&mut self, command: &Command) -> Rejection {
        match self.apply_command(command) {
            applied::Result::Rejected(rejection) => rejection,
            other => panic!("not refused: {other:?}"),
        }
    }

    pub(super) fn code(&mut self, kind: Kind) -> RejectionCode {
        self.refused(kind).code()
    }

    #[track_caller]
    pub(super) fn rejects(&mut self, kind: Kind, code: RejectionCode) {
        assert_eq!(self.code(kind), code);
    }

    #[track_caller]
    pub(super) fn rejects_at_limit(&mut self, kind: Kind, code: RejectionCode, limit: u64) {
        let refusal = self.refused(kind);
        assert_eq!((refusal.code(), refusal.limit), (code, limit));
    }

    pub(super) fn change_settings(&mut self, change: impl FnOnce(&mut Settings)) {
        let mut settings = *self.registry.settings().unwrap();
        change(&mut settings);
        self.done(put_settings(settings, settings.version));
    }

    /// Applies a command and returns whether it changed anything.
    pub(super) fn changed(&mut self, kind: Kind) -> bool {
        match self.done(kind) {
            applied::Result::Done(done) => done.changed,
            other => panic!("no plain answer: {other:?}"),
        }
    }

    pub(super) fn submitted(&mut self, kind: Kind) -> Submitted {
        match self.done(kind) {
            applied::Result::Submitted(submitted) => submitted,
            other => panic!("not submitted: {other:?}"),
        }
    }

    pub(super) fn jobs(&mut self, kind: Kind) -> Vec<u64> {
        match self.done(kind) {
            applied::Result::Jobs(list) => list.jobs,
            other => panic!("no list of jobs: {other:?}"),
        }
    }

    /// Submits a statement to session `a` and pool `default`.
    pub(super) fn run(&mut self, operation: &str) -> StatementRecord {
        self.submitted(submit("a", operation)).statement.unwrap()
    }

    /// Does [`Self::run`] for the operations `op-1` to `op-<count>`.
    pub(super) fn run_many(&mut self, count: u32) {
        for n in 1..=count {
            self.run(&format!("op-{n}"));
        }
    }

    pub(super) fn accept(&mut self, submit: Submit) -> StatementRecord {
        self.submitted(Kind::Submit(submit)).statement.unwrap()
    }

    /// A statement with a new operation id.
    pub(super) fn next_submit(&self, session: &str, pool: &str) -> Submit {
        submit_to(
            session,
            pool,
            &format!("op-{}", self.registry.applied_index()),
        )
    }

    pub(super) fn records(&self) -> Vec<SnapshotRecord> {
        self.registry.snapshot().collect()
    }

    pub(super) fn session(&self, id: &str) -> &SessionRecord {
        self.registry.session(&sid(id)).unwrap()
    }

    pub(super) fn statement(&self, job: u64) -> &StatementRecord {
        self.registry.statement(JobId(job)).unwrap()
    }

    pub(super) fn state(&self, job: u64) -> StatementState {
        self.statement(job).state()
    }

    /// Number of statements of the pool that could start if slots were free.
    pub(super) fn eligible(&self, pool: &str) -> u32 {
        let demand = self.registry.demand(SERVER);
        let found = demand.pools.iter().find(|found| found.name == pool);
        found.map_or(0, |found| found.eligible)
    }

    pub(super) fn error_class(&self, job: u64) -> &str {
        &self.statement(job).error.as_ref().unwrap().error_class
    }

    pub(super) fn error_message(&self, job: u64) -> &str {
        &self.statement(job).error.as_ref().unwrap().message
    }
}

pub(super) fn sid(id: &str) -> SessionId {
    id.parse().unwrap()
}

pub(super) fn settings(mode: Mode, slots: u32) -> Settings {
    Settings {
        version: 0,
        mode: mode.into(),
        slots,
        max_queued: 10,
        max_sessions: 3,
        queued_bytes: 1_000,
        scheduler_mode: SchedulingMode::Fair.into(),
        retention_ms: 10_000,
        retention_statements: 20,
        active_per_session: 0,
        active_per_user: 0,
        result_replicas: 1,
        client_sessions: 1_000,
        streaming_queries: 20,
        key_retention_ms: 86_400_000,
        user_share: 1_000,
        authorization: AuthorizationMode::Off.into(),
        running_batches: 4,
        uploaded_bytes: 10 << 30,
        result_cache: false,
        table_writers: TableWriters::Any.into(),
        express_slots: Some(0),
    }
}

pub(super) fn put_settings(settings: Settings, expected_version: u64) -> Kind {
    Kind::PutSettings(PutSettings {
        settings: Some(settings),
        expected_version,
        chosen: None,
    })
}

pub(super) fn pool(name: &str, max_running: u32) -> PoolRecord {
    PoolRecord {
        name: name.to_owned(),
        weight: 2,
        min_share: 1,
        scheduling_mode: SchedulingMode::Fair.into(),
        max_running,
        ..PoolRecord::default()
    }
}

pub(super) fn put_pool(pool: PoolRecord) -> Kind {
    Kind::PutPool(PutPool {
        pool: Some(pool),
        ..PutPool::default()
    })
}

pub(super) fn delete_pool(name: &str) -> Kind {
    Kind::DeletePool(DeletePool {
        name: name.to_owned(),
    })
}

pub(super) fn create_session(session: &str, spark: &str) -> CreateSession {
    CreateSession {
        session_id: session.to_owned(),
        user: "alice".to_owned(),
        server: SERVER.to_owned(),
        owner_node: 1,
        spark_session_id: spark.to_owned(),
        idle_timeout_ms: 5_000,
        ..CreateSession::default()
    }
}

pub(super) fn create(session: &str, spark: &str) -> Kind {
    Kind::CreateSession(create_session(session, spark))
}

pub(super) fn create_on(server: &str, session: &str, spark: &str) -> Kind {
    Kind::CreateSession(CreateSession {
        server: server.to_owned(),
        ..create_session(session, spark)
    })
}

/// A session with a new server of its own.
pub(super) fn exclusive_session(session: &str, server_id: &str) -> CreateSession {
    CreateSession {
        server: format!("session/{session}"),
        new_server: Some(NewServer {
            id: server_id.to_owned(),
            ..NewServer::default()
        }),
        ..create_session(session, &format!("spark-of-{server_id}"))
    }
}

pub(super) fn reopen(session: &str, spark: &str) -> Kind {
    Kind::CreateSession(CreateSession {
        reopen: true,
        ..create_session(session, spark)
    })
}

pub(super) fn incarnation(spark: &str) -> Incarnation {
    Incarnation {
        spark_session_id: spark.to_owned(),
        server_side_session_id: format!("server-{spark}"),
        ..Incarnation::default()
    }
}

pub(super) fn open_session(session: &str, epoch: u64, spark: &str) -> OpenSession {
    OpenSession {
        session_id: session.to_owned(),
        epoch,
        incarnation: Some(incarnation(spark)),
        ..OpenSession::default()
    }
}

pub(super) fn open(session: &str, epoch: u64, spark: &str) -> Kind {
    Kind::OpenSession(open_session(session, epoch, spark))
}

pub(super) fn reset(session: &str, epoch: u64, old: &str, new: &str) -> Kind {
    Kind::ResetSession(ResetSession {
        session_id: session.to_owned(),
        epoch,
        old_spark_session_id: old.to_owned(),
        new_spark_session_id: new.to_owned(),
        reason: "SESSION_CHANGED".to_owned(),
        ..ResetSession::default()
    })
}

pub(super) fn fail(session: &str, epoch: u64, class: &str) -> Kind {
    Kind::FailSession(FailSession {
        session_id: session.to_owned(),
        epoch,
        error: Some(error(class)),
        ..FailSession::default()
    })
}

pub(super) fn close(session: &str) -> Kind {
    close_if_idle(session, 0)
}

pub(super) fn close_if_idle(session: &str, since_ms: u64) -> Kind {
    Kind::CloseSession(CloseSession {
        session_id: session.to_owned(),
        reason: "asked".to_owned(),
        if_idle_since_ms: since_ms,
        ..CloseSession::default()
    })
}

pub(super) fn closed(session: &str, epoch: u64) -> Kind {
    Kind::SessionClosed(SessionClosed {
        session_id: session.to_owned(),
        epoch,
    })
}

pub(super) fn submit_to(session: &str, pool: &str, operation: &str) -> Submit {
    Submit {
        session_id: session.to_owned(),
        user: "alice".to_owned(),
        pool: pool.to_owned(),
        code: "SELECT 1".to_owned(),
        kind: "sql".to_owned(),
        operation_id: operation.to_owned(),
        ..Submit::default()
    }
}

pub(super) fn submit(session: &str, operation: &str) -> Kind {
    Kind::Submit(submit_to(session, "default", operation))
}

/// The nodes do not reach the server.
pub(super) fn cut_off(nodes: &[u64], server: &str) -> Vec<Unreachable> {
    let pair = |node: &u64| Unreachable {
        node_id: *node,
        server: server.to_owned(),
    };
    nodes.iter().map(pair).collect()
}

pub(super) fn error(class: &str) -> StatementError {
    StatementError {
        error_class: class.to_owned(),
        message: "said Spark".to_owned(),
        ..StatementError::default()
    }
}

pub(super) fn finish(job: u64, epoch: u64, state: StatementState) -> Finish {
    let error = (state == StatementState::Failed).then(|| error("TABLE_NOT_FOUND"));
    let result = (state == StatementState::Succeeded).then(|| ResultManifest {
        rows: 3,
        epoch,
        ..ResultManifest::default()
    });
    Finish {
        job,
        epoch,
        state: state.into(),
        result,
        error,
        ..Finish::default()
    }
}

pub(super) fn ends(job: u64, state: StatementState) -> Kind {
    Kind::Finish(finish(job, 1, state))
}

/// Ends the statement and keeps its slot.
pub(super) fn ends_unknown(job: u64) -> Kind {
    Kind::Finish(Finish {
        leaves_orphan: true,
        ..finish(job, 1, StatementState::Failed)
    })
}

pub(super) fn fails(job: u64, written: Written) -> Kind {
    Kind::Finish(Finish {
        written: written.into(),
        ..finish(job, 1, StatementState::Failed)
    })
}

pub(super) fn start(jobs: &[u64]) -> Kind {
    Kind::StartStatements(StartStatements {
        jobs: jobs.to_vec(),
        express_jobs: Vec::new(),
    })
}

pub(super) fn cancel(job: u64) -> Kind {
    Kind::Cancel(Cancel {
        job,
        reason: String::new(),
    })
}

pub(super) fn time_out(jobs: &[u64]) -> Kind {
    Kind::TimeOut(TimeOut {
        jobs: jobs.to_vec(),
        ..TimeOut::default()
    })
}

pub(super) fn orphan_stopped(job: u64, epoch: u64) -> Kind {
    Kind::OrphanStopped(OrphanStopped { job, epoch })
}

pub(super) fn retire(jobs: &[u64]) -> Kind {
    Kind::Retire(Retire {
        jobs: jobs.to_vec(),
        ..Retire::default()
    })
}

pub(super) fn remove_server(id: &str, force: bool) -> Kind {
    Kind::RemoveServer(RemoveServer {
        id: id.to_owned(),
        force,
    })
}
