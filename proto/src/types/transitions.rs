//! The allowed state transitions. The registry and the actors share this table, so that their state machines cannot
//! differ.

use crate::registry::{BatchState, Mode, NodeState, SessionState, StatementSource, StatementState};

impl StatementState {
    /// Whether a statement in this state has reached its end.
    pub fn has_ended(self) -> bool {
        match self {
            Self::Succeeded | Self::Failed | Self::Cancelled => true,
            Self::Unspecified | Self::Queued | Self::Running => false,
        }
    }

    /// Whether a statement may go from this state to `next`. No statement returns to an earlier state (invariant I4 in
    /// `ARCHITECTURE.md`).
    pub fn may_become(self, next: Self) -> bool {
        match self {
            Self::Queued => matches!(next, Self::Running | Self::Failed | Self::Cancelled),
            Self::Running => next.has_ended(),
            Self::Unspecified | Self::Succeeded | Self::Failed | Self::Cancelled => false,
        }
    }

    /// The state as the REST API writes it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "unspecified",
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

impl BatchState {
    /// Whether a batch in this state has reached its end.
    pub fn has_ended(self) -> bool {
        match self {
            Self::Succeeded | Self::Failed | Self::Cancelled => true,
            Self::Unspecified | Self::Queued | Self::Starting | Self::Running => false,
        }
    }

    /// Whether a batch may go from this state to `next`. Only a restart returns to an earlier state. Only a running
    /// batch can succeed.
    pub fn may_become(self, next: Self) -> bool {
        match self {
            Self::Queued => matches!(next, Self::Starting | Self::Failed | Self::Cancelled),
            Self::Starting => matches!(next, Self::Running | Self::Failed | Self::Cancelled),
            Self::Running => next.has_ended() || next == Self::Queued,
            Self::Unspecified | Self::Succeeded | Self::Failed | Self::Cancelled => false,
        }
    }

    /// The state as the REST API writes it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "unspecified",
            Self::Queued => "queued",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}

impl SessionState {
    /// Whether the session accepts statements. While the session is starting, its statements wait.
    pub fn is_live(self) -> bool {
        match self {
            Self::Starting | Self::Open => true,
            Self::Unspecified | Self::Closing | Self::Closed | Self::Failed => false,
        }
    }

    /// Whether the session has an owner that acts for it: the session accepts statements, or is closing.
    pub fn is_owned(self) -> bool {
        match self {
            Self::Starting | Self::Open | Self::Closing => true,
            Self::Unspecified | Self::Closed | Self::Failed => false,
        }
    }

    /// Whether a session may go from this state to `next`. A closed or failed session may be opened again, with epoch
    /// + 1. An open session starts again after Spark has lost it.
    pub fn may_become(self, next: Self) -> bool {
        match self {
            Self::Starting => {
                matches!(
                    next,
                    Self::Open | Self::Starting | Self::Closing | Self::Closed | Self::Failed
                )
            }
            Self::Open => matches!(next, Self::Starting | Self::Closing | Self::Failed),
            Self::Closing => matches!(next, Self::Closed | Self::Failed),
            Self::Closed | Self::Failed => matches!(next, Self::Starting),
            Self::Unspecified => false,
        }
    }
}

impl NodeState {
    /// Whether the node can get new sessions.
    pub fn is_up(self) -> bool {
        self == Self::Up
    }

    /// Whether the node is running, so that its data is available.
    pub fn is_working(self) -> bool {
        match self {
            Self::Unspecified | Self::Up | Self::Draining => true,
            Self::Down => false,
        }
    }

    /// The state as the REST API writes it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified | Self::Up => "up",
            Self::Down => "down",
            Self::Draining => "draining",
        }
    }
}

impl Mode {
    /// The session mode as the APIs write it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified | Self::Shared => "SHARED",
            Self::Isolated => "ISOLATED",
        }
    }
}

impl StatementSource {
    /// The interface from which a statement came, as the APIs write it.
    pub fn label(self) -> &'static str {
        match self {
            Self::Unspecified | Self::Rest => "rest",
            Self::Cli => "cli",
            Self::Connect => "connect",
            Self::Flight => "flight",
            Self::Thrift => "thrift",
            Self::Mcp => "mcp",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATEMENT_STATES: [StatementState; 5] = [
        StatementState::Queued,
        StatementState::Running,
        StatementState::Succeeded,
        StatementState::Failed,
        StatementState::Cancelled,
    ];

    #[test]
    fn statement_states_only_transition_forward() {
        let rank = |s: StatementState| match s {
            StatementState::Unspecified | StatementState::Queued => 0,
            StatementState::Running => 1,
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled => 2,
        };
        for from in STATEMENT_STATES {
            for to in STATEMENT_STATES {
                if from.may_become(to) {
                    assert!(rank(from) < rank(to), "{from:?} -> {to:?}");
                }
            }
        }
        assert!(
            !StatementState::Queued.may_become(StatementState::Succeeded),
            "nothing succeeds unrun"
        );
    }
}
