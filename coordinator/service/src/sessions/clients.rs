//! Use cases for sessions that belong to one client of Spark Connect, Flight SQL, Livy or Thrift.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{
    ClientConnection, ClientSession, ClonedSession, CreateSession, Incarnation, LivySession, Mode,
    ResetSession, SessionRecord, SessionState, SessionStateRecord, Sharing, ThriftSession,
    TouchSession, command,
};
use libra_proto::types::{SessionId, UserName, session_of_server};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use crate::body_hash;
use crate::sessions::conf::{check_client_conf, is_launch_key};
use crate::sessions::names::session_id_of;
use crate::{Caller, ErrorCode, NewSession, ServiceError, SessionService};

/// Minimum idle timeout of a client's session on a shared Spark server, where a session costs little. One hour is also
/// Spark's own default.
const MIN_SHARED_IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The first call of a client waits at most this long until the client's session is open. Then the client has to
/// retry, because proxies interrupt longer calls.
const OPEN_TIMEOUT: Duration = Duration::from_secs(50);
/// A client that closes its session waits at most this long until Spark has stopped what ran in the session.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of times that a client's calls renew its session's idle timeout within one timeout period. Each
/// renewal costs a commit in the Raft log.
const RENEWALS_PER_TIMEOUT: u64 = 12;

/// Parameters of a session that belongs to one client.
#[derive(Debug, Clone, Default)]
pub struct NewClientSession {
    /// UUID of the session, chosen by the client.
    pub spark_session_id: String,
    /// The session whose Spark server the new session uses.
    pub host: Option<SessionId>,
    /// The session to copy. The copy lives on the same Spark server.
    pub clone_of: Option<SessionId>,
    /// The pool that the client names; empty = none.
    pub pool: String,
    /// Settings of the Spark session. If the session gets a Spark server of its own, they are also settings of the
    /// server.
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

/// Returns the registry's id for a client's session; `None` if `spark_session_id` is not a UUID. The id contains the
/// user's name, because two users may choose the same UUID.
pub fn client_session_id(user: &UserName, spark_session_id: &str) -> Option<SessionId> {
    let uuid = Uuid::parse_str(spark_session_id).ok()?;
    session_id_of(user, &uuid.to_string())
}

/// Takes the settings for the launch out of `conf`, and returns them with the name of the session that owns the
/// server. Clients open many short sessions, so those of one user share a server if these settings are equal.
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

/// The error for a session that could not be opened.
fn session_failed(record: &SessionRecord) -> ServiceError {
    let error = record.error.clone().unwrap_or_default();
    let message = format!(
        "session `{}` has failed: {}",
        record.session_id, error.message
    );
    ServiceError::new(ErrorCode::SessionFailed, message)
}

impl SessionService {
    /// Returns the session's record from this node's copy of the registry, without asking the leader.
    pub fn client_session(&self, id: &SessionId) -> Option<SessionRecord> {
        self.core.view(|registry| registry.session(id).cloned())
    }

    /// Whether the session lives without a server, according to this node's copy of the registry.
    pub fn is_suspended(&self, id: &SessionId) -> bool {
        self.core.view(|registry| {
            registry
                .session(id)
                .is_some_and(SessionRecord::is_suspended)
        })
    }

    /// Whether the session is suspended or displaced, according to this node's copy of the registry.
    pub fn lacks_spark_session(&self, id: &SessionId) -> bool {
        self.core.view(|registry| {
            let session = registry.session(id);
            session.is_some_and(|it| it.is_suspended() || it.is_displaced())
        })
    }

    /// Whether the session is open, and its Spark session is still `lives_in`.
    pub fn is_client_session(&self, id: &SessionId, lives_in: &Incarnation) -> bool {
        self.core.view(|registry| {
            let session = registry.session(id);
            let open = session.filter(|session| session.state() == SessionState::Open);
            let incarnation = open.and_then(|session| session.incarnation.as_ref());
            incarnation
                .is_some_and(|it| it.server_side_session_id == lives_in.server_side_session_id)
        })
    }

