//! Failover of three nodes with a real Spark. Spark itself counts what it ran.
//!
//! Needs what `tests/run` provides.
//!
//! **Invariant:** all tests share one real Spark. Markers in the plans distinguish their executions.

mod kills;
