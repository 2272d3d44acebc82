//! The benchmarks of `libra-bench`; its `--help` lists them. Each prints its raw measurements and
//! compares the figures with goals.
//!
//! **Invariant:** compared values are measured in one run, in turns, on the same server. The report
//! has the raw measurements of every figure, and the load of the machine.

pub mod batches;
pub mod big;
pub mod cluster;
pub mod connect;
pub mod console;
pub mod exclusive_servers;
pub mod failover;
pub mod flight;
pub mod flood;
pub mod history;
pub mod idle;
pub mod limits;
pub mod moves;
pub mod partitions;
pub mod queue;
pub mod report;
pub mod reserves;
pub mod reuse;
pub mod security;
pub mod spark;
pub mod start;
pub mod thrift;

mod clients;
mod large;
mod process;
mod script;
mod sides;
mod throughput;
mod work;
