//! Tools for tests from outside: a harness of real processes, a stub of Spark Connect, and chaos
//! tests with their checkers. They depend on no crate of the server, so both compile in parallel.
//!
//! **Invariant:** the product never depends on this crate.

pub mod chaos;
mod checkers;
mod evidence;
mod fault_loop;
pub mod figures;
pub mod flood;
pub mod harness;
pub mod load;
pub mod report;
pub mod rng;
pub mod scenarios;
pub mod scene;
pub mod setups;
pub mod stub;

pub use checkers::{Class, Verdict, Violation, Write, speakers};

use mimalloc::MiMalloc;

/// A fast allocator, because clients and stub share the processors with the measured nodes.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;
