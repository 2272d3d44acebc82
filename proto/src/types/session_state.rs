//! Constants for the state of Spark sessions, which the registry keeps.

/// Maximum size of the state of one session, in bytes.
pub const MAX_SESSION_STATE_BYTES: u64 = 4 << 20;
/// The kind of an object that Libra cannot restore on another Spark server. The value of the object says why.
pub const LOST_OBJECT: &str = "lost";
