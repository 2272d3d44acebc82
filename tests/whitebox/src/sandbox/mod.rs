//! A registry in memory, without Raft and disk, for tests of the actors. It uses the real state
//! machine behind the real interface.
//!
//! **Invariant:** commands have the same effects as in a cluster. Only consensus is missing.

mod feed;
mod registry;
mod requests;
mod spark;

pub use registry::{Committed, MemoryRegistry};
pub use requests::{
    cancel, finish, open_session, orphan_stopped, pool, put_pool, settings, submit,
};
pub use spark::PretendSpark;