    /// Creates a client's session if it does not exist yet, and waits until it is open. A suspended session is returned at
    /// once, unless the call needs a server.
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
        self.core.check_accepts_work()?;
        let until = Instant::now() + OPEN_TIMEOUT;
        let mut waiter = self.core.waiters.session_waiter(id);
        let needs_server = new.needs_server;
        self.create_client_session(caller, id, new.clone()).await?;
        loop {
            let found = self.client_session(id);
            let found = found.ok_or_else(|| ServiceError::unknown_session(id))?;
            match found.state() {
                SessionState::Open => return Ok(found),
                SessionState::Failed => return Err(session_failed(&found)),
                SessionState::Closing if found.is_displaced() => {}
                SessionState::Closed if found.is_displaced() && Instant::now() < until => {
                    let caller = self.core.with_new_deadline(caller);
                    Box::pin(self.create_client_session(&caller, id, new.clone())).await?;
                    continue;
                }
                SessionState::Closing | SessionState::Closed => {
                    let message = format!("session `{id}` was closed");
                    return Err(ServiceError::new(ErrorCode::SessionClosed, message));
                }
                SessionState::Starting if found.is_suspended() && !needs_server => {
                    return Ok(found);
                }
                SessionState::Unspecified | SessionState::Starting => {}
            }
            if !matches!(timeout_at(until, waiter.changed()).await, Ok(Ok(()))) {
                self.servers.refuse_if_starts_fail(found.group())?;
                let message = format!("session `{id}` is starting");
                return Err(ServiceError::new(ErrorCode::SessionStarting, message));
            }
        }
    }

    async fn create_client_session(
        &self,
        caller: &Caller,
        id: &SessionId,
        new: NewClientSession,
    ) -> Result<(), ServiceError> {
        let mut create = self.client_session_command(caller, id, new).await?;
        loop {
            let kind = || command::Kind::CreateSession(create.clone());
            match self.core.propose_when_room(caller, kind).await {
                // The server may have been drained after it was chosen.
                Err(error)
                    if error.code == ErrorCode::ServerNotFound
                        && self.servers.place(&mut create)? => {}
                created => return created.map(drop),
            }
        }
    }

    /// Whether a client can go on in a session that has just refused it as closed: the session is displaced, or another
    /// call has resumed it since.
    pub fn can_resume(&self, id: &SessionId) -> bool {
        self.client_session(id)
            .is_some_and(|it| it.is_displaced() || it.client.is_some() && it.state().is_live())
    }

    /// Reopens a session for which [`Self::can_resume`] holds.
    pub(crate) async fn resume(&self, caller: &Caller, id: &SessionId) -> Result<(), ServiceError> {
        let session = self.client_session(id);
        if session.is_none_or(|it| it.user != caller.user.as_str()) {
            return Err(ServiceError::unknown_session(id).hidden());
        }
        let new = NewClientSession {
            spark_session_id: Uuid::new_v4().to_string(),
            ..NewClientSession::default()
        };
        let opened = Box::pin(self.open_client_session(caller, id, new)).await;
        opened.map(drop)
    }

