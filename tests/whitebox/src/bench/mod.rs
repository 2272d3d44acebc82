//! The benchmarks of `libra-bench`; its `--help` lists them. Each prints its raw measurements and
//! compares the figures with goals.
//!
//! **Invariant:** compared values are measured in one run, in turns, on the same server. The report
//! has the raw measurements of every figure, and the load of the machine.

pub mod apply;
pub mod catalog_identity;
pub mod cluster;
mod dashboard;
pub mod everyday;
pub mod failover;
pub mod insights;
pub mod mixed;
pub mod policies;
pub mod python;
pub mod report;
pub mod reservations;
pub mod result_cache;
pub mod scale;
pub mod small_queries;
pub mod start;
pub mod system_tables;
pub mod thrift;
pub mod warehouse;

mod clients;
mod host;
pub(crate) mod process;
mod script;
