//! Writes to tables: their locks, and what happens when a writer's Spark server or client is lost.

mod connections;
mod fencing;
pub(crate) mod lock_requests;
pub(crate) mod locks;
pub(crate) mod recovery;
