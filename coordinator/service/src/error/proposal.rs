//! Errors of commands that a node proposes for itself, not for a caller.

use libra_actors::ports::Proposed;
use libra_proto::registry::Rejection;
use thiserror::Error;

/// Why the registry did not accept a command.
#[derive(Debug, Error)]
pub enum ProposalError {
    /// The registry refused a command.
    #[error("{what}: the registry refused it ({:?}: {})", rejection.code(), rejection.subject)]
    Refused {
        what: &'static str,
        rejection: Box<Rejection>,
    },
    /// The registry did not answer in time. The command may still be applied.
    #[error("{what}: no answer from the registry: {reason}")]
    Unknown { what: &'static str, reason: String },
}

impl ProposalError {
    /// Fails unless the command was applied. `what` describes the command.
    pub fn check(what: &'static str, proposed: Proposed) -> Result<(), Self> {
        match proposed {
            Proposed::Applied(_) => Ok(()),
            Proposed::Rejected(rejection) => Err(Self::Refused { what, rejection }),
            Proposed::Unknown(reason) => Err(Self::Unknown { what, reason }),
        }
    }
}
