//! Records the operations of Spark Connect clients in the registry. Libra does not run these operations
//! itself: `libra_connect` forwards them to Spark.

use std::sync::Arc;

use libra_actors::probes::Prober;
use libra_proto::registry::{
    Attend, CancelStatements, Finish, Forwarded, NoteSessionState, ScanLimit, SessionChange,
    SessionRecord, SessionStateChange, StatementError, StatementRecord, StatementSource,
    StatementState, StreamingQuery, Submit, UpdateOperation, Written, applied, command,
};
use libra_proto::sql::classify;
use libra_proto::sql::session_change;
use libra_proto::types::{JobId, SessionId};
use libra_raft::registry::Registry;
use tokio::time::Instant;

use crate::statements::dbt::label_dbt_statement;
use crate::statements::tags::check_tags;
use crate::{Caller, OperationService, ServiceError};

/// An operation of a Spark Connect client, which Libra forwards to Spark.
#[derive(Debug, Clone)]
pub struct ClientOperation {
    pub session: SessionId,
    pub operation_id: String,
    pub pool: String,
    /// The SQL text, or a short description of the operation.
    pub code: String,
    pub description: Option<String>,
    /// What the client's request says. The service adds this node.
    pub forwarded: Forwarded,
    /// Tags of the statement, for lists and for its usage.
    pub statement_tags: Vec<String>,

    /// Error from Spark's analysis of the operation. An operation with such an error takes no slot.
    pub failed: Option<StatementError>,
}

/// The operations of a session that a client wants to stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InterruptTarget {
    All,
    Tag(String),
    Operation(String),
}

impl InterruptTarget {
    fn includes(&self, record: &StatementRecord) -> bool {
        let forwarded = record.forwarded.as_ref();
        forwarded.is_some_and(|forwarded| match self {
            Self::All => true,
            Self::Tag(tag) => forwarded.tags.contains(tag),
            Self::Operation(id) => record.operation_id == *id,
        })
    }
}

/// How an operation takes part in the order of its session. Each call of a client returns only when it is done, so
/// operations overlap only if they come from several threads. Such threads create views of their own all the time, and
/// must not wait for each other. Only what affects all their statements is ordered.
fn ordered_change(code: &str) -> SessionChange {
    match session_change(code) {
        change @ (SessionChange::Schema | SessionChange::Settings) => change,
        SessionChange::Unspecified | SessionChange::Objects | SessionChange::IfTemporary => {
            SessionChange::Unspecified
        }
    }
}

impl OperationService {
    /// Returns the statement of a client's operation from this node's copy of the registry, without asking the leader.
    pub fn client_operation(
        &self,
        session: &SessionId,
        operation_id: &str,
    ) -> Option<Arc<StatementRecord>> {
        self.core
            .view(|registry| registry.forwarded(session, operation_id).cloned())
    }

    /// Checks the id that a client has chosen. Usage, profiles, locks and Spark's jobs are found by that id alone.
    ///
    /// # Errors
    /// When a statement of another user has the id.
    pub fn check_operation_id(&self, caller: &Caller, id: &str) -> Result<(), ServiceError> {
        let user = caller.user.as_str();
        if self.core.view(|it| it.is_operation_of_others(id, user)) {
            let allowed = "a UUID that no other user has used";
            return Err(ServiceError::invalid("operation_id", id, allowed));
        }
        Ok(())
    }

    /// Whether a client's new query may be sent to Spark before its statement is committed. Each node may use only its
    /// share of the free slots for such queries, so that all nodes together do not use more slots than are free.
    /// `ahead` is the number of this node's other queries that were sent to Spark, but are not committed yet.
    pub fn may_send_before_commit(
        &self,
        caller: &Caller,
        query: &ClientOperation,
        ahead: usize,
    ) -> bool {
        let may_run = caller
            .may_run()
            .and(self.pools.check_pool(caller, &query.pool));
        if may_run.and(self.core.check_accepts_work()).is_err()
            || self.privileges.checks_privileges(caller)
            || self.core.options.token_source.is_some()
        {
            return false;
        }
        let now_ms = self.core.now_ms();
        let limiting_pool = self.pools.limiting_pool(caller, &query.pool);
        self.core.view(|registry| {
            // The session must not be about to move, because a move would cancel a query that is not in the registry
            // yet.
            let stays = |it: &&SessionRecord| {
                let is_drained = registry
                    .server(&it.server)
                    .is_some_and(|it| registry.is_being_emptied(it));
                !is_drained && it.pending_move(now_ms).is_none()
            };
            let session = registry.session(&query.session).filter(stays);
            let spare = session.map_or(0, |it| registry.spare_slots(&it.server, &query.pool));
            let nodes = registry.nodes().count().max(1);
            let is_new = registry
                .forwarded(&query.session, &query.operation_id)
                .is_none();
            is_new
                && !registry.has_pending_change(&query.session, caller.user.as_str())
                && registry
                    .exceeded_budget([&query.pool, &limiting_pool], now_ms)
                    .is_none()
                && (ahead + 1).saturating_mul(nodes) <= spare as usize
        })
    }

