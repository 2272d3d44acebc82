//! Spark servers and server groups.
//!
//! A session's `server` is the name under which its statements queue. Mostly it is the id of a shared server.

use crate::admin::ServerGroupKind;
use crate::registry::{
    BatchRecord, Mode, PoolRecord, ServerAction, ServerGroupSettings, ServerKind, ServerRecord,
    ServerState, SessionRecord, SessionState, Sharing,
};

/// The server group of all pools that name none.
pub const DEFAULT_GROUP: &str = "default";
/// After this many failed starts in a row, a group without a server reports Spark's error to waiting clients.
pub const MAX_FAILED_STARTS: u32 = 3;

const SUSPENDED_PREFIX: &str = "group/";
const EXCLUSIVE_PREFIX: &str = "session/";
/// For how long a client's call counts as waiting for a server. A call waits for 50 s, and clients pause up to 60 s
/// before they retry.
const CALL_COUNTS_FOR_MS: u64 = 120_000;
/// How long an owner tries to move a session for load balancing.
const MOVE_TIMEOUT_MS: u64 = 10_000;

/// The name of the group in a record's field `server_group`.
pub fn group_name(stored: &str) -> &str {
    if stored.is_empty() {
        DEFAULT_GROUP
    } else {
        stored
    }
}

/// The opposite of [`group_name`]. Records leave the name of the group `default` empty.
pub fn stored_group(name: &str) -> String {
    if name == DEFAULT_GROUP { "" } else { name }.to_owned()
}

/// The placeholder that a suspended session of this group has instead of a server name.
pub fn suspended_server_name(group: &str) -> String {
    format!("{SUSPENDED_PREFIX}{group}")
}

/// The name of a session's exclusive server. It stays the same when the server is replaced.
pub fn exclusive_name(session: &str) -> String {
    format!("{EXCLUSIVE_PREFIX}{session}")
}

/// The opposite of [`exclusive_name`]. `None` for other names.
pub fn session_of_server(server: &str) -> Option<&str> {
    server.strip_prefix(EXCLUSIVE_PREFIX)
}

/// Name of a Spark setting of each exclusive server. Its value is a hash of the Spark settings in the configuration
/// file. New sessions do not use a spare server that was launched with a different hash.
pub const FILE_HASH_KEY: &str = "spark.libra.settings";
/// The value of [`FILE_HASH_KEY`] begins with this if the server was created with `run-as: user`.
pub const AS_USER_PREFIX: &str = "user-";

impl ServerRecord {
    /// Whether the server was created to reach Hadoop as the user of its session.
    pub fn runs_as_user(&self) -> bool {
        let hash = self.conf.get(FILE_HASH_KEY);
        hash.is_some_and(|it| it.starts_with(AS_USER_PREFIX))
    }

    /// Where an operator finds the process of a launched server: `host 10.0.0.7, driver driver-17`. Empty for a fixed
    /// server, and before the launch.
    pub fn location(&self) -> String {
        let driver = self.driver.as_ref();
        describe_location(
            driver.map_or("", |it| &it.host),
            self.launch.as_ref().map_or("", |it| &it.submission),
            driver.map_or("", |it| &it.spark_application_id),
        )
    }
}

impl BatchRecord {
    /// Whether the batch was cancelled or has timed out. Such a batch may still run.
    pub fn must_stop(&self) -> bool {
        self.cancel_requested_at_ms != 0 || self.timed_out_at_ms != 0
    }

    /// Returns the location of the batch's driver, for operators. It is empty before the launch.
    pub fn location(&self) -> String {
        describe_location(
            "",
            self.launch.as_ref().map_or("", |it| &it.submission),
            self.driver.as_ref().map_or("", |it| &it.application_id),
        )
    }
}

fn describe_location(host: &str, driver: &str, application: &str) -> String {
    let parts = [
        ("host", host),
        ("driver", driver),
        ("Spark application", application),
    ];
    let known = parts.iter().filter(|(_, value)| !value.is_empty());
    let known: Vec<_> = known
        .map(|(name, value)| format!("{name} {value}"))
        .collect();
    known.join(", ")
}

impl PoolRecord {
    /// The name of its server group.
    pub fn group(&self) -> &str {
        group_name(&self.server_group)
    }
}

impl SessionRecord {
    /// The name of its server group.
    pub fn group(&self) -> &str {
        group_name(&self.server_group)
    }

    /// Whether the session lives without a server. Its state is in the registry.
    pub fn is_suspended(&self) -> bool {
        self.state() == SessionState::Starting && self.server.starts_with(SUSPENDED_PREFIX)
    }

    /// Whether the session is closing or closed only to make room for another session. The client's next call resumes
    /// it.
    pub fn is_displaced(&self) -> bool {
        matches!(self.state(), SessionState::Closing | SessionState::Closed)
            && self.client.as_ref().is_some_and(|it| it.is_displaced)
    }

    /// Whether a close still changes something after the session's end: it discards kept state, or the record of a loss.
    pub fn has_remains(&self) -> bool {
        self.is_displaced()
            || self.has_state
            || self.lost_state.is_some()
            || self.lost_schema.is_some()
    }

    /// Whether the client has recently made a call, other than a statement, that waits for a server.
    pub fn has_waiting_call(&self, now_ms: u64) -> bool {
        self.called_at_ms != 0 && now_ms < self.called_at_ms.saturating_add(CALL_COUNTS_FOR_MS)
    }

