//! Changes the members of the Raft group. Only the leader does this.
//!
//! - [`change`]: adds, promotes and removes members.
//! - [`admit`]: decides who can join, by id, address and store.
//! - [`mod@care`]: repairs the membership without a request from an operator.
//! - [`full`]: transfers leadership if the leader's disk is full.
//!
//! **Invariant:** a node whose store was wiped never continues its old membership. The old membership is removed
//! first, then the node joins as a new member, at first as a learner. Only a node with the same address may cause this
//! removal. Otherwise, any node could replace a member that is only down.

mod admit;
mod care;
mod change;
mod full;

pub(crate) use care::care;
pub(crate) use full::transfer_leadership_when_full;
