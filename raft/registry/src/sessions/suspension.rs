//! Sessions in server groups: which group a session gets, and how it is suspended and placed.

use libra_proto::registry::{
    CreateSession, Incarnation, Mode, PlaceSession, Rejection, RejectionCode, SessionState,
    SessionStateRecord, Submit, TakeUploads,
};
use libra_proto::types::{
    SECOND_LEVEL, UPLOAD_OBJECT, group_name, session_of_server, stored_group, suspended_server_name,
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::lifecycle::reset_of;
use crate::apply::{Outcome, Step, done, refuse_ended};
use crate::error::reject;
use crate::state::lost_state;
use crate::state::records::SHARED_SESSION;
use crate::state::session_kinds::default_session_name;

/// Maximum number of entries in `used_pools`. Beyond this limit, a session forgets the earliest entries.
const MAX_USED_POOLS: usize = 10_000;
/// Maximum number of ended sessions whose uploads a group remembers, so that its next server can delete them. The
/// uploads of further sessions are not deleted.
const MAX_RELEASED_SESSIONS: usize = 1_000;

impl Step<'_> {
    pub(crate) fn place_session(&mut self, command: &PlaceSession) -> Outcome {
        let id = command.session_id.as_str();
        let session = self.session_at(id, command.epoch)?;
        if !session.state().is_live() {
            return Err(refuse_ended(session));
        }
        self.check_takes_sessions(&command.server, session.group())?;
        let has_nothing_there = session.state() == SessionState::Starting
            && !session.keeps_state
            && session_of_server(&session.server).is_none();
        let moves_now = session.is_suspended()
            || has_nothing_there && self.registry.feature_level() >= SECOND_LEVEL;
        let now = self.now;
        self.registry.update_session(id, |session| {
            session.placed_at_ms = now;
            session.move_target = if moves_now {
                String::new()
            } else {
                command.server.clone()
            };
        });
        if moves_now {
            self.set_server_of(id, &command.server);
        }
        self.session_changed(id);
        Ok(done(true))
    }

    /// Changes the server of a session that has no Spark session, and of its waiting statements.
    fn set_server_of(&mut self, id: &str, server: &str) {
        self.registry.update_session(id, |session| {
            server.clone_into(&mut session.server);
            session.epoch = session.epoch.saturating_add(1);
        });
        for job in self.active_jobs(id) {
            if self
                .statement(job)
                .is_ok_and(|it| it.left_behind_in.is_none())
            {
                self.registry
                    .update_statement(job, |it| server.clone_into(&mut it.server));
                self.statement_changed(job, id);
            }
        }
        self.session_changed(id);
    }

    /// Takes a session off its server without the server's help. A closing session ends.
    pub(crate) fn suspend(&mut self, id: &str, reason: &str) {
        let Ok(session) = self.session(id) else {
            return;
        };
        let server = suspended_server_name(session.group());
        if session.state() != SessionState::Starting {
            let mut reset = reset_of(session, reason);
            if self.registry.is_elastic(session.group()) {
                reset.server.clone_from(&server);
            }
            // This cannot fail: the session has not ended, and an elastic group takes suspended sessions.
            let _ = self.reset_session(&reset);
        }
        if self
            .session(id)
            .is_ok_and(|it| it.state().is_live() && it.server != server)
        {
            self.set_server_of(id, &server);
        }
    }

    /// A call that goes straight to Spark needs a server, although the call is not a statement.
    pub(super) fn record_waiting_call(&mut self, command: &CreateSession) {
        let now = self.now;
        self.registry.amend_session(&command.session_id, |session| {
            let Some(client) = session.client.as_ref().filter(|_| command.needs_server) else {
                return;
            };
            session.has_connect_client |= client.thrift.is_none();
            if session.is_suspended() {
                (session.called_at_ms, session.last_activity_ms) = (now, now);
            }
        });
    }

    /// Records in the server group of the session `id` what the group's suspended sessions may assume about Spark.
    pub(super) fn record_spark_of_group(&mut self, id: &str, incarnation: &Incarnation) {
        let records = &mut self.registry.records;
        let session = records.sessions.get(id);
        if let Some(group) = session.and_then(|it| records.server_groups.get_mut(it.group())) {
            group.spark_version.clone_from(&incarnation.spark_version);
            group.environment.clone_from(&incarnation.environment);
        }
    }

    /// Refuses a statement whose pool belongs to another server group than its session. A pool that the session has
    /// used stays allowed, so a change of the pool breaks no client. Returns true if the session must take the pool's
    /// group, because this is the session's first statement.
    pub(crate) fn check_group_of_pool(
        &self,
        command: &Submit,
        create: Option<&CreateSession>,
    ) -> Result<bool, Rejection> {
        let wanted = self.registry.group_of_pool(&command.pool);
        let refusal = |present: &str| Rejection {
            allowed: vec![wanted.to_owned(), present.to_owned()],
            ..reject(RejectionCode::OtherServerGroup, command.pool.as_str())
        };
        if let Some(group) = create.map(|it| group_name(&it.server_group)) {
            return if group == wanted {
                Ok(false)
            } else {
                Err(refusal(group))
            };
        }
        let session = self.session(&command.session_id)?;
        let has_pool = session
            .client
            .as_ref()
            .is_some_and(|it| it.pool == command.pool);
        if session.group() == wanted || has_pool || session.used_pools.contains(&pool_use(command))
        {
            return Ok(false);
        }
        let is_first = session.used_pools.is_empty() && !self.registry.is_busy(&session.session_id);
        let can_change = session_of_server(&session.server).is_none()
            && command.forwarded.is_none()
            && !self.is_default_of_group(&session.session_id)
            && self.registry.is_elastic(wanted);
        if is_first && can_change {
            Ok(true)
        } else {
            Err(refusal(session.group()))
        }
    }

    fn is_default_of_group(&self, id: &str) -> bool {
        self.session(id)
            .is_ok_and(|it| it.mode() == Mode::Shared && it.client.is_none())
    }

    pub(crate) fn change_group(&mut self, command: &Submit) {
        let group = self.registry.group_of_pool(&command.pool).to_owned();
        self.registry.amend_session(&command.session_id, |session| {
            session.server_group = stored_group(&group)
        });
        self.suspend(
            &command.session_id,
            &format!("its first pool belongs to the server group {group}"),
        );
    }

    /// Records that the user has used the pool in the session. If the pool has changed its group, `default` now means
    /// another session. A user who had state in the earlier session is told, so that no write goes to another schema.
    pub(crate) fn record_pool_use(&mut self, command: &Submit) {
        let (id, used) = (command.session_id.as_str(), pool_use(command));
        if self
            .session(id)
            .is_ok_and(|it| it.used_pools.contains(&used))
        {
            return;
        }
        let suffix = id.find('@').map_or("", |at| &id[at..]);
        let sessions = self
            .registry
            .records
            .sessions
            .range(SHARED_SESSION.to_owned()..);
        let others = sessions.take_while(|(other, _)| other.starts_with(SHARED_SESSION));
        let earlier = others
            .filter(|_| self.is_default_of_group(id))
            .find(|(other, session)| {
                session.used_pools.contains(&used)
                    && **other == default_session_name(session.group()) + suffix
            })
            .map(|(other, it)| (other.clone(), lost_state::concerns(it, &command.user)));
        let (earlier, had_state) = earlier.unwrap_or_default();
        self.registry
            .amend_session(&earlier, |it| it.used_pools.retain(|it| *it != used));
        if !earlier.is_empty() {
            self.session_changed(&earlier);
        }
        let now = self.now;
        self.registry.amend_session(id, |session| {
            if session.used_pools.len() >= MAX_USED_POOLS {
                session.used_pools.remove(0);
            }
            session.used_pools.push(used);
            if had_state {
                let reason = format!(
                    "the pool {} moved to another server group, which has its own `default` session",
                    command.pool
                );
                lost_state::record_loss_of(session, &command.user, &reason, now);
            }
        });
        if had_state {
            self.inherit_lost_views(&earlier, id, &command.user);
        }
    }

    /// A server deletes the uploads of the sessions that end on it. The uploads of a suspended session wait for the
    /// next server.
    pub(super) fn release_uploads(&mut self, id: &str) {
        let records = &mut self.registry.records;
        let session = records
            .sessions
            .get(id)
            .filter(|it| it.server == suspended_server_name(it.group()));
        let group = session.and_then(|it| records.server_groups.get_mut(it.group()));
        let (Some(group), Some(state)) = (group, records.session_states.get(id)) else {
            return;
        };
        let mut uploads = SessionStateRecord::clone(state);
        uploads.objects.retain(|it| it.kind == UPLOAD_OBJECT);
        // A clone gets its reference to the uploads only when it opens.
        let was_open = session.is_some_and(|it| it.keeps_state);
        if was_open
            && !uploads.objects.is_empty()
            && group.released_uploads.len() < MAX_RELEASED_SESSIONS
        {
            group.released_uploads.push(uploads);
        }
    }

    pub(crate) fn take_uploads(&mut self, command: &TakeUploads) -> Outcome {
        let group = self
            .registry
            .records
            .server_groups
            .get_mut(&command.server_group);
        let group = group.filter(|group| {
            command.uploads.is_some() && group.released_uploads.first() == command.uploads.as_ref()
        });
        Ok(done(
            group.map(|it| it.released_uploads.remove(0)).is_some(),
        ))
    }
}

fn pool_use(command: &Submit) -> u64 {
    xxh3_64_with_seed(command.pool.as_bytes(), lost_state::hash_of(&command.user))
}
