//! REST clients that work while coordinators fail. Their calls go to all coordinators in turn.
//!
//! - [`client`], [`calls`]: run all kinds of statements, and record what they see.
//! - [`once`]: retry each request at most once, and must then see no errors.
//!
//! **Invariant:** each submit of a [`client`] is recorded as [`crate::evidence`], whatever its outcome.

pub(crate) mod calls;
pub(crate) mod client;
mod once;
pub(crate) mod targets;

pub use once::{RetryingClients, Tally};
