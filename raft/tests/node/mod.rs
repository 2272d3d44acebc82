//! Tests a single node through its public API: restarts, refused data directories, failures, speed.
#![expect(clippy::unwrap_used, reason = "tests")]

mod commits;
mod failures;
mod guards;
mod handle;
mod kill;
mod power;
mod restart;