    /// The command that creates the session of a client.
    pub(crate) async fn client_session_command(
        &self,
        caller: &Caller,
        id: &SessionId,
        new: NewClientSession,
    ) -> Result<CreateSession, ServiceError> {
        let is_shared = self.mode(caller).await? != Mode::Isolated;
        let config = self.core.config();
        // A call that only wakes its session need not name a pool.
        let live = self
            .client_session(id)
            .filter(|it| it.state().is_live() || it.is_displaced());
        let earlier_host = live.as_ref().filter(|it| it.is_displaced()).and_then(|it| {
            let host = session_of_server(&it.server).filter(|host| *host != id.as_str())?;
            host.parse().ok()
        });
        let is_open = live
            .as_ref()
            .is_some_and(|it| it.state() == SessionState::Open);
        let group = live.map_or_else(
            || self.pools.group_for(caller, &new.pool),
            |it| it.group().to_owned(),
        );
        let (sharing, idle) = (
            self.servers.sharing(&group),
            self.client_idle_timeout(&group),
        );
        let chooses_launch = sharing == Sharing::ServerPerSession;
        let errors = check_client_conf(
            &new.conf,
            chooses_launch.then_some(&config.for_group(&group).spark),
            new.thrift.is_some(),
        );
        if !errors.is_empty() {
            return Err(ServiceError::invalid_fields(errors));
        }
        self.privileges
            .check_locked_settings(caller, new.conf.keys())?;
        self.pools.check_unlocked(caller, &new.conf)?;
        let user = &caller.user;
        let mut create = self.create_command(id.to_string(), user, &group, new.conf, idle)?;
        let host = if sharing == Sharing::ServerPerUser {
            Some(self.own_default(caller, &group).await?)
        } else if new.thrift.is_some() && chooses_launch {
            let (name, conf) = host_of_thrift_session(&group, &mut create.conf)?;
            Some(self.host_session(caller, &name, &group, conf).await?)
        } else if let Some(name) = new.host.or(earlier_host).filter(|_| !is_shared) {
            Some(
                self.host_session(caller, &name, &group, BTreeMap::new())
                    .await?,
            )
        } else {
            None
        };
        if let Some(host) = host {
            (create.server, create.server_group) = (host.server, host.server_group);
            create.new_server = None;
        }
        let parent = new.clone_of.and_then(|id| self.client_session(&id));
        if let Some(parent) = &parent {
            create.server.clone_from(&parent.server);
            create.server_group.clone_from(&parent.server_group);
            create.new_server = None;
        }
        // A dead server does not fail a call to an open session, whose statements may still hit the coordinator cache.
        if !is_open || new.needs_server {
            self.servers.refuse_if_dead(&create.server)?;
        }
        let parent_id = parent.as_ref().map(|parent| parent.session_id.clone());
        let clone_of = parent.and_then(|parent| parent.incarnation);
        create.spark_session_id = new.spark_session_id;
        create.needs_server = new.needs_server;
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
            is_displaced: false,
            connection: new.is_first_connection.map(|is_first| ClientConnection {
                node_id: self.core.options.node_id.0,
                boot_id: self.core.options.process.identity.boot_id(),
                is_first,
            }),
        }));
        Ok(create)
    }

    /// The idle timeout of a client's session in the server group; `None` = none.
    pub(crate) fn client_idle_timeout(&self, group: &str) -> Option<Duration> {
        let least = match self.servers.sharing(group) {
            Sharing::Auto | Sharing::Shared | Sharing::PerUser => MIN_SHARED_IDLE_TIMEOUT,
            Sharing::PerSession | Sharing::ServerPerUser | Sharing::ServerPerSession => {
                Duration::ZERO
            }
        };
        self.core
            .config()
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
        match self.create_session_in(caller, group, new, true).await {
            Ok(session) => Ok(session.record),
            Err(error) if error.code == ErrorCode::SessionTaken => {
                self.core.require_own_session(caller, &id)?;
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
        let now_ms = self.core.now_ms();
        let is_due = self.core.view(|registry| {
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
            let caller = self.core.caller(Instant::now());
            // An error does no harm, because the client's next call tries again.
            let _ = self
                .core
                .propose(&caller, command::Kind::TouchSession(touch))
                .await;
        }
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
        // `lost` must be the current Spark session. Resetting an earlier one would end the statements that were left
        // behind there.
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
        let caller = self.core.caller(Instant::now());
        let _ = self
            .core
            .propose(&caller, command::Kind::ResetSession(reset))
            .await;
    }

    /// Whether the caller's next statement in the session is refused, because the session has lost a part of its state.
    pub fn has_unreported_loss(&self, caller: &Caller, id: &SessionId) -> bool {
        self.core
            .view(|registry| registry.refuses_after_loss(id, caller.user.as_str()))
    }

    /// What this node knows about the state of a session in Spark.
    pub fn session_state(&self, id: &SessionId) -> Option<Arc<SessionStateRecord>> {
        self.core
            .view(|registry| registry.session_state(id).cloned())
    }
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
