//! Writes to tables: their locks, and what happens when a writer's Spark server is lost.

mod fencing;
pub(crate) mod lock_requests;
pub(crate) mod locks;
pub(crate) mod recovery;
