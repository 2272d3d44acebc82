//! A Spark Connect server without Spark. It behaves like Spark 4.3, and keeps a ledger of all
//! executions.
//!
//! - [`engine`]: Spark's behaviour as a state machine, without network.
//! - [`rows`]: the results of statements, as Arrow batches.
//! - [`server`]: serves the engine with tonic, on a listener with scripted faults ([`net`],
//!   [`faults`]).
//! - [`lake`]: tables that several stubs share, with the locks, grants and receipts of their writes.
//! - [`speakers`]: records the node that called for each session.
//! - [`master`]: starts drivers of batches, as the master of a Standalone cluster does.
//! - [`control`]: the HTTP control port of the `stub-spark` process. [`process`]: its client.
//! - [`conformance`]: tests that stub and real Spark behave the same.
//!
//! **Invariant:** all of Spark's rules are in [`engine`], which has no socket, clock or random
//! source. The server only transports messages.

// It has no unit tests, and takes long to compile.
#[cfg(not(test))]
pub mod conformance;
pub mod control;
pub mod engine;
pub mod faults;
pub mod lake;
pub mod master;
pub mod net;
pub mod process;
pub mod rows;
pub mod server;
pub mod speakers;

mod convert;
mod service;
mod shared;
mod status;
mod streaming;
