//! The rules that find the problems of a cluster. `libra admin doctor` and the web console each collect [`Facts`], and
//! call [`judge()`]. So both name the same problems in the same words.
//!
//! PURE: facts in, findings out.

mod facts;
mod judge;
mod setting_names;

pub use facts::{Clock, Facts, NodeFacts, Reply};
pub use judge::{Check, Finding, LOCAL_TOKEN_CHECK, Severity, judge};
pub use setting_names::{SESSION_MODE, setting_name, settings_set_command};
