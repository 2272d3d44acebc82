//! The state of a Spark session, such as its settings and temporary views. Libra's plug-in in Spark reads and restores
//! it (`coordinator/spark-plugin`, class `SessionStates`).

use std::time::Duration;

use libra_proto::registry::{
    SessionObject, SessionStateChange, SessionStateRecord, StatementError,
};
use libra_proto::types::{ErrorClass, MAX_SESSION_STATE_BYTES, lost_views};
use prost::Message as _;

use super::context::Unusable;
use super::error::{SparkError, SparkErrorKind};
use super::plugin_protocol::Call;
use super::session::SparkSession;
use super::session_messages::{Changes, ChangesRequest, ObjectMessage, Open, Opened};

/// Timeout for restoring a session. Spark must analyze each view that was created from a DataFrame again.
const RESTORE_LIMIT: Duration = Duration::from_secs(60);
/// Timeout for the plug-in's report of changes, after which the statement fails. The plug-in stores uploads and keys
/// during this call, and the first such call takes seconds on a new server.
pub(super) const CHANGES_LIMIT: Duration = Duration::from_secs(60);
/// Timeout for that report during a move. It is short, because the session's calls are refused meanwhile. A failed move
/// is tried again.
const HANDOFF_LIMIT: Duration = Duration::from_secs(3);
/// Timeout for the question whether an operation is analyzed. The caller asks again.
const ANALYSIS_LIMIT: Duration = Duration::from_secs(3);

/// The kinds of state that can affect a statement which does not name them.
const AMBIENT_KINDS: [&str; 3] = ["schema", "path", "setting"];

/// The outcome of [`SparkSession::restore_state`].
#[derive(Debug, Default)]
pub struct Restored {
    /// The objects that could not be restored, with the reasons. Empty if there are none.
    pub losses: String,
    /// Whether the current schema and the settings were restored.
    pub lacks_only_objects: bool,
    /// A hash of the server's settings and release. Empty if the coordinator cache must not be used.
    pub environment: String,
}

impl SparkSession {
    /// Restores the state that the session had in another Spark session. From then on, the plug-in records changes.
    /// `user` owns the views and functions. `is_clone` means that the state comes from another session, which stays
    /// open. Views are analyzed with the settings of `settings_pool`, if it is not empty.
    /// Returns `None` if Spark has no plug-in that can restore a state.
    ///
    /// # Errors
    /// When Spark gives no answer in time, the session is gone, or the plug-in is required and missing.
    pub async fn restore_state(
        &self,
        user: &str,
        state: Option<&SessionStateRecord>,
        is_clone: bool,
        settings_pool: &str,
    ) -> Result<Option<Restored>, SparkError> {
        let objects = state.into_iter().flat_map(|state| &state.objects);
        let request = Open {
            act_as: user.to_owned(),
            is_clone,
            settings: self
                .client()
                .state()
                .and_then(|it| it.settings.get(settings_pool).cloned()),
            last: state.map_or(0, |state| state.last),
            entries: objects.map(message_of).collect(),
            ..Open::empty(self.user_id(), &self.session_id())
        };
        // The plug-in replays calls with the privileges of their senders, and a new server knows no privileges yet.
        if !request.entries.is_empty()
            && let Some(pushed) = self.client().state()
        {
            self.client().push_if_behind(&pushed).await?;
        }
        let call = Call::OpenSession(&request);
        let client = self.client().for_absent_user(user);
        let opened = client.call_plugin::<Option<Opened>>(call, RESTORE_LIMIT);
        let opened = match opened.await? {
            Some(Some(opened)) if opened.is_tracked => opened,
            Some(None) => return Err(self.is_gone()),
            Some(Some(_)) => return Ok(None),
            None => {
                client.forget_plugin();
                let Some(Unusable { problem, remedy }) = client.missing_plugin() else {
                    return Ok(None);
                };
                let server = client.address().name();
                let message =
                    format!("Libra cannot use {server}: {problem}. An operator can help: {remedy}");
                return Err(SparkError::rejected(&message));
            }
        };
        let is_too_large = state.is_some_and(|state| state.too_large);
        let is_ambient = |what: &str| AMBIENT_KINDS.iter().any(|kind| what.starts_with(kind));
        let lacks_only_objects =
            !is_too_large && !opened.not_restored.iter().any(|it| is_ambient(&it.what));
        let losses = if is_too_large {
            "its state was too large to keep".to_owned()
        } else {
            let failed = opened
                .not_restored
                .iter()
                .map(|it| format!("{}: {}", it.what, it.why));
            failed.collect::<Vec<_>>().join("; ")
        };
        Ok(Some(Restored {
            losses,
            lacks_only_objects,
            environment: opened.environment,
        }))
    }

