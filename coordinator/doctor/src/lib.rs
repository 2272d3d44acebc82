//! The rules that find the problems of a cluster. A node gathers the [`Facts`]. `libra admin doctor` and the web console
//! pass them to [`judge()`], so both name the same problems in the same words.
//!
//! PURE: facts in, findings out.

mod avoidable;
mod facts;
mod issuer_report;
mod judge;
mod setting_names;

pub use avoidable::avoidable_limits;
pub use facts::{Clock, Facts, NodeFacts, Reply};
pub use issuer_report::{IssuerReport, TRIAL_USER, Trial};
pub use judge::{Check, Finding, LOCAL_TOKEN_CHECK, Severity, judge};
pub use setting_names::{SESSION_MODE, setting_name, settings_set_command};
