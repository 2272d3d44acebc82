//! REST clients that work while coordinators fail. Their calls go to all coordinators in turn.
//!
//! - [`client`], [`calls`]: run all kinds of statements, and record every call with its response.
//! - [`once`]: retry each request at most once, and must then see no errors.
//!
//! **Invariant:** each call is recorded as [`crate::evidence`], whatever its outcome.

pub(crate) mod calls;
pub(crate) mod client;
mod once;
pub(crate) mod targets;

pub use once::{RetryingClients, Tally};
