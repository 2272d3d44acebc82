//! Statements, from their acceptance to their end.
//!
//! Commands, in the order of a statement's life: [`submit`], [`order`], [`starts`], [`ends`], [`usage`] and
//! [`lineage`]. Reads: [`streams`] and [`lineage_reads`]. [`cache`] answers statements with earlier results, and [`turns`] orders second
//! attempts.

mod cache;
pub(crate) mod ends;
mod lineage;
pub(crate) mod lineage_reads;
mod order;
mod starts;
pub(crate) mod streams;
mod submit;
mod turns;
mod usage;