    /// Accepts a client's operation as a statement, or finds the statement with the same operation id.
    ///
    /// # Errors
    /// When the operation is refused, or there is no leader.
    pub async fn begin_operation(
        &self,
        caller: &Caller,
        operation: ClientOperation,
    ) -> Result<Arc<StatementRecord>, ServiceError> {
        caller.may_run()?;
        self.core.check_accepts_work()?;
        self.pools.check_pool(caller, &operation.pool)?;
        let server = self
            .core
            .view(|it| Some(it.session(&operation.session)?.server.clone()));
        self.core
            .refuse_service_identity(&server.unwrap_or_default())?;
        ServiceError::check_fields(check_tags(&operation.statement_tags).err())?;
        let process = &self.core.options.process.identity;
        let mut submit = Submit {
            session_id: operation.session.to_string(),
            user: caller.user.to_string(),
            limiting_pool: self.pools.limiting_pool(caller, &operation.pool),
            pool: operation.pool,
            effects: Some(classify(&operation.code).into()),
            session_change: ordered_change(&operation.code).into(),
            code: operation.code,
            description: operation.description,
            tags: operation.statement_tags,
            kind: "sql".to_owned(),
            operation_id: operation.operation_id,
            source: StatementSource::Connect.into(),
            credential: caller.credential(),
            access: Some(Box::new(self.pools.access_in_own_session(caller))),
            sender: caller.identity().map(|it| Box::new(it.to_use())),
            failed: operation.failed.map(Box::new),
            forwarded: Some(Box::new(Forwarded {
                node_id: self.core.options.node_id.0,
                boot_id: process.boot_id(),
                ..operation.forwarded
            })),
            ..Submit::default()
        };
        label_dbt_statement(&mut submit);
        let applied = self
            .core
            .propose(caller, command::Kind::Submit(submit))
            .await?;
        let applied::Result::Submitted(submitted) = applied else {
            return Err(ServiceError::internal("the registry returned no statement"));
        };
        let statement = submitted.statement.unwrap_or_default();
        if submitted.replayed && !statement.state().has_ended() {
            self.record_client(JobId(statement.job), false).await;
        }
        Ok(Arc::new(statement))
    }

    /// Returns a new prober, for the operations that wait for a slot.
    pub fn new_prober(&self) -> Prober {
        Prober::new(Arc::new(self.core.registry.clone()))
    }

