//! Records the sessions and operations of Spark Connect clients in the registry. Libra does not run these operations
//! itself: `libra_connect` forwards them to Spark.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{
    Attend, CancelStatements, ClientConnection, ClientSession, ClonedSession, CreateSession,
    Finish, Forwarded, Incarnation, LivySession, Mode, NoteSessionState, RejectionCode,
    ResetSession, SessionRecord, SessionState, SessionStateChange, SessionStateRecord,
    StatementError, StatementRecord, StatementSource, StatementState, StreamingQuery, Submit,
    ThriftSession, TouchSession, UpdateOperation, Written, applied, command,
};
use libra_proto::types::{JobId, SessionId, UserName};
use libra_raft::registry::Registry;
use tokio::time::{Instant, sleep, timeout_at};
use uuid::Uuid;

use crate::sessions::conf::check_client_conf;
use crate::sessions::names::session_id_of;
use crate::spark::placement::is_launch_key;
use crate::statements::canonical::body_hash;
use crate::statements::dbt::label_dbt_statement;
use crate::statements::tags::check_tags;
use crate::{Caller, ErrorCode, NewSession, Service, ServiceError};

/// Minimum idle timeout of a client's session on a shared Spark server, where a session costs little. One hour is also
/// Spark's own default.
const MIN_SHARED_IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The first call of a client waits at most this long until the client's session is open. Then the client has to
/// retry, because proxies interrupt longer calls.
const OPEN_TIMEOUT: Duration = Duration::from_secs(50);
/// A client that closes its session waits at most this long until Spark has stopped what ran in the session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause before a command is proposed again because the registry did not answer.
const RETRY_EVERY: Duration = Duration::from_millis(200);
/// Maximum number of times that a client's calls renew its session's idle timeout within one timeout period. Each
/// renewal costs a commit in the Raft log.
const RENEWALS_PER_TIMEOUT: u64 = 12;

/// Parameters of a session that belongs to one client.
#[derive(Debug, Clone, Default)]
pub struct NewClientSession {
    /// UUID of the session, chosen by the client.
    pub spark_session_id: String,
    /// The session whose Spark application the new session uses.
    pub host: Option<SessionId>,
    /// The session to copy. The copy lives on the same Spark server.
    pub clone_of: Option<SessionId>,
    /// The pool that the client names; empty = none.
    pub pool: String,
    /// Settings of the Spark session. If the session gets a Spark application of its own, they are also settings of the
    /// application.
    pub conf: BTreeMap<String, String>,
    /// Set only if the client has no id, so that only its connection identifies the client. True = the client has
    /// certainly just started. False = the client may have lost an earlier connection.
    pub is_first_connection: Option<bool>,
    /// Set for a client of Livy's API.
    pub livy: Option<LivySession>,
    /// Set for a Thrift client.
    pub thrift: Option<ThriftSession>,
    /// The client's call goes straight to Spark. Other clients only submit statements, which can queue for a server.
    pub needs_server: bool,
}

