//! Use cases for Thrift clients. Their sessions are in the registry, so that every node can answer their calls.

use libra_proto::registry::{SessionRecord, TouchSession, command};
use libra_proto::types::SessionId;
use libra_raft::registry::Registry;
use uuid::Uuid;

use crate::{Caller, ErrorCode, NewClientSession, ServiceError, SessionService, client_session_id};

/// How many times a call waits for a Spark server that is being launched. Thrift clients do not retry by themselves.
const MAX_OPEN_WAITS: usize = 6;

impl SessionService {
    /// Opens the session of a Thrift client. `handle` finds it later.
    ///
    /// # Errors
    /// As [`Self::open_client_session`]. Also for a pool that the caller may not use.
    pub async fn open_thrift_session(
        &self,
        caller: &Caller,
        handle: Uuid,
        new: NewClientSession,
    ) -> Result<SessionRecord, ServiceError> {
        self.core.catch_up(caller).await?;
        if !self.pools.has_pool(&new.pool) {
            return Err(ServiceError::unknown_pool(&new.pool));
        }
        self.pools.check_pool(caller, &new.pool)?;
        let id = client_session_id(&caller.user, &handle.to_string());
        let id = id.ok_or_else(|| ServiceError::internal("a session has no valid id"))?;
        self.open_patiently(caller, &id, new).await
    }

    /// The version of Spark for a live session. JDBC pools check their connections with this call, so a suspended session
    /// gets the last version of its group. It waits for a server only if the group has never had one.
    ///
    /// # Errors
    /// As [`Self::open_client_session`].
    pub async fn spark_version(
        &self,
        caller: &Caller,
        id: &SessionId,
    ) -> Result<String, ServiceError> {
        let session = self
            .client_session(id)
            .filter(|it| caller.owns(&it.user) && it.state().is_live());
        let session = session.ok_or_else(|| ServiceError::unknown_session(id))?;
        let of_group = self
            .core
            .view(|it| Some(it.server_group(session.group())?.spark_version.clone()));
        let known = session
            .incarnation
            .map(|it| it.spark_version)
            .or(of_group.filter(|it| !it.is_empty()));
        if let Some(version) = known {
            return Ok(version);
        }
        let new = NewClientSession {
            needs_server: true,
            ..NewClientSession::default()
        };
        let opened = self.open_patiently(caller, id, new).await?;
        Ok(opened.incarnation.unwrap_or_default().spark_version)
    }

    async fn open_patiently(
        &self,
        caller: &Caller,
        id: &SessionId,
        new: NewClientSession,
    ) -> Result<SessionRecord, ServiceError> {
        let mut opened = self.open_client_session(caller, id, new.clone()).await;
        for _ in 1..MAX_OPEN_WAITS {
            if opened
                .as_ref()
                .is_err_and(|it| it.code == ErrorCode::SessionStarting)
            {
                opened = self
                    .open_client_session(&self.core.with_new_deadline(caller), id, new.clone())
                    .await;
            }
        }
        opened
    }

    /// Finds the session of a Thrift client, which may have ended. Also returns the caller, acting for the session's user.
    ///
    /// # Errors
    /// When there is no such session, it belongs to somebody else, or there is no leader.
    pub async fn thrift_session(
        &self,
        caller: &Caller,
        handle: Uuid,
    ) -> Result<(SessionRecord, Caller), ServiceError> {
        // The id of a client's session is a UUID followed by the user's name.
        let prefix: SessionId = handle.to_string().parse().map_err(ServiceError::internal)?;
        let find = |registry: &Registry| {
            let sessions = registry.sessions_after(Some(&prefix));
            let mut sessions = sessions.take_while(|it| it.session_id.starts_with(prefix.as_str()));
            sessions
                .find(|it| it.client.as_ref().is_some_and(|it| it.thrift.is_some()))
                .cloned()
        };
        let mut found = self.core.view(find);
        if found.as_ref().is_none_or(|it| it.incarnation.is_none()) {
            self.core.catch_up(caller).await?;
            found = self.core.view(find);
        }
        let session = found.ok_or_else(|| ServiceError::unknown_session(handle))?;
        match self
            .auth
            .act_for(caller.clone(), session.user.parse().ok())
            .await
        {
            Ok(caller) if caller.owns(&session.user) => Ok((session, caller)),
            Err(error) if error.code != ErrorCode::Forbidden => Err(error),
            _ => Err(ServiceError::unknown_session(handle).hidden()),
        }
    }

    /// Records the binary connection over which the client now uses its session; empty for HTTP.
    ///
    /// # Errors
    /// When there is no leader.
    pub async fn record_thrift_connection(
        &self,
        caller: &Caller,
        session: &SessionRecord,
        connection: &str,
    ) -> Result<(), ServiceError> {
        let touch = TouchSession {
            session_id: session.session_id.clone(),
            thrift_connection: Some(connection.to_owned()),
        };
        self.core
            .propose(caller, command::Kind::TouchSession(touch))
            .await
            .map(drop)
    }
}
