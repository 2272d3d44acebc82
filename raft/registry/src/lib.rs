//! The replicated registry: the state that all nodes share, and `apply`, the only function that changes it.
//!
//! [`Registry::apply`] takes log entries in order. All other public functions only read. A snapshot contains the
//! records ([`libra_proto::registry`]). The indexes are derived from the records, and are built again when a snapshot
//! is restored.
//!
//! | module | subject |
//! |---|---|
//! | [`apply`] | passes each command to its subject; the checks that all commands share |
//! | [`state`] | the records, their indexes, snapshots, and the basic reads |
//! | [`statements`], [`sessions`], [`batches`] | the work of users |
//! | [`pools`] | slots, queues and limits |
//! | [`nodes`], [`servers`] | the coordinators, and the Spark servers |
//! | [`tables`] | locks, commit grants and writers |
//! | [`access`] | users, tokens, grants and policies |
//! | [`cluster`] | settings, setups, and the restore of backups |
//!
//! Each subject has its reads beside its commands. A command is a method of [`apply::Step`], and a read is a method of
//! [`Registry`].
//!
//! **Invariant:** PURE. No runtime, no consensus library, no disk, no clock, no randomness and no hash map: the
//! same entries in the same order give the same state on every node, byte for byte.

mod access;
mod apply;
mod batches;
mod cluster;
mod error;
mod nodes;
mod pools;
mod servers;
mod sessions;
mod state;
mod statements;
mod tables;

#[cfg(test)]
mod tests;

pub use apply::UnsupportedLevel;
pub use batches::records::{MissingReplica, WAITS_FOR_ANSWER};
pub use error::RestoreError;
pub use nodes::reads::{UnderReplicated, UnderReplicatedPage};
pub use pools::waiting::{WaitReason, Waiting};
pub use servers::reads::SessionDemand;
pub use state::Registry;
pub use state::reads::{PoolLoad, StatementCounts, Totals};
pub use state::records::{FEATURE_LEVEL, SHARED_SESSION, holds_slot, session_key};
pub use state::session_kinds::{default_session_name, group_of_default, is_shared_default};
pub use statements::streams::ListedStream;