    /// The server to which the session should move now, for load balancing.
    pub fn pending_move(&self, now_ms: u64) -> Option<&str> {
        let is_pending = !self.move_target.is_empty()
            && self.move_target != self.server
            && now_ms < self.placed_at_ms.saturating_add(MOVE_TIMEOUT_MS);
        is_pending.then_some(&self.move_target)
    }
}

impl ServerRecord {
    /// The name of its server group.
    pub fn group(&self) -> &str {
        group_name(&self.server_group)
    }

    /// The record of a server that somebody else runs at `address`, in the group `default`.
    pub fn fixed(address: &str) -> Self {
        Self {
            id: address.to_owned(),
            kind: ServerKind::Fixed.into(),
            state: ServerState::Ready.into(),
            warm: true,
            ..Self::default()
        }
    }

    pub fn is_fixed(&self) -> bool {
        self.kind() == ServerKind::Fixed
    }

    pub fn is_elastic(&self) -> bool {
        self.kind() == ServerKind::Elastic
    }

    pub fn is_exclusive(&self) -> bool {
        self.kind() == ServerKind::Exclusive
    }

    pub fn is_ending(&self) -> bool {
        self.state() == ServerState::Ending
    }

    /// Whether it is an exclusive server that waits for its session.
    pub fn is_spare(&self) -> bool {
        self.is_exclusive() && self.session_id.is_empty() && !self.is_ending()
    }

    /// Whether it is a shared server that may get more sessions.
    pub fn takes_sessions(&self) -> bool {
        !self.is_exclusive() && self.state() == ServerState::Ready && !self.draining
    }

    /// The name under which the statements of its sessions queue.
    pub fn name(&self) -> String {
        match self.session_id.as_str() {
            "" => self.id.clone(),
            session => exclusive_name(session),
        }
    }

    /// What the server lacks before it can run statements; empty if it lacks nothing.
    pub fn waits_for(&self) -> &str {
        match (self.state(), &self.launch, &self.driver) {
            (ServerState::Starting, Some(launch), _) => &launch.waits_for,
            (ServerState::Ready, _, Some(driver)) if driver.lacks_executors => {
                "a worker with enough free cores and memory for an executor"
            }
            _ => "",
        }
    }
}

impl crate::registry::ServerGroupRecord {
    /// Whether all users share the session `default`, although no command has asked for that.
    pub fn is_shared_without_command(&self) -> bool {
        let settings = self.settings.as_ref();
        settings.is_some_and(|it| it.sharing() == Sharing::Shared)
            && !self.has_sharing_from_command()
    }

    /// Whether a command has set the sharing level. For a record that does not say, each command may have done so.
    pub fn has_sharing_from_command(&self) -> bool {
        self.is_sharing_from_command.unwrap_or(!self.from_file)
    }
}

impl Sharing {
    /// The words for the levels, in the order of their numbers.
    pub const LABELS: &'static [&'static str] = &[
        "auto",
        "shared",
        "per-user",
        "per-session",
        "server-per-user",
        "server-per-session",
    ];

    /// The word for the level in the APIs, such as `per-user`.
    pub fn label(self) -> &'static str {
        Self::LABELS[self as usize]
    }

    /// The session mode to which the level belongs. `None` for `Auto`, which fits both.
    pub fn mode(self) -> Option<Mode> {
        match self {
            Self::Auto => None,
            Self::Shared | Self::PerUser | Self::ServerPerUser => Some(Mode::Shared),
            Self::PerSession | Self::ServerPerSession => Some(Mode::Isolated),
        }
    }

    /// Whether each server belongs to one session, and ends with it. With `ServerPerUser`, that is the user's default
    /// session, and the user's other sessions run on its server too.
    pub fn is_exclusive(self) -> bool {
        matches!(self, Self::ServerPerUser | Self::ServerPerSession)
    }

    /// Resolves `Auto` to `of_default`, the sharing level of the group `default`. Other levels stay as they are.
    /// Exclusive servers are not inherited: `ServerPerUser` becomes `PerUser`, and `ServerPerSession` becomes
    /// `PerSession`.
    #[must_use]
    pub fn or_inherited(self, of_default: Self) -> Self {
        match (self, of_default) {
            (Self::Auto, Self::ServerPerUser) => Self::PerUser,
            (Self::Auto, Self::ServerPerSession) => Self::PerSession,
            (Self::Auto, level) | (level, _) => level,
        }
    }
}

impl ServerGroupSettings {
    /// The kind of servers that follows from source and sharing level.
    pub fn kind(&self) -> ServerGroupKind {
        if self.has_addresses {
            ServerGroupKind::Fixed
        } else if self.is_exclusive() {
            ServerGroupKind::Exclusive
        } else {
            ServerGroupKind::Elastic
        }
    }

    pub fn is_elastic(&self) -> bool {
        self.kind() == ServerGroupKind::Elastic
    }

    pub fn is_exclusive(&self) -> bool {
        self.sharing().is_exclusive()
    }
}

impl crate::admin::ServerState {
    /// The word for the state in the APIs, such as `warming`.
    pub fn label(self) -> String {
        let name = self.as_str_name().trim_start_matches("SERVER_STATE_");
        name.to_ascii_lowercase()
    }
}

impl ServerAction {
    /// The word for the action in the APIs, such as `started`.
    pub fn label(self) -> String {
        let name = self.as_str_name().trim_start_matches("SERVER_ACTION_");
        name.to_ascii_lowercase()
    }
}
