//! A running statement, from the assignment to the release of its operation in Spark.
//!
//! - `machine`: decides what happens next, without I/O.
//! - `runner`: performs the machine's actions. `ending` performs the last ones.
//! - `leaving`: passes a statement on if this node cannot store its result.
//! - `result_cache`: reports a query that the plug-in has skipped.
//! - `effect`: determines what a failed or stopped statement may have written.
//! - `orphans`: stops operations whose statement has ended without an answer from Spark.
//! - `watcher`: watches operations that clients run themselves.
//! - `spans`: tracing spans.
//!
//! **Invariant:** a statement is sent to Spark only if it is `running` in the registry under this session's
//! epoch. Its operation is released only after the statement's end is applied.

mod effect;
mod ending;
mod failure;
mod files;
mod leaving;
pub mod machine;
mod orphans;
mod result_cache;
mod runner;
pub(crate) mod spans;
mod stop;
mod watcher;

pub use effect::{end_of_cancelled, end_of_failed, parts_of_failed};
pub use files::STAGED_PREFIX;
pub(crate) use orphans::{Cleaned, clean_up};
pub(crate) use runner::{Outcome, Ports, Runner};
pub(crate) use watcher::Watcher;
