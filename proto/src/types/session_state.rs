//! Constants for the state of Spark sessions, which the registry keeps.

use crate::registry::{Incarnation, SessionRecord, StatementRecord};

/// Maximum size of the state of one session, in bytes.
pub const MAX_SESSION_STATE_BYTES: u64 = 4 << 20;
/// The kind of an object that Libra cannot restore on another Spark server. The value of the object says why.
pub const LOST_OBJECT: &str = "lost";

impl StatementRecord {
    /// The Spark session in which the statement runs: that of `session`, unless the session has left the statement behind
    /// on a drained server. `None` while the session has no Spark session.
    pub fn incarnation_in<'a>(&'a self, session: &'a SessionRecord) -> Option<&'a Incarnation> {
        self.left_behind_in
            .as_deref()
            .or(session.incarnation.as_ref())
    }
}

/// The kind of a session's object that says that the session has cached data on its server.
pub const CACHE_OBJECT: &str = "cache";

/// The kind of a session's object that names a file that its client has uploaded.
pub const UPLOAD_OBJECT: &str = "upload";

impl crate::registry::SessionObject {
    /// Whether the plug-in has encrypted the value with the key in its shared directory.
    pub fn is_encrypted(&self) -> bool {
        self.value.starts_with("encrypted:")
    }
}
