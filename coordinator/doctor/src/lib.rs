//! The rules that find the problems of a cluster. `libra admin doctor` and the web console each collect [`Facts`], and
//! call [`judge()`]. So both name the same problems in the same words.
//!
//! The same methods of the service produce the facts for both, but they arrive in two ways. The console's node asks its
//! peers. The command asks each node itself, because it must also work if the nodes cannot reach each other.
//!
//! PURE: facts in, findings out.

mod facts;
mod judge;
mod setting_names;

pub use facts::{Clock, Facts, NodeFacts, Reply};
pub use judge::{Check, Finding, LOCAL_TOKEN_CHECK, Severity, judge};
pub use setting_names::{SESSION_MODE, setting_name, settings_set_command};