/// An operation of a Spark Connect client, which Libra forwards to Spark.
#[derive(Debug, Clone)]
pub struct ClientOperation {
    pub session: SessionId,
    pub operation_id: String,
    pub pool: String,
    /// The SQL text, or a short description of the operation.
    pub code: String,
    pub description: Option<String>,
    pub reattachable: bool,
    /// Tags by which the client can interrupt the operation.
    pub tags: Vec<String>,
    /// Tags of the statement, for lists and for its usage.
    pub statement_tags: Vec<String>,
    /// True if the operation is known to change nothing. False = not known.
    pub only_reads: bool,
    /// Whether the operation cannot change the state of its session.
    pub leaves_session_unchanged: bool,
    /// True if the operation starts a streaming query, which continues after the operation and its client have ended.
    pub starts_stream: bool,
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

/// Returns the registry's id for a client's session; `None` if `spark_session_id` is not a UUID. The id contains the
/// user's name, because two users may choose the same UUID.
pub fn client_session_id(user: &UserName, spark_session_id: &str) -> Option<SessionId> {
    let uuid = Uuid::parse_str(spark_session_id).ok()?;
    session_id_of(user, &uuid.to_string())
}

/// Takes the settings for the launch out of `conf`, and returns them with the name of the session that owns the
/// application. Clients open many short sessions, so those of one user share an application if these settings are equal.
fn host_of_thrift_session(
    group: &str,
    conf: &mut BTreeMap<String, String>,
) -> Result<(SessionId, BTreeMap<String, String>), ServiceError> {
    let for_launch: BTreeMap<_, _> = conf.extract_if(.., |key, _| is_launch_key(key)).collect();
    let hash = body_hash(&serde_json::json!([group, for_launch]));
    let name = format!(
        "thrift-{:08x}",
        hash.first_chunk().map_or(0, |it| u32::from_be_bytes(*it))
    );
    Ok((name.parse().map_err(ServiceError::internal)?, for_launch))
}

impl Service {
    /// Returns the session's record from this node's copy of the registry, without asking the leader.
    pub fn client_session(&self, id: &SessionId) -> Option<SessionRecord> {
        self.view(|registry| registry.session(id).cloned())
    }

    /// Whether the session lives without a server, according to this node's copy of the registry.
    pub fn is_parked(&self, id: &SessionId) -> bool {
        self.view(|registry| registry.session(id).is_some_and(SessionRecord::is_parked))
    }

    /// Whether the session is open, and its Spark session is still `lives_in`.
    pub fn is_client_session(&self, id: &SessionId, lives_in: &Incarnation) -> bool {
        self.view(|registry| {
            let session = registry.session(id);
            let open = session.filter(|session| session.state() == SessionState::Open);
            let incarnation = open.and_then(|session| session.incarnation.as_ref());
            incarnation
                .is_some_and(|it| it.server_side_session_id == lives_in.server_side_session_id)
        })
    }

    /// Creates the session of a client if it does not exist yet, and waits until it is open. A parked session asks for a
    /// server, and is returned at once unless the call needs one.
    ///
    /// # Errors
    /// When the session is refused or fails, or there is no leader. [`ErrorCode::SessionStarting`] if the session is
    /// not open after 50 s.
    pub async fn open_client_session(
        &self,
        caller: &Caller,
        id: &SessionId,
        new: NewClientSession,
    ) -> Result<SessionRecord, ServiceError> {
        caller.may_run()?;
        self.refuse_while_draining()?;
        let until = Instant::now() + OPEN_TIMEOUT;
        let mut waiter = self.inner.waiters.session_waiter(id);
        let needs_server = new.needs_server;
        let mut create = self.client_session_command(caller, id, new).await?;
        while let Err(error) = self
            .propose(caller, command::Kind::CreateSession(create.clone()))
            .await
        {
            // The server may have been drained after it was chosen.
            if error.code != ErrorCode::EndpointNotFound || !self.place(&mut create)? {
                return Err(error);
            }
        }
        loop {
            let found = self.client_session(id);
            let found = found.ok_or_else(|| ServiceError::unknown_session(id))?;
            match found.state() {
                SessionState::Open => return Ok(found),
                SessionState::Failed => return Err(session_failed(&found)),
                SessionState::Closing | SessionState::Closed => {
                    let message = format!("session `{id}` was closed");
                    return Err(ServiceError::new(ErrorCode::SessionClosed, message));
                }
                SessionState::Starting if found.is_parked() && !needs_server => return Ok(found),
                SessionState::Unspecified | SessionState::Starting => {}
            }
            if !matches!(timeout_at(until, waiter.changed()).await, Ok(Ok(()))) {
                self.refuse_if_starts_fail(found.group())?;
                let message = format!("session `{id}` is starting");
                return Err(ServiceError::new(ErrorCode::SessionStarting, message));
            }
        }
    }

