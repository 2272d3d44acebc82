//! The messages with which Libra's plug-in in Spark reports and restores the state of a session.

use serde::{Deserialize, Serialize};

use super::pushed_state::PoolSettings;

/// An object of a session, as the plug-in writes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ObjectMessage {
    pub(super) number: u64,
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) value: String,
    pub(super) call: bool,
}

/// Asks the plug-in to restore a session, and to record its changes from then on.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Open {
    pub(super) user: String,
    pub(super) session: String,
    pub(super) act_as: String,
    pub(super) is_clone: bool,
    pub(super) last: u64,
    pub(super) entries: Vec<ObjectMessage>,
    /// The settings under which the entries are restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) settings: Option<PoolSettings>,
}

impl Open {
    /// The request for a session without any state.
    pub(super) fn empty(user: &str, session: &str) -> Self {
        Self {
            user: user.to_owned(),
            session: session.to_owned(),
            ..Self::default()
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ChangesRequest {
    pub(super) user: String,
    pub(super) session: String,
    pub(super) since: u64,
    pub(super) handoff: Option<bool>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Changes {
    pub(super) last: u64,
    pub(super) kept: Vec<u64>,
    pub(super) entries: Vec<ObjectMessage>,
}

/// The response to [`Open`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Opened {
    /// False if the plug-in cannot record the state of this session.
    pub(super) is_tracked: bool,
    pub(super) not_restored: Vec<NotRestored>,
    /// A hash of the server's settings and release. Empty if the coordinator cache must not be used.
    pub(super) environment: String,
}

/// An object that could not be restored.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NotRestored {
    pub(super) what: String,
    pub(super) why: String,
}
