//! The session `default` in SHARED mode. The sharing level says whether all users share it, or each user
//! has their own. In the registry, Ann's own has the id `default@ann`.
//!
//! Each further server group has a `default` of its own, such as `default.bi`. The pool of a statement selects it.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_proto::registry::{CreateSession, SessionRecord, SessionState, Submit, command};
use libra_proto::types::{DEFAULT_GROUP, SessionId, UserName};
use libra_raft::registry::{Registry, SHARED_SESSION, default_session_name};

use crate::sessions::names::{name_for, names_default, session_id_of};
use crate::{Caller, ErrorCode, ServiceError, SessionService, SessionSnapshot};

fn own_default_id(caller: &Caller, group: &str) -> Result<SessionId, ServiceError> {
    session_id_of(&caller.user, &default_session_name(group))
        .ok_or_else(|| ServiceError::internal("a session has no valid id"))
}

impl SessionService {
    /// Whether each user has a session `default` of their own in the server group.
    pub fn has_default_per_user(&self, group: &str) -> bool {
        self.core.view(|it| it.has_default_per_user(group))
    }

    /// Whether `id` means the caller's `default` session in this server group. Callers without a login may also use the
    /// registry's id, because that is the id they see.
    pub(crate) fn means_default(&self, caller: &Caller, id: &SessionId, group: &str) -> bool {
        let name = if self.has_default_per_user(group) {
            name_for(&caller.user, id.as_str())
        } else {
            id.as_str()
        };
        name == SHARED_SESSION || name == default_session_name(group)
    }

    /// Reads a session like [`Self::session`]. Clients expect that `default` always exists in SHARED mode. So this call
    /// creates it if the caller has none yet.
    ///
    /// # Errors
    /// When there is no such session, the caller's `default` is refused, or there is no leader.
    pub async fn session_or_new_default(
        &self,
        caller: &Caller,
        name: &SessionId,
    ) -> Result<SessionSnapshot, ServiceError> {
        let error = match self.session(caller, name).await {
            Err(error) if error.code == ErrorCode::SessionNotFound => error,
            other => return other,
        };
        let may_create =
            name.as_str() == SHARED_SESSION && caller.may_run().is_ok() && !caller.accepts_stale;
        if !may_create || !self.core.view(|registry| names_default(registry, name)) {
            return Err(error);
        }
        let Some(create) = self.default_session_command(caller, DEFAULT_GROUP)? else {
            return Err(error);
        };
        match self
            .core
            .propose(caller, command::Kind::CreateSession(create))
            .await
        {
            // These two errors mean that another request has created the session, or has changed the setting.
            Err(error)
                if !matches!(error.code, ErrorCode::SessionTaken | ErrorCode::ModeShared) =>
            {
                Err(error)
            }
            _ => self.session(caller, name).await,
        }
    }

    /// The caller's own `default` in the group. Creates it if it is not live.
    pub(crate) async fn own_default(
        &self,
        caller: &Caller,
        group: &str,
    ) -> Result<SessionRecord, ServiceError> {
        let id = own_default_id(caller, group)?;
        self.until_closed(&id, caller.leader_deadline()).await;
        if self.is_live(&id) {
            self.touch_client_session(&id).await;
        } else if let Some(create) = self.default_session_command(caller, group)? {
            let create = command::Kind::CreateSession(create);
            match self.core.propose(caller, create).await {
                Err(error) if error.code != ErrorCode::SessionTaken => return Err(error),
                _ => {}
            }
        }
        self.client_session(&id)
            .filter(|it| it.user == caller.user.as_str())
            .ok_or_else(|| ServiceError::unknown_session(&id))
    }

    /// Directs the statement to the session that `default` means for the caller now.
    pub(crate) fn send_to_default(
        &self,
        caller: &Caller,
        submit: &mut Submit,
    ) -> Result<(), ServiceError> {
        let group = self.pools.group_for(caller, &submit.pool);
        let create = self.default_session_command(caller, &group)?;
        let shared = default_session_name(&group);
        let own = session_id_of(&caller.user, &shared)
            .map(String::from)
            .unwrap_or_default();
        let is_own = create.as_ref().is_some_and(|it| it.session_id == own);
        (submit.session_id, submit.other_default) =
            if is_own { (own, shared) } else { (shared, own) };
        submit.create_if_missing = create.map(Box::new);
        Ok(())
    }

    /// The command that creates the caller's `default`. `None` for the shared session of the group `default`, which the
    /// nodes keep open, unless it is missing after a change of the sharing level.
    fn default_session_command(
        &self,
        caller: &Caller,
        group: &str,
    ) -> Result<Option<CreateSession>, ServiceError> {
        let name = default_session_name(group);
        let is_missing = |registry: &Registry| {
            let session = name.parse().ok().and_then(|id| registry.session(&id));
            session
                .is_none_or(|it| matches!(it.state(), SessionState::Closing | SessionState::Closed))
        };
        let (id, user, timeout) = if self.has_default_per_user(group) {
            let id = own_default_id(caller, group)?;
            (
                id.into(),
                caller.user.clone(),
                self.client_idle_timeout(group),
            )
        } else if group != DEFAULT_GROUP
            || self
                .core
                .view(|it| it.has_shared_session() && is_missing(it))
        {
            (name, UserName::anonymous(), Some(Duration::ZERO))
        } else {
            return Ok(None);
        };
        self.create_command(id, &user, group, BTreeMap::new(), timeout)
            .map(Some)
    }
}
