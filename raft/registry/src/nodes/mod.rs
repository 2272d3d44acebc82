//! Nodes, and what is placed on them.
//!
//! Commands: [`lifecycle`] and [`replicas`]. Reads: [`reads`]. [`placement`] chooses the owner of a session, and
//! [`replica_placement`] chooses the nodes that store a result.

mod lifecycle;
pub(crate) mod placement;
pub(crate) mod reads;
mod replica_placement;
mod replicas;
