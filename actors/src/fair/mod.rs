//! Decides which statement gets the next free slot. Pools are ordered by weight and minShare, as in Spark's fair
//! scheduler. Within a pool, either the oldest statement comes first, or the users take turns.
//!
//! - [`model`]: share settings of pools, and the comparison of two pools.
//! - [`allocate`]: distributes free slots among the statements that the pools offer.
//! - [`express`]: distributes free express slots among the statements that may pass the queue.
//! - [`queue`]: the waiting statements of one pool, in scheduling order.
//!
//! PURE: no runtime, no clock, no floats.
//!
//! **Invariant:** while a slot is free and a pool may start a statement, a slot is assigned.

pub mod allocate;
pub mod express;
pub mod model;
pub mod queue;

#[cfg(test)]
mod tests;
