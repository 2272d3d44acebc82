//! The rules that find the problems of a cluster. A node gathers the [`Facts`]. `libra admin doctor` and the web console
//! pass them to [`evaluate()`], so both name the same problems in the same words.
//!
//! PURE: facts in, findings out.

mod avoidable;
mod checks;
mod facts;
mod issuer_report;
mod setting_names;

pub use avoidable::avoidable_limits;
pub use checks::{Check, Finding, LOCAL_TOKEN_CHECK, Severity, evaluate};
pub use facts::{Clock, Facts, NodeFacts, Reply};
pub use issuer_report::{IssuerReport, TRIAL_USER, Trial};
pub use setting_names::{SESSION_MODE, setting_name, settings_set_command};
