//! Commands that the other parts of a node would propose.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{
    Cancel, CreateSession, Finish, Incarnation, Mode, OpenSession, OrphanStopped, PoolRecord,
    PutPool, PutSettings, SchedulingMode, Settings, StatementError, StatementState, Submit,
};
use uuid::Uuid;

/// Sets ISOLATED mode with this many slots.
#[must_use]
pub fn settings(slots: u32, order: SchedulingMode, version: u64) -> Kind {
    Kind::PutSettings(PutSettings {
        settings: Some(Settings {
            mode: Mode::Isolated.into(),
            slots,
            max_queued: 100_000,
            max_sessions: 1_000,
            queued_bytes: 1 << 40,
            scheduler_mode: order.into(),
            retention_ms: 1 << 40,
            retention_statements: 100_000,
            result_replicas: 1,
            client_sessions: 1_000,
            streaming_queries: 20,
            key_retention_ms: 86_400_000,
            user_share: 1_000,
            running_batches: 4,
            uploaded_bytes: 10 << 30,
            express_slots: Some(0),
            ..Settings::default()
        }),
        expected_version: version,
        chosen: None,
    })
}

/// A pool with FAIR order and no limit of its own.
#[must_use]
pub fn pool(name: &str, weight: u32, min_share: u32) -> PoolRecord {
    PoolRecord {
        name: name.to_owned(),
        weight,
        min_share,
        scheduling_mode: SchedulingMode::Fair.into(),
        ..PoolRecord::default()
    }
}

/// Creates or replaces a pool.
#[must_use]
pub fn put_pool(pool: PoolRecord) -> Kind {
    Kind::PutPool(PutPool {
        pool: Some(pool),
        ..PutPool::default()
    })
}

/// Creates and opens a session: two commands.
#[must_use]
pub fn open_session(session: &str, server: &str) -> [Kind; 2] {
    let spark_session_id = Uuid::new_v4().to_string();
    let create = CreateSession {
        session_id: session.to_owned(),
        user: "anonymous".to_owned(),
        server: server.to_owned(),
        owner_node: 1,
        spark_session_id: spark_session_id.clone(),
        ..CreateSession::default()
    };
    let open = OpenSession {
        session_id: session.to_owned(),
        epoch: 1,
        incarnation: Some(Incarnation {
            spark_session_id,
            server_side_session_id: Uuid::new_v4().to_string(),
            ..Incarnation::default()
        }),
        ..OpenSession::default()
    };
    [Kind::CreateSession(create), Kind::OpenSession(open)]
}

/// Submits a statement.
#[must_use]
pub fn submit(session: &str, user: &str, pool: &str) -> Kind {
    Kind::Submit(Submit {
        session_id: session.to_owned(),
        user: user.to_owned(),
        pool: pool.to_owned(),
        code: "SELECT 1".to_owned(),
        kind: "sql".to_owned(),
        operation_id: Uuid::new_v4().to_string(),
        ..Submit::default()
    })
}

/// Ends a statement: succeeded or failed. `leaves_orphan` = its operation may still run in Spark.
#[must_use]
pub fn finish(job: u64, succeeded: bool, leaves_orphan: bool) -> Kind {
    let error = StatementError {
        error_class: "DIVIDE_BY_ZERO".to_owned(),
        ..StatementError::default()
    };
    let state = if succeeded {
        StatementState::Succeeded
    } else {
        StatementState::Failed
    };
    Kind::Finish(Finish {
        job,
        epoch: 1,
        state: state.into(),
        result: None,
        error: (!succeeded).then_some(error),
        leaves_orphan,
        ..Finish::default()
    })
}

/// Cancels a statement.
#[must_use]
pub fn cancel(job: u64) -> Kind {
    Kind::Cancel(Cancel {
        job,
        reason: String::new(),
    })
}

/// Reports that a statement's orphaned operation has stopped.
#[must_use]
pub fn orphan_stopped(job: u64) -> Kind {
    Kind::OrphanStopped(OrphanStopped { job, epoch: 1 })
}
