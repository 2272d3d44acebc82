//! The basic functions on a real Spark: one coordinator in SHARED mode, from REST to Spark and back.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK`, `LIBRA_TEST_SPARK_UI`, `SPARK_HOME`
//! and the built binary `libra`.
//!
//! **Invariant:** Spark's own record proves that a statement ran once.

mod cancel;
mod guide;
mod recovery;
mod results;
mod session_order;
mod slots;
mod stream_end;
mod unusual;
