//! Methods of the generated event types.

use std::fmt;

use crate::events::event::Kind;
use crate::events::{EventKind, StatementState};
use crate::registry;

impl Kind {
    /// The kind of the event. Readers can filter events by kind.
    pub fn kind(&self) -> EventKind {
        match self {
            Self::LeaderElected(_) => EventKind::LeaderElected,
            Self::MembersChanged(_) => EventKind::MembersChanged,
            Self::NodeRegistered(_) => EventKind::NodeRegistered,
            Self::NodeStateChanged(_) => EventKind::NodeStateChanged,
            Self::NodeRemoved(_) => EventKind::NodeRemoved,
            Self::FailedOver(_) => EventKind::FailedOver,
            Self::SessionCreated(_) => EventKind::SessionCreated,
            Self::SessionOpened(_) => EventKind::SessionOpened,
            Self::SessionMoved(_) => EventKind::SessionMoved,
            Self::SessionReset(_) => EventKind::SessionReset,
            Self::SessionEnded(_) => EventKind::SessionEnded,
            Self::StatementAccepted(_) => EventKind::StatementAccepted,
            Self::StatementStarted(_) => EventKind::StatementStarted,
            Self::StatementEnded(_) => EventKind::StatementEnded,
            Self::BatchAccepted(_) => EventKind::BatchAccepted,
            Self::BatchRestarting(_) => EventKind::BatchRestarting,
            Self::BatchEnded(_) => EventKind::BatchEnded,
            Self::PoolChanged(_) => EventKind::PoolChanged,
            Self::PoolRemoved(_) => EventKind::PoolRemoved,
            Self::SettingsChanged(_) => EventKind::SettingsChanged,
            Self::FeatureLevelRaised(_) => EventKind::FeatureLevelRaised,
            Self::Restored(_) => EventKind::Restored,
            Self::ServerChanged(_) => EventKind::ServerChanged,
            Self::ServerRemoved(_) => EventKind::ServerRemoved,
            Self::ServerGroupChanged(_) => EventKind::ServerGroupChanged,
            Self::TokenCreated(_) => EventKind::TokenCreated,
            Self::TokenRevoked(_) => EventKind::TokenRevoked,
            Self::GroupChanged(_) => EventKind::GroupChanged,
            Self::UserChanged(_) => EventKind::UserChanged,
            Self::GrantsChanged(_) => EventKind::GrantsChanged,
            Self::PolicyChanged(_) => EventKind::PolicyChanged,
            Self::OwnerChanged(_) => EventKind::OwnerChanged,
            Self::RangerChanged(_) => EventKind::RangerChanged,
        }
    }

    /// The session that the event concerns; `None` for events that concern no session.
    pub fn session_id(&self) -> Option<&str> {
        match self {
            Self::SessionCreated(it) => Some(&it.session_id),
            Self::SessionOpened(it) => Some(&it.session_id),
            Self::SessionMoved(it) => Some(&it.session_id),
            Self::SessionReset(it) => Some(&it.session_id),
            Self::SessionEnded(it) => Some(&it.session_id),
            Self::StatementAccepted(it) => Some(&it.session_id),
            Self::StatementStarted(it) => Some(&it.session_id),
            Self::StatementEnded(it) => Some(&it.session_id),
            _ => None,
        }
    }
}

impl StatementState {
    /// Whether a statement in this state has reached its end.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Cancelled)
    }
}

impl fmt::Display for StatementState {
    /// Writes the state as in the APIs, such as `running`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.as_str_name().trim_start_matches("STATEMENT_STATE_");
        f.write_str(&name.to_ascii_lowercase())
    }
}

impl From<registry::StatementState> for StatementState {
    fn from(state: registry::StatementState) -> Self {
        match state {
            registry::StatementState::Unspecified => Self::Unspecified,
            registry::StatementState::Queued => Self::Queued,
            registry::StatementState::Running => Self::Running,
            registry::StatementState::Succeeded => Self::Succeeded,
            registry::StatementState::Failed => Self::Failed,
            registry::StatementState::Cancelled => Self::Cancelled,
        }
    }
}
