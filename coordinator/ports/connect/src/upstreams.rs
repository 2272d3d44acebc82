//! Connections to the Spark servers. Each session has a connection of its own, so that a slow client does not block
//! others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::spark::{
    Client, ClientOptions, EndPart, EndQuestions, EndReport, SparkError, SparkSession,
    supports_operation_status,
};
use libra_middleware::Failure;
use libra_proto::registry::{
    Incarnation, SessionRecord, SessionState, SessionStateChange, StatementRecord,
};
use libra_proto::types::{JobId, SessionId};
use libra_service::{Caller, NewClientSession, client_session_id};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, interval};
use tonic::Status;
use tonic::body::Body;

use super::moved::{ReplacedId, with_replaced_ids};
use super::request::{Method, MovedTo, RequestIds, SparkUser};
use super::status;
use crate::Services;

const IDLE_CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum time between two heartbeats of a session.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(20);
/// Maximum number of analyses that one session runs at the same time. Analyses do not need slots.
const MAX_CONCURRENT_ANALYSES: usize = 16;

/// A client's Spark session, and the connection to its Spark server.
pub(super) struct Upstream {
    pub(super) services: Services,
    pub(super) id: SessionId,
    pub(super) user: String,
    pub(super) incarnation: Incarnation,
    /// Spark's internal id of the first Spark session that this session ran in. The client accepts no other id.
    pub(super) public_server_session_id: String,
    /// The ids to replace in Spark's responses. Empty unless the session has moved to another Spark session.
    replaced_ids: Vec<ReplacedId>,
    /// Whether the session can continue on another Spark server.
    pub(super) keeps_state: bool,
    pub(super) client: Client,
    pub(super) analyses: Semaphore,
    /// Whether this Spark version reports how an operation has ended.
    pub(super) supports_operation_status: bool,
    last_used: Mutex<Instant>,
    /// When this node last told the registry that the session is in use.
    last_heartbeat: Mutex<Instant>,
}

impl Upstream {
    pub(super) fn spark(&self) -> SparkSession {
        self.client.session(&self.incarnation)
    }

    /// The statement of an operation of this session, if this node knows one.
    pub(super) fn statement(&self, operation_id: &str) -> Option<Arc<StatementRecord>> {
        self.services
            .operations
            .client_operation(&self.id, operation_id)
    }

    /// Whether the session is still in this Spark session.
    pub(super) fn is_current(&self) -> bool {
        self.services
            .sessions
            .is_client_session(&self.id, &self.incarnation)
    }

    /// Gives the session another Spark session, because Spark has answered that it lacks this one. `reason` is that answer.
    pub(super) async fn continue_session(&self, reason: &str) {
        self.services
            .sessions
            .continue_client_session(&self.id, &self.incarnation, reason.to_owned())
            .await;
    }

    /// Asks Spark for the changes of the session that the registry does not have.
    pub(super) async fn state_changes(&self) -> Result<SessionStateChange, SparkError> {
        let known = self.services.sessions.session_state(&self.id);
        self.spark().state_changes(known.as_deref()).await
    }

    /// Asks the plug-in about a statement that has ended, and perhaps for the changes that the registry does not have.
    pub(super) async fn end_report(
        &self,
        statement: &StatementRecord,
        parts: Vec<EndPart>,
        wants_changes: bool,
    ) -> EndReport {
        let known = self.services.sessions.session_state(&self.id);
        let questions = EndQuestions {
            wants_changes,
            known_state: known.as_deref(),
            ..EndQuestions::new(&statement.user, &statement.operation_id, parts)
        };
        self.spark().end_report(questions).await
    }

    pub(super) fn spark_user(&self) -> SparkUser<'_> {
        SparkUser {
            user_id: &self.incarnation.spark_user_id,
            user_name: &self.user,
        }
    }

    /// The ids that requests to Spark must contain after the session has moved. `None` if the client knows these ids.
    pub(super) fn moved_to(&self) -> Option<MovedTo<'_>> {
        (!self.replaced_ids.is_empty()).then_some(MovedTo {
            session_id: &self.incarnation.spark_session_id,
            known_server_session_id: &self.public_server_session_id,
        })
    }

    /// Whether this statement's operation has run in the current Spark session, and not in an earlier one. Only then
    /// can Spark know how the operation has ended.
    pub(super) fn has_run(&self, record: &StatementRecord) -> bool {
        record.spark_session_id == self.incarnation.spark_session_id
    }

    /// Names the attempt that a statement has in this Spark session.
    pub(super) fn attempt_of(&self, record: &StatementRecord) -> (JobId, &str) {
        (JobId(record.job), &self.incarnation.spark_session_id)
    }

    /// Puts the ids that the client knows into Spark's response.
    pub(super) fn with_public_ids(&self, response: http::Response<Body>) -> http::Response<Body> {
        response.map(|body| with_replaced_ids(body, self.replaced_ids.clone()))
    }

    /// Tells the registry that the session is in use, at most once in each [`HEARTBEAT_INTERVAL`].
    pub(super) fn send_heartbeat(&self) {
        let mut last_heartbeat = self.last_heartbeat.lock();
        if last_heartbeat.elapsed() > HEARTBEAT_INTERVAL {
            *last_heartbeat = Instant::now();
            let (sessions, id) = (self.services.sessions.clone(), self.id.clone());
            tokio::spawn(async move { sessions.touch_client_session(&id).await });
        }
    }
}

/// Every [`Upstream`] of this node. A handle, cheap to clone.
#[derive(Clone)]
pub(super) struct Upstreams {
    services: Services,
    options: ClientOptions,
    open: Arc<Mutex<HashMap<SessionId, Arc<Upstream>>>>,
}

