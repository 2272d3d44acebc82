//! The limit of sessions in ISOLATED mode. Many clients end without closing their session, so at that limit an idle client
//! session is *displaced*: it is closed, but the registry keeps its settings, and its client's next call resumes it.
//!
//! **Invariant:** a displaced session has no statement, and no state that the registry cannot restore exactly.

use std::collections::BTreeSet;

use libra_proto::registry::{
    CreateSession, Rejection, RejectionCode, SessionRecord, SessionState, SessionStateRecord,
};
use libra_proto::types::THIRD_LEVEL;
use prost::Message as _;

use super::retention::MIN_ABANDONED_IDLE_MS;
use crate::apply::Step;
use crate::apply::limits::Need;
use crate::state::lost_state;
use crate::state::session_kinds::is_of_thrift;

/// A session must be idle for this long. Otherwise two clients could displace each other before either runs a statement.
const MIN_IDLE_MS: u64 = 1_000;
/// The kinds of state that are plain values, so that their restore depends on no table and no file.
const PLAIN_STATE: [&str; 2] = ["setting", "schema"];
/// Maximum size of the state of a displaced session. The state stays in the memory of each node until the record is
/// removed.
const MAX_STATE_BYTES: usize = 16 << 10;

impl Step<'_> {
    /// Returns the sessions that must be displaced before the command's session fits into `limit`; usually none. If the
    /// refusal has `retry_after_ms`, another session can be displaced after that time.
    pub(super) fn sessions_to_displace(
        &self,
        command: &CreateSession,
        limit: u32,
    ) -> Result<Vec<String>, Rejection> {
        let mut chosen = Vec::new();
        let mut candidates = None;
        while let Err(refusal) = self.check_sessions_without(&chosen, command, limit) {
            let candidates = candidates.get_or_insert_with(|| self.displaceable(command));
            // The sessions of others do not count towards the user's share.
            let helps = |it: &SessionRecord| refusal.share == 0 || it.user == command.user;
            let wait_ms = |it| (idle_since_ms(it) + MIN_IDLE_MS).saturating_sub(self.now);
            let next = candidates
                .iter()
                .position(|it| helps(it) && wait_ms(it) == 0);
            let Some(next) = next else {
                let waits = candidates.iter().filter(|it| helps(it));
                return Err(Rejection {
                    retry_after_ms: waits.map(|it| wait_ms(it)).min().unwrap_or(0),
                    ..refusal
                });
            };
            chosen.push(candidates.remove(next));
        }
        Ok(chosen.iter().map(|it| it.session_id.clone()).collect())
    }

    fn check_sessions_without(
        &self,
        displaced: &[&SessionRecord],
        command: &CreateSession,
        limit: u32,
    ) -> Result<(), Rejection> {
        let taken = self.registry.live_session_count() + self.registry.lost_exclusive_servers();
        let user = command.user.as_str();
        let need = Need {
            code: RejectionCode::TooManySessions,
            subject: &command.session_id,
            user,
            limit: limit.into(),
            taken: taken.saturating_sub(displaced.len()) as u64,
            amount: 1,
        };
        self.check_limit(&need, || {
            let is_own = |it: &&SessionRecord| it.user == user && !is_of_thrift(it);
            let own = self.registry.live_sessions().filter(is_own).count();
            own.saturating_sub(displaced.iter().copied().filter(is_own).count()) as u64
        })
    }

    /// The sessions that the command may displace, the longest idle first. A client that has recently worked with
    /// settings is the most likely to return, so its session comes last.
    fn displaceable(&self, command: &CreateSession) -> Vec<&SessionRecord> {
        if self.registry.feature_level() < THIRD_LEVEL {
            return Vec::new();
        }
        let starting = self
            .registry
            .live_sessions()
            .filter(|it| it.state() == SessionState::Starting);
        let clients = starting.filter_map(|it| it.client.as_ref());
        let being_cloned: BTreeSet<_> = clients
            .chain(command.client.as_deref())
            .filter_map(|it| Some(it.clone_of.as_ref()?.session_id.as_str()))
            .collect();
        let is_host = |session: &SessionRecord| {
            !session.exclusive_server_id.is_empty()
                && (session.server == command.server
                    || self.registry.session_count_at(&session.server) > 1)
        };
        let mut found: Vec<_> = self.registry.live_sessions().collect();
        found.retain(|session| {
            self.is_unused(session)
                && self.loses_nothing(session)
                && !is_host(session)
                && !being_cloned.contains(session.session_id.as_str())
        });
        found.sort_by_key(|session| {
            let is_recent = idle_since_ms(session) + MIN_ABANDONED_IDLE_MS > self.now;
            let has_settings = self
                .state_of(session)
                .is_some_and(|it| !it.objects.is_empty());
            (is_recent && has_settings, idle_since_ms(session))
        });
        found
    }

    /// Whether nothing runs in the session, and its client may have left without closing the session.
    fn is_unused(&self, session: &SessionRecord) -> bool {
        // Livy's clients watch the state of their session. A session with a connection ends with that connection.
        let can_resume = session.client.as_ref().is_some_and(|client| {
            client.livy.is_none()
                && client.thrift.is_none()
                && client.connection.is_none()
                && client.clone_of.is_none()
        });
        let jobs = self.registry.index.sessions.get(&session.session_id);
        can_resume
            && (session.state() == SessionState::Open
                || session.is_suspended() && !session.has_waiting_call(self.now))
            && jobs.is_none_or(|it| it.active.is_empty() && it.orphaned_operations.is_empty())
    }

    fn loses_nothing(&self, session: &SessionRecord) -> bool {
        if lost_state::has_loss(session) || session.unreported_change_job != 0 {
            return false;
        }
        if !session.keeps_state {
            // Without the plug-in, only the text of a statement shows that a session has state. But other Spark Connect
            // calls can create state too.
            return !session.has_state && !session.has_connect_client;
        }
        self.state_of(session).is_none_or(|state| {
            let mut present = state.objects.iter().filter(|it| !it.value.is_empty());
            !state.too_large
                && state.encoded_len() <= MAX_STATE_BYTES
                && present.all(|it| PLAIN_STATE.contains(&it.kind.as_str()) && !it.is_encrypted())
        })
    }

    fn state_of(&self, session: &SessionRecord) -> Option<&SessionStateRecord> {
        let states = &self.registry.records.session_states;
        states.get(&session.session_id).map(AsRef::as_ref)
    }

    pub(super) fn displace(&mut self, id: &str) {
        self.keep_state(id);
        self.registry.amend_session(id, |session| {
            if let Some(client) = &mut session.client {
                client.is_displaced = true;
            }
        });
        self.begin_closing(
            id,
            "idle, and closed to make room for a new session; its client's next call resumes it",
        );
    }
}

/// The launch of a server can take longer than [`MIN_IDLE_MS`], so the opening counts as activity.
fn idle_since_ms(session: &SessionRecord) -> u64 {
    let opened_ms = session.incarnation.as_ref().map_or(0, |it| it.opened_at_ms);
    session.last_activity_ms.max(opened_ms)
}
