//! The replicated registry: the state that all nodes share, and `apply`, the only function that changes it.
//!
//! [`Registry::apply`] takes log entries in order. All other public functions only read. A snapshot contains the
//! records ([`libra_proto::registry`]). The indexes are derived from the records, and are built again when a snapshot
//! is restored.
//!
//! **Invariant:** PURE. No runtime, no consensus library, no disk, no clock, no randomness and no hash map: the
//! same entries in the same order give the same state on every node, byte for byte.

mod apply;
mod backup_records;
mod batch_index;
mod batches;
mod budgets;
mod cluster;
mod coordinator_cache;
mod default_sessions;
mod demand;
mod error;
mod express;
mod idempotency;
mod index_maps;
mod indexes;
mod lineage;
mod locks;
mod lost_state;
mod placement;
mod policies;
mod pool_limits;
mod queries;
mod records;
mod replica_placement;
mod reservations;
mod result_cache;
mod retention;
mod servers;
mod session_kinds;
mod snapshot;
mod state;
mod statement_limits;
mod streams;
mod update;
mod users;
mod waiting;
mod writers;

#[cfg(any(test, feature = "simulation"))]
mod testing;
#[cfg(test)]
mod tests;

pub use apply::UnsupportedLevel;
pub use batches::{MissingReplica, WAITS_FOR_ANSWER};
pub use cluster::{UnderReplicated, UnderReplicatedPage};
pub use error::RestoreError;
pub use queries::{PoolLoad, StatementCounts, Totals};
pub use records::{FEATURE_LEVEL, SHARED_SESSION, holds_slot, session_key};
pub use servers::SessionDemand;
pub use session_kinds::{default_session_name, group_of_default, is_shared_default};
pub use state::Registry;
pub use streams::ListedStream;
pub use waiting::{WaitReason, Waiting};
