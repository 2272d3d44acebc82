//! Copies results to other nodes, while the results are written and afterwards.
//!
//! - `set`: manages all copies of one result, on its *owner*, which is the node that writes the result. `pump`: the
//!   task that sends one of these copies.
//! - `receive`, `copy_file`, `frames`: receive a copy, on the other nodes.
//! - `search`, `fetch`: a new owner finds and fetches the longest copy. `fetch` also copies sealed files to more nodes.
//!
//! **Invariant:** a copy only grows without gaps, and never by data from a writer of an older epoch. A node becomes a
//! holder only when the whole file is durable on its disk. A copy that makes no progress within the timeout is given
//! up.

mod copy_file;
mod fetch;
mod frames;
mod pump;
mod receive;
mod search;
mod set;

#[cfg(test)]
mod tests;

pub use fetch::CopyError;
pub(crate) use receive::IncomingCopy;
pub(crate) use set::Copies;