    /// Waits until an operation has left the queue, and returns its statement.
    ///
    /// # Errors
    /// When the registry has stopped.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn until_started(&self, job: JobId) -> Result<Arc<StatementRecord>, ServiceError> {
        let mut waiter = self.core.waiters.waiter(job, None);
        loop {
            let found = self.core.view(|registry| registry.statement(job).cloned());
            let found = found.ok_or_else(|| ServiceError::unknown_statement(job, None))?;
            if found.state() != StatementState::Queued && !found.waits_again {
                return Ok(found);
            }
            waiter.changed().await?;
        }
    }

    /// Whether the operation's client is connected to this node, according to the registry.
    pub fn has_client_here(&self, record: &StatementRecord) -> bool {
        let boot_id = self.core.options.process.identity.boot_id();
        let forwarded = record.forwarded.as_ref();
        forwarded.is_some_and(|it| it.boot_id == boot_id && it.left_at_ms == 0)
    }

    /// Whether the statement is queued or running, according to this node's copy of the registry.
    pub fn is_active(&self, job: JobId) -> bool {
        self.core.view(|registry| {
            let statement = registry.statement(job);
            statement.is_some_and(|it| !it.state().has_ended())
        })
    }

    /// Whether the operation still runs but its client has disconnected, according to the registry. If the client is
    /// in fact connected to this node, the node must correct the registry.
    pub fn is_abandoned(&self, job: JobId) -> bool {
        let found = self.core.view(|registry| registry.statement(job).cloned());
        found.is_some_and(|record| {
            let forwarded = record.forwarded.as_ref();
            let has_left = forwarded.is_some_and(|forwarded| forwarded.left_at_ms != 0);
            has_left && !record.state().has_ended()
        })
    }

    /// Records in the registry that the operation's client is connected to this node, or that the client has left.
    pub async fn record_client(&self, job: JobId, has_left: bool) {
        let connection = Attend {
            job: job.0,
            node_id: self.core.options.node_id.0,
            boot_id: self.core.options.process.identity.boot_id(),
            has_left,
        };
        self.core.commit(command::Kind::Attend(connection)).await;
    }

    /// The operations that have not ended and whose clients are connected to this node, according to the registry.
    pub fn operations_here(&self) -> Vec<JobId> {
        let boot_id = self.core.options.process.identity.boot_id();
        self.core.view(|registry| {
            let here = registry.connected_operations(&boot_id);
            here.map(|record| JobId(record.job)).collect()
        })
    }

    /// The limits that the plug-in checks when it plans an operation of the caller in this pool. A query can reach Spark
    /// before it has a record.
    pub fn scan_limits(&self, caller: &Caller, pool: &str) -> Vec<ScanLimit> {
        let limiting_pool = self.pools.limiting_pool(caller, pool);
        self.core.view(|it| it.scan_limits([pool, &limiting_pool]))
    }

    /// The record of an operation that Spark has stopped. It says why, which Spark does not know.
    pub async fn stopped(&self, job: JobId) -> Option<Arc<StatementRecord>> {
        // The node that has stopped the operation may have applied more of the log than this node. Without a leader,
        // this node uses what it has applied.
        let _ = self
            .core
            .read_index(&self.core.caller(Instant::now()))
            .await;
        self.core.view(|registry| registry.statement(job).cloned())
    }

    /// Records the streaming query that an operation has started.
    pub async fn record_streaming_query(&self, job: JobId, query: StreamingQuery) {
        let update = UpdateOperation {
            job: job.0,
            is_finished: false,
            streaming_query: Some(query),
        };
        self.core
            .commit(command::Kind::UpdateOperation(update))
            .await;
    }

    /// Records what a call has changed in a client's session. `change` comes from Libra's plug-in in Spark.
    pub async fn record_session_state(&self, id: &SessionId, change: SessionStateChange) {
        let proposal = NoteSessionState {
            session_id: id.to_string(),
            change: Some(change),
        };
        self.core
            .commit(command::Kind::NoteSessionState(proposal))
            .await;
    }

    /// Commits how an operation has ended. Has no effect if the registry already knows the end. `failure`: its error, and
    /// what it has written. `keeps_slot`: whether Spark may still run tasks of the operation. `session_state`: what the
    /// operation has changed in its session. `spark_session_id` names the attempt; empty = the current one.
    pub async fn end_operation(
        &self,
        (job, spark_session_id): (JobId, &str),
        state: StatementState,
        failure: Option<(Written, StatementError)>,
        keeps_slot: bool,
        session_state: Option<SessionStateChange>,
    ) {
        let (written, error) = failure.unzip();
        let epoch_of = |registry: &Registry| {
            let id = registry.statement(job)?.session_id.parse().ok()?;
            registry.session(&id).map(|session| session.epoch)
        };
        let finish = |epoch| {
            command::Kind::Finish(Finish {
                job: job.0,
                epoch,
                state: state.into(),
                error: error.clone(),
                written: written.unwrap_or_default().into(),
                leaves_orphan: keeps_slot,
                spark_session_id: spark_session_id.to_owned(),
                session_state: session_state.clone(),
                ..Finish::default()
            })
        };
        let mut epoch = self.core.view(epoch_of).unwrap_or_default();
        // The registry refuses the command if the session has moved since the epoch was read. Then the loop tries
        // again with the newer epoch.
        while let Some(newer) = self.core.commit(finish(epoch)).await {
            epoch = newer;
        }
    }

    /// Cancels the client's operations that `target` selects: queued ones at once, running ones as soon as Spark has
    /// stopped them. Returns the operation ids.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn interrupt_operations(
        &self,
        caller: &Caller,
        session: &SessionId,
        target: &InterruptTarget,
    ) -> Result<Vec<String>, ServiceError> {
        let chosen: Vec<_> = self.core.view(|registry| {
            let active = registry.active_of(session);
            let chosen = active.filter(|it| target.includes(it) && caller.may_continue(Some(it)));
            chosen.cloned().collect()
        });
        if chosen.is_empty() {
            return Ok(Vec::new());
        }
        let jobs = chosen.iter().map(|record| record.job).collect();
        let cancel = command::Kind::CancelStatements(CancelStatements {
            jobs,
            reason: String::new(),
        });
        self.core.propose(caller, cancel).await?;
        let chosen = chosen.iter();
        Ok(chosen.map(|record| record.operation_id.clone()).collect())
    }
}
