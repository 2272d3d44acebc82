//! Replicates results to other nodes, while the results are written and afterwards.
//!
//! - `set`: manages all replicas of one result, on its *owner*, which is the node that writes the result. `pump`: the
//!   task that sends one of these replicas.
//! - `receive`, `replica_file`, `frames`: receive a replica, on the other nodes.
//! - `search`, `fetch`: a new owner finds and fetches the longest replica. `fetch` also replicates sealed files.
//!
//! **Invariant:** a replica only grows without gaps, and never by data from a writer of an older epoch. The manifest
//! lists a replica only when the whole file is durable. A replica that makes no progress within the timeout is given
//! up.

mod fetch;
mod frames;
mod pump;
mod receive;
mod replica_file;
mod search;
mod set;

#[cfg(test)]
mod tests;

pub use fetch::ReplicationError;
pub(crate) use receive::IncomingReplica;
pub(crate) use set::ReplicaSet;
