//! Named points in the processing of a statement where a test may delay or kill the process, or cause a panic.
//! Without the feature `failpoints`, this module does nothing.
//!
//! With the feature, the environment variable `FAILPOINTS` configures the fail points in the syntax of the crate
//! `fail`, for example `streaming=3*off->return(kill)`: the first three hits of `streaming` do nothing, the fourth
//! ends the process. `return(kill)` ends the process as `kill -9` would, without unwinding or flushing; `panic`
//! panics.

/// The fail points, in the order in which a statement passes them. A cache hit in Spark passes `skipped-not-committed` too.
/// A load of a large file passes `sending-file`.
pub const NAMES: &[&str] = &[
    "session-actor-panic",
    "pool-actor-panic",
    "queued",
    "probed-not-committed",
    "committed-not-sent",
    "sent-not-answered",
    "streaming",
    "cancelling",
    "stored-not-committed",
    "committed-not-released",
];

/// Reads the environment variable `FAILPOINTS`. Call this once, before the first fail point.
#[cfg(feature = "failpoints")]
pub fn configure() {
    // The fail points would be switched off if this value were dropped. They must stay on.
    std::mem::forget(fail::FailScenario::setup());
}

/// Does nothing: this build has no fail points.
#[cfg(not(feature = "failpoints"))]
pub fn configure() {}

/// Runs the configured action of the fail point `name`, if there is one.
#[cfg(feature = "failpoints")]
pub fn hit(name: &str) {
    fail::fail_point!(name, |_| std::process::abort());
}

/// Does nothing: this build has no fail points.
#[cfg(not(feature = "failpoints"))]
#[inline]
pub fn hit(_name: &str) {}