impl Upstreams {
    pub(super) fn new(services: Services, options: ClientOptions) -> Self {
        Self {
            services,
            options,
            open: Arc::default(),
        }
    }

    /// The upstream for a call. The first call of a session opens the session.
    pub(super) async fn find(
        &self,
        caller: &Caller,
        method: Method,
        ids: &RequestIds,
        new: NewClientSession,
    ) -> Result<Arc<Upstream>, Failure> {
        let id = client_session_id(caller.user(), &ids.session_id);
        let id = id.ok_or_else(|| status::no_uuid(&ids.session_id))?;
        if let Some(earlier) = self.session_before_move(&id, method, ids) {
            return self.connect(id, &earlier, &ids.session_id);
        }
        let open = self.open.lock().get(&id).cloned();
        let open = open.filter(|it| it.is_current());
        let upstream = if let Some(upstream) = open {
            *upstream.last_used.lock() = Instant::now();
            upstream
        } else {
            let known = self.services.sessions.client_session(&id);
            let state = known.as_ref().map(SessionRecord::state);
            let is_displaced = known.as_ref().is_some_and(SessionRecord::is_displaced);
            let record = match known.filter(|record| record.state() == SessionState::Open) {
                Some(record) => record,
                None => {
                    if !is_displaced {
                        may_open(state, ids, method)?;
                    }
                    let new = NewClientSession {
                        spark_session_id: ids.session_id.clone(),
                        needs_server: true,
                        ..new
                    };
                    Box::pin(self.services.sessions.open_client_session(caller, &id, new)).await?
                }
            };
            let upstream = self.connect(id.clone(), &record, &ids.session_id)?;
            self.open.lock().insert(id, Arc::clone(&upstream));
            upstream
        };
        if method.opens_sessions() {
            let server = upstream.client.address().name();
            self.services.servers.refuse_if_dead(server)?;
        }
        Ok(upstream)
    }

    /// The session as it was on a drained server, if the call is about an operation that was left behind there.
    fn session_before_move(
        &self,
        id: &SessionId,
        method: Method,
        ids: &RequestIds,
    ) -> Option<SessionRecord> {
        let statement = self
            .services
            .operations
            .client_operation(id, ids.operation_id.as_deref()?)?;
        let incarnation = statement.left_behind_in.as_deref()?;
        // The release of an ended operation skips the old server: it may have stopped, and clients retry a failed
        // release.
        let servers = &self.services.core.options().servers;
        let has_server = matches!(servers.of_session(&statement.server), Ok(Some(_)));
        if (method == Method::ReleaseExecute || !has_server) && statement.state().has_ended() {
            return None;
        }
        Some(SessionRecord {
            server: statement.server.clone(),
            incarnation: Some(incarnation.clone()),
            ..self.services.sessions.client_session(id)?
        })
    }

    /// `public_id` = the client's id of the session.
    fn connect(
        &self,
        id: SessionId,
        record: &SessionRecord,
        public_id: &str,
    ) -> Result<Arc<Upstream>, Failure> {
        // Spark's own error would make the client abandon its session, even one that can move.
        let changed = || {
            if record.keeps_state {
                status::session_moves()
            } else {
                status::session_changed(&record.spark_session_id)
            }
        };
        let incarnation = record.incarnation.clone().ok_or_else(changed)?;
        let servers = &self.services.core.options().servers;
        let address = servers.of_session(&record.server);
        let address = address.ok().flatten().ok_or_else(changed)?;
        let client = Client::new(&address, self.options);
        let client = client.map_err(|error| Status::unavailable(error.to_string()))?;
        let known = record.client.as_ref();
        let known = known.map(|client| client.server_side_session_id.clone());
        let known = known.filter(|id| !id.is_empty());
        let known = known.unwrap_or_else(|| incarnation.server_side_session_id.clone());
        let replaced = [
            ReplacedId::new(&incarnation.spark_session_id, public_id),
            ReplacedId::new(&incarnation.server_side_session_id, &known),
        ];
        Ok(Arc::new(Upstream {
            services: self.services.clone(),
            id,
            public_server_session_id: known,
            replaced_ids: replaced.into_iter().flatten().collect(),
            keeps_state: record.keeps_state,
            user: record.user.clone(),
            client,
            analyses: Semaphore::new(MAX_CONCURRENT_ANALYSES),
            supports_operation_status: supports_operation_status(&incarnation),
            incarnation,
            last_used: Mutex::new(Instant::now()),
            last_heartbeat: Mutex::new(Instant::now()),
        }))
    }

    /// Closes idle upstreams. Never returns.
    pub(super) async fn close_idle(self) {
        let mut clock = interval(IDLE_CONNECTION_TIMEOUT / 4);
        loop {
            clock.tick().await;
            let is_used = |upstream: &Arc<Upstream>| {
                Arc::strong_count(upstream) > 1
                    || upstream.last_used.lock().elapsed() < IDLE_CONNECTION_TIMEOUT
            };
            self.open.lock().retain(|_, upstream| is_used(upstream));
        }
    }
}

/// Checks that a call may open its session. `state` is `None` if the session does not exist. If the session was lost,
/// the client must get an error, because the session's views and settings are gone. A client's final calls, such as
/// ReleaseSession, must not open the session again.
fn may_open(state: Option<SessionState>, ids: &RequestIds, method: Method) -> Result<(), Status> {
    let id = &ids.session_id;
    match state {
        Some(SessionState::Closing | SessionState::Closed) => Err(status::session_closed(id)),
        Some(SessionState::Failed)
            if ids.server_session_id.is_some() || !method.opens_sessions() =>
        {
            Err(status::session_changed(id))
        }
        None if !method.opens_sessions() => Err(status::session_not_found(id)),
        _ => Ok(()),
    }
}