    /// Asks the plug-in what has changed in the session since the state `known`. The session must have been opened with
    /// [`SparkSession::restore_state`].
    ///
    /// # Errors
    /// When Spark gives no answer in time, or no longer has the session.
    pub async fn state_changes(
        &self,
        known: Option<&SessionStateRecord>,
    ) -> Result<SessionStateChange, SparkError> {
        self.ask_for_changes(known, None).await
    }

    /// Like [`SparkSession::state_changes`], for a session that moves to another server. If `moves` is true, the plug-in
    /// first begins to refuse new statements and settings of the session, for 30 s. If it is false, the move has failed,
    /// and the refusals end.
    ///
    /// # Errors
    /// As [`SparkSession::state_changes`].
    pub async fn hand_off(
        &self,
        known: Option<&SessionStateRecord>,
        moves: bool,
    ) -> Result<SessionStateChange, SparkError> {
        self.ask_for_changes(known, Some(moves)).await
    }

    async fn ask_for_changes(
        &self,
        known: Option<&SessionStateRecord>,
        handoff: Option<bool>,
    ) -> Result<SessionStateChange, SparkError> {
        let request = self.changes_request(known, handoff);
        let limit = handoff.map_or(CHANGES_LIMIT, |_| HANDOFF_LIMIT);
        let call = Call::SessionChanges(&request);
        let changes = self.client().call_plugin(call, limit).await?;
        self.change_of(&request, changes.flatten())
    }

    pub(super) fn changes_request(
        &self,
        known: Option<&SessionStateRecord>,
        handoff: Option<bool>,
    ) -> ChangesRequest {
        let since = known.filter(|known| !known.too_large);
        ChangesRequest {
            user: self.user_id().to_owned(),
            session: self.session_id(),
            since: since.map_or(0, |known| known.last),
            handoff,
        }
    }

    /// Converts the plug-in's answer. It has none if it does not know the session.
    pub(super) fn change_of(
        &self,
        request: &ChangesRequest,
        changes: Option<Changes>,
    ) -> Result<SessionStateChange, SparkError> {
        let changes = changes.ok_or_else(|| self.is_gone())?;
        let mut change = SessionStateChange {
            spark_session_id: self.session_id(),
            since: request.since,
            last: changes.last,
            kept: changes.kept,
            objects: changes.entries.into_iter().map(object_of).collect(),
            too_large: false,
        };
        // The command that carries this change must fit into the registry's log.
        if change.encoded_len() as u64 > MAX_SESSION_STATE_BYTES {
            change.objects = lost_views(&change.objects);
            change.too_large = true;
        }
        Ok(change)
    }

    /// Whether a change of the session can no longer alter what the operation means. False if Spark does not say so.
    pub(crate) async fn is_analyzed(&self, operation_id: &str) -> bool {
        let attempt = format!("{}/{operation_id}/{}", self.session_id(), self.user_id());
        let call = Call::IsAnalyzed(&attempt);
        let answer = self.client().call_plugin(call, ANALYSIS_LIMIT).await;
        matches!(answer, Ok(Some(true)))
    }

    /// The error if the plug-in does not know the session, because Spark was restarted.
    fn is_gone(&self) -> SparkError {
        let message = self.client().at_server("the Spark session is gone");
        SparkError::local(SparkErrorKind::SessionNotFound, &message)
    }
}

/// The error for a statement that has succeeded but whose changes to the session are unknown, because Spark was lost.
pub fn unknown_changes(reason: &str) -> StatementError {
    let message = "Spark was lost before it reported how the statement changed the session";
    ErrorClass::OutcomeUnknown.error(format!("{message}: {reason}"))
}

fn message_of(object: &SessionObject) -> ObjectMessage {
    ObjectMessage {
        number: object.number,
        kind: object.kind.clone(),
        name: object.name.clone(),
        value: object.value.clone(),
        call: object.is_call,
    }
}

fn object_of(message: ObjectMessage) -> SessionObject {
    SessionObject {
        number: message.number,
        kind: message.kind,
        name: message.name,
        value: message.value,
        is_call: message.call,
    }
}