    /// The command that creates the session of a client.
    pub(crate) async fn client_session_command(
        &self,
        caller: &Caller,
        id: &SessionId,
        new: NewClientSession,
    ) -> Result<CreateSession, ServiceError> {
        let is_shared = self.mode(caller).await? != Mode::Isolated;
        let idle = self.client_idle_timeout(is_shared);
        let config = self.config();
        // A call that only wakes its session need not name a pool.
        let live = self.client_session(id).filter(|it| it.state().is_live());
        let group = live.map_or_else(
            || self.group_for(caller, &new.pool),
            |it| it.group().to_owned(),
        );
        let is_exclusive = self.is_exclusive(&group);
        let errors = check_client_conf(&new.conf, is_exclusive.then_some(&config.spark));
        if !errors.is_empty() {
            return Err(ServiceError::invalid_fields(errors));
        }
        self.check_locked_settings(caller, new.conf.keys())?;
        let user = &caller.user;
        let mut create = self.create_command(id.to_string(), user, &group, new.conf, idle)?;
        let host = if new.thrift.is_some() && is_exclusive {
            Some(host_of_thrift_session(&group, &mut create.conf)?)
        } else {
            new.host
                .filter(|_| !is_shared)
                .map(|host| (host, BTreeMap::new()))
        };
        if let Some((host, conf)) = host {
            let host = self.host_session(caller, &host, &group, conf).await?;
            (create.endpoint, create.server_group) = (host.endpoint, host.server_group);
            create.application = None;
        }
        let parent = new.clone_of.and_then(|id| self.client_session(&id));
        if let Some(parent) = &parent {
            create.endpoint.clone_from(&parent.endpoint);
            create.server_group.clone_from(&parent.server_group);
            create.application = None;
        }
        self.refuse_if_dead(&create.endpoint)?;
        let parent_id = parent.as_ref().map(|parent| parent.session_id.clone());
        let clone_of = parent.and_then(|parent| parent.incarnation);
        create.spark_session_id = new.spark_session_id;
        // Spark's Python workers insert the user id into a URL without escaping it. So this id has only characters
        // that need no escaping.
        let own_id = || format!("client.{user}");
        create.client = Some(Box::new(ClientSession {
            // Spark copies a session only within one Spark user, so the copy gets the user id of the original.
            spark_user_id: clone_of
                .as_ref()
                .map_or_else(own_id, |parent| parent.spark_user_id.clone()),
            clone_of: clone_of.map(|parent| ClonedSession {
                spark_session_id: parent.spark_session_id,
                server_side_session_id: parent.server_side_session_id,
                session_id: parent_id.unwrap_or_default(),
            }),
            server_side_session_id: String::new(),
            pool: new.pool,
            livy: new.livy,
            thrift: new.thrift,
            connection: new.is_first_connection.map(|is_first| ClientConnection {
                node_id: self.inner.options.node_id.0,
                boot_id: self.inner.options.process.identity.boot_id(),
                is_first,
            }),
        }));
        Ok(create)
    }

    /// The idle timeout of a client's session; `None` = none. `is_shared`: whether the cluster runs in SHARED mode.
    pub(crate) fn client_idle_timeout(&self, is_shared: bool) -> Option<Duration> {
        let least = if is_shared {
            MIN_SHARED_IDLE_TIMEOUT
        } else {
            Duration::ZERO
        };
        self.config()
            .session
            .idle_timeout
            .map(|idle| idle.max(least))
    }

    /// The caller's session `host`. Creates the session if it does not exist.
    async fn host_session(
        &self,
        caller: &Caller,
        host: &SessionId,
        group: &str,
        conf: BTreeMap<String, String>,
    ) -> Result<SessionRecord, ServiceError> {
        let id = self.resolve_own_session(caller, host);
        let new = NewSession {
            id: Some(host.clone()),
            conf: self.earlier_conf(&id).unwrap_or(conf),
            timeout_minutes: None,
            idempotency_key: String::new(),
            body_hash: Vec::new(),
        };
        match self.create_session_in(caller, group, new).await {
            Ok(session) => Ok(session.record),
            Err(error) if error.code == ErrorCode::SessionTaken => {
                self.touch_client_session(&id).await;
                let found = self.client_session(&id);
                let found = found.filter(|found| caller.owns(&found.user));
                found.ok_or_else(|| ServiceError::unknown_session(host).hidden())
            }
            Err(error) => Err(error),
        }
    }

