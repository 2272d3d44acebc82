//! Decides which of the node's main actors run. Some actors always run. The leader's actors run only during a term in
//! which this node leads.
//!
//! PURE: no runtime and no clock.
//!
//! **Invariant:** each [`Part`] has at most one running instance. The next instance starts only after the
//! previous one and its tasks have finished, and only if it is needed in the current term.

use std::collections::BTreeMap;

/// The actors directly below the root supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// The session supervisor.
    Sessions,
    /// Assigns slots.
    Scheduler,
    /// Enforces timeouts and retention.
    Reaper,
    /// Renews this node's lease.
    Renewer,
    /// Declares nodes down whose lease has expired.
    Detector,
}

impl Part {
    /// Whether this actor runs only on the leader.
    pub(super) fn runs_on_leader(self) -> bool {
        match self {
            Self::Sessions | Self::Renewer => false,
            Self::Scheduler | Self::Reaper | Self::Detector => true,
        }
    }
}

/// An action for the root supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Start an instance for this term. The term is 0 for parts that run on every node.
    Start(Part, u64),
    /// Stop the running instance.
    Stop(Part),
}

/// State of a part's instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum InstanceState {
    Stopped,
    /// An instance for this term runs.
    Running {
        term: u64,
    },
    /// The instance is stopping or has stopped, but some of its tasks may still run.
    Stopping,
}

#[derive(Debug, Clone, Copy)]
struct PartState {
    instance: InstanceState,
    /// Term in which an instance ended by itself. No new instance is started in this term.
    finished_term: Option<u64>,
}

/// State of all parts, and the term that this node leads.
#[derive(Debug)]
pub(super) struct Roster {
    states: BTreeMap<Part, PartState>,
    term: Option<u64>,
}

impl Roster {
    /// A roster of these parts. None of them runs, and this node does not lead.
    pub(super) fn new(parts: &[Part]) -> Self {
        let state = PartState {
            instance: InstanceState::Stopped,
            finished_term: None,
        };
        Self {
            states: parts.iter().map(|part| (*part, state)).collect(),
            term: None,
        }
    }

    /// Sets the term in which this node leads; `None` = it does not lead. Returns which parts to start and stop.
    pub(super) fn lead(&mut self, term: Option<u64>) -> Vec<Step> {
        self.term = term;
        let parts: Vec<Part> = self.states.keys().copied().collect();
        let steps = parts.into_iter().filter_map(|part| self.next(part));
        steps.collect()
    }

    /// Records that the part's instance has crashed. A new instance is started later if the part is still
    /// needed.
    pub(super) fn crashed(&mut self, part: Part) {
        if let Some(state) = self.states.get_mut(&part) {
            state.instance = InstanceState::Stopping;
        }
    }

    /// Records that the part's instance has ended without a crash. If the instance was not told to stop, no new
    /// one is started in the same term.
    pub(super) fn ended(&mut self, part: Part) {
        if let Some(state) = self.states.get_mut(&part) {
            if let InstanceState::Running { term } = state.instance {
                state.finished_term = Some(term);
            }
            state.instance = InstanceState::Stopping;
        }
    }

    /// Records that all tasks of the part's stopped instance have finished. Returns the next action, if any.
    pub(super) fn tasks_finished(&mut self, part: Part) -> Option<Step> {
        let state = self.states.get_mut(&part)?;
        if state.instance != InstanceState::Stopping {
            return None;
        }
        state.instance = InstanceState::Stopped;
        self.next(part)
    }

    fn next(&mut self, part: Part) -> Option<Step> {
        let wanted = if part.runs_on_leader() {
            self.term
        } else {
            Some(0)
        };
        let state = self.states.get_mut(&part)?;
        match (state.instance, wanted) {
            (InstanceState::Stopped, Some(term)) if state.finished_term != wanted => {
                state.instance = InstanceState::Running { term };
                Some(Step::Start(part, term))
            }
            (InstanceState::Running { term }, _) if wanted != Some(term) => {
                state.instance = InstanceState::Stopping;
                Some(Step::Stop(part))
            }
            (
                InstanceState::Stopped | InstanceState::Running { .. } | InstanceState::Stopping,
                _,
            ) => None,
        }
    }
}

#[cfg(test)]
#[path = "roster_tests.rs"]
mod tests;
