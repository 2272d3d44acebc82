//! The rule by which the Spark servers of a server group come and go, and by which sessions move between them.
//!
//! PURE: no runtime, no clock, no registry. The leader describes a [`Group`], asks its [`Scaler`], and proposes the
//! [`Decision`]s. `apply` checks each of them again.

mod group;
mod history;
mod moves;
mod scale;

pub use group::{Decision, Demand, FailedStarts, Group, Limits, Server, Session, Stage};

/// Decides for one server group. A new leader begins with a new one.
#[derive(Debug, Default)]
pub struct Scaler(history::History);

impl Scaler {
    /// What must happen now. Call it at least once a second, with a time that never goes back.
    pub fn decide(&mut self, group: &Group, now_ms: u64) -> Vec<Decision> {
        self.0.record(group, now_ms);
        let mut decisions = match &group.limits {
            Some(limits) => scale::decide(group, limits, &mut self.0, now_ms),
            None => Vec::new(),
        };
        decisions.extend(moves::decide(group, &decisions, &self.0, now_ms));
        decisions
    }
}