    /// Closes the session of a client, and waits until Spark has stopped what ran in it.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn close_client_session(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<(), ServiceError> {
        self.close_session(caller, id).await?;
        self.until_closed(id, Instant::now() + CLOSE_TIMEOUT).await;
        Ok(())
    }

    /// Renews the idle timeout of a session because its client is active. Does nothing if the timeout was renewed
    /// recently.
    pub async fn touch_client_session(&self, id: &SessionId) {
        let now_ms = self.now_ms();
        let is_due = self.view(|registry| {
            registry.session(id).is_some_and(|session| {
                let idle_ms = now_ms.saturating_sub(session.last_activity_ms);
                session.idle_timeout_ms != 0
                    && idle_ms > session.idle_timeout_ms / RENEWALS_PER_TIMEOUT
            })
        });
        if is_due {
            let touch = TouchSession {
                session_id: id.to_string(),
                thrift_connection: None,
            };
            let caller = self.caller(Instant::now());
            // An error does no harm, because the client's next call tries again.
            let _ = self
                .propose(&caller, command::Kind::TouchSession(touch))
                .await;
        }
    }

    /// Returns the statement of a client's operation from this node's copy of the registry, without asking the leader.
    pub fn client_operation(
        &self,
        session: &SessionId,
        operation_id: &str,
    ) -> Option<Arc<StatementRecord>> {
        self.view(|registry| registry.forwarded(session, operation_id).cloned())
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
        let may_run = caller.may_run().and(self.check_pool(caller, &query.pool));
        if may_run.and(self.refuse_while_draining()).is_err() || self.checks_rights(caller) {
            return false;
        }
        let now_ms = self.now_ms();
        self.view(|registry| {
            // A move would not know the query, and would cancel it.
            let stays = |it: &&SessionRecord| {
                let is_drained = registry
                    .server(&it.endpoint)
                    .is_some_and(|it| registry.is_being_emptied(it));
                !is_drained && it.pending_move(now_ms).is_none()
            };
            let session = registry.session(&query.session).filter(stays);
            let spare = session.map_or(0, |it| registry.spare_slots(&it.endpoint, &query.pool));
            let nodes = registry.nodes().count().max(1);
            let is_new = registry
                .forwarded(&query.session, &query.operation_id)
                .is_none();
            is_new && (ahead + 1).saturating_mul(nodes) <= spare as usize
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
        self.refuse_while_draining()?;
        self.check_pool(caller, &operation.pool)?;
        check_tags(&operation.statement_tags)
            .map_err(|error| ServiceError::invalid_fields(vec![error]))?;
        let process = &self.inner.options.process.identity;
        let mut submit = Submit {
            session_id: operation.session.to_string(),
            user: caller.user.to_string(),
            pool: operation.pool,
            code: operation.code,
            description: operation.description,
            tags: operation.statement_tags,
            kind: "sql".to_owned(),
            operation_id: operation.operation_id,
            source: StatementSource::Connect.into(),
            credential: caller.credential(),
            access: Some(Box::new(self.statement_access(caller))),
            sender: caller.identity().map(|it| Box::new(it.to_use())),
            failed: operation.failed.map(Box::new),
            forwarded: Some(Box::new(Forwarded {
                reattachable: operation.reattachable,
                node_id: self.inner.options.node_id.0,
                boot_id: process.boot_id(),
                left_at_ms: 0,
                tags: operation.tags,
                only_reads: operation.only_reads,
                leaves_session_unchanged: operation.leaves_session_unchanged,
                starts_stream: operation.starts_stream,
                ..Forwarded::default()
            })),
            ..Submit::default()
        };
        label_dbt_statement(&mut submit);
        let applied = self.propose(caller, command::Kind::Submit(submit)).await?;
        let applied::Result::Submitted(submitted) = applied else {
            return Err(ServiceError::internal("the registry returned no statement"));
        };
        let statement = submitted.statement.unwrap_or_default();
        if submitted.replayed && !statement.state().has_ended() {
            self.record_client(JobId(statement.job), false).await;
        }
        Ok(Arc::new(statement))
    }

    /// Waits until an operation has left the queue, and returns its statement.
    ///
    /// # Errors
    /// When the registry has stopped.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn until_started(&self, job: JobId) -> Result<Arc<StatementRecord>, ServiceError> {
        let mut waiter = self.inner.waiters.waiter(job, None);
        loop {
            let found = self.view(|registry| registry.statement(job).cloned());
            let found = found.ok_or_else(|| ServiceError::unknown_statement(job, None))?;
            if found.state() != StatementState::Queued && !found.waits_again {
                return Ok(found);
            }
            let changed = waiter.changed().await;
            changed.map_err(|_| ServiceError::no_leader(false))?;
        }
    }

    /// Whether the operation's client is connected to this node, according to the registry.
    pub fn has_client_here(&self, record: &StatementRecord) -> bool {
        let boot_id = self.inner.options.process.identity.boot_id();
        let forwarded = record.forwarded.as_ref();
        forwarded.is_some_and(|it| it.boot_id == boot_id && it.left_at_ms == 0)
    }

    /// Whether the statement is queued or running, according to this node's copy of the registry.
    pub fn is_active(&self, job: JobId) -> bool {
        self.view(|registry| {
            let statement = registry.statement(job);
            statement.is_some_and(|it| !it.state().has_ended())
        })
    }

    /// Whether the operation still runs but its client has disconnected, according to the registry. If the client is
    /// in fact connected to this node, the node must correct the registry.
    pub fn is_abandoned(&self, job: JobId) -> bool {
        let found = self.view(|registry| registry.statement(job).cloned());
        found.is_some_and(|record| {
            let forwarded = record.forwarded.as_ref();
            let has_left = forwarded.is_some_and(|forwarded| forwarded.left_at_ms != 0);
            has_left && !record.state().has_ended()
        })
    }

    /// Records in the registry that the operation's client is connected to this node, or that the client has left.
    pub async fn record_client(&self, job: JobId, has_left: bool) {
        let attend = Attend {
            job: job.0,
            node_id: self.inner.options.node_id.0,
            boot_id: self.inner.options.process.identity.boot_id(),
            has_left,
        };
        self.commit(command::Kind::Attend(attend)).await;
    }

    /// The operations that have not ended and whose clients are connected to this node, according to the registry.
    pub fn operations_here(&self) -> Vec<JobId> {
        let boot_id = self.inner.options.process.identity.boot_id();
        self.view(|registry| {
            let here = registry.connected_operations(&boot_id);
            here.map(|record| JobId(record.job)).collect()
        })
    }

    /// The error of an operation that has exceeded a limit of its pool; `None` if it has not.
    pub async fn limit_error(&self, job: JobId) -> Option<StatementError> {
        // The node that has stopped the operation may have applied more of the log than this node. Without a leader,
        // this node uses what it has applied.
        let _ = self.read_index(&self.caller(Instant::now())).await;
        self.view(|registry| registry.statement(job)?.limit_error())
    }

    /// Records the streaming query that an operation has started.
    pub async fn record_streaming_query(&self, job: JobId, query: StreamingQuery) {
        let update = UpdateOperation {
            job: job.0,
            is_finished: false,
            streaming_query: Some(query),
        };
        self.commit(command::Kind::UpdateOperation(update)).await;
    }

    /// Moves a client's session to a new Spark session, because Spark no longer has the Spark session `lost`. Does
    /// nothing if the session has moved already, or if Libra does not keep the session's state.
    pub async fn continue_client_session(
        &self,
        id: &SessionId,
        lost: &Incarnation,
        reason: String,
    ) {
        let session = self.client_session(id);
        // A reset that names an earlier Spark session would end the statements that were left behind there.
        let is_there = |it: &SessionRecord| it.spark_session_id == lost.spark_session_id;
        let Some(session) = session.filter(|it| it.keeps_state && is_there(it)) else {
            return;
        };
        let reset = ResetSession {
            session_id: id.to_string(),
            epoch: session.epoch,
            old_spark_session_id: lost.spark_session_id.clone(),
            new_spark_session_id: Uuid::new_v4().to_string(),
            reason,
            ..ResetSession::default()
        };
        // The caller tries again if this is refused.
        let caller = self.caller(Instant::now());
        let _ = self
            .propose(&caller, command::Kind::ResetSession(reset))
            .await;
    }

    /// Records what a call has changed in a client's session. `change` comes from Libra's plug-in in Spark.
    pub async fn note_session_state(&self, id: &SessionId, change: SessionStateChange) {
        let note = NoteSessionState {
            session_id: id.to_string(),
            change: Some(change),
        };
        self.commit(command::Kind::NoteSessionState(note)).await;
    }

    /// Whether the caller's next statement in the session is refused, because the session has lost a part of its state.
    pub fn has_unreported_loss(&self, caller: &Caller, id: &SessionId) -> bool {
        self.view(|registry| registry.has_unreported_loss(id, caller.user.as_str()))
    }

    /// What this node knows about the state of a session in Spark.
    pub fn session_state(&self, id: &SessionId) -> Option<Arc<SessionStateRecord>> {
        self.view(|registry| registry.session_state(id).cloned())
    }

    /// Commits how an operation has ended. Has no effect if the registry already knows the end. `failure`: its error, and
    /// what it has written. `keeps_slot`: whether Spark may still run tasks of the operation. `session_state`: what the
    /// operation has changed in its session.
    pub async fn end_operation(
        &self,
        job: JobId,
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
                needs_cleanup: keeps_slot,
                session_state: session_state.clone(),
                ..Finish::default()
            })
        };
        let mut epoch = self.view(epoch_of).unwrap_or_default();
        // The registry refuses the command if the session has moved since the epoch was read. Then the loop tries
        // again with the newer epoch.
        while let Some(newer) = self.commit(finish(epoch)).await {
            epoch = newer;
        }
    }

    /// Proposes a command again and again until the registry answers. If the registry refuses the command because its
    /// epoch is too old, returns the session's current epoch.
    async fn commit(&self, kind: command::Kind) -> Option<u64> {
        loop {
            let caller = self.caller(Instant::now());
            match self.try_propose(&caller, kind.clone()).await {
                Ok(Err(refusal)) if refusal.code() == RejectionCode::StaleEpoch => {
                    return Some(refusal.limit);
                }
                Ok(_) => return None,
                Err(_) => sleep(RETRY_EVERY).await,
            }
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
        let chosen: Vec<_> = self.view(|registry| {
            let active = registry.active_of(session);
            let chosen = active.filter(|it| target.includes(it) && caller.may_continue(Some(it)));
            chosen.cloned().collect()
        });
        if chosen.is_empty() {
            return Ok(Vec::new());
        }
        let jobs = chosen.iter().map(|record| record.job).collect();
        let cancel = command::Kind::CancelStatements(CancelStatements { jobs });
        self.propose(caller, cancel).await?;
        let chosen = chosen.iter();
        Ok(chosen.map(|record| record.operation_id.clone()).collect())
    }
}

/// The error for a session that could not be opened.
fn session_failed(record: &SessionRecord) -> ServiceError {
    let error = record.error.clone().unwrap_or_default();
    let message = format!(
        "session `{}` has failed: {}",
        record.session_id, error.message
    );
    ServiceError::new(ErrorCode::SessionFailed, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_who_choose_the_same_id_have_different_sessions() {
        let uuid = "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11";
        let id = |user: &str| client_session_id(&user.parse().unwrap(), uuid).unwrap();
        assert_eq!(id("ann").as_str(), format!("{uuid}@ann"));
        let (one, other) = ("a".repeat(127) + "1", "a".repeat(127) + "2");
        assert_ne!(id(&one), id(&other));
        assert_eq!(client_session_id(&"ann".parse().unwrap(), "1"), None);
    }
}
