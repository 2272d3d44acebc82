//! Explains where a statement spends its time, from the plans and stages that Libra's plug-in in Spark reports.
//!
//! **Invariant:** PURE. No runtime, no clock.

mod description;
mod details;
mod explain;
mod insights;
mod plan;
mod step;

pub use explain::{Report, Statement, explain};
