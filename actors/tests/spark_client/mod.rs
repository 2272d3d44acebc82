//! The Spark Connect client against a real Spark, named by `LIBRA_TEST_SPARK`
//! (`sc://host:port`), with its web UI at `LIBRA_TEST_SPARK_UI` (`http://host:port`).
//!
//! What Spark itself does is tested by the stub's conformance suite, in `tests/src/stub/conformance`.
#![expect(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "tests"
)]

mod errors;
mod failover;
mod sessions;
mod statements;
mod support;
mod transport;
