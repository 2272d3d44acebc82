//! Errors of calls to other nodes.

use std::time::Duration;

use libra_proto::types::NodeId;
use thiserror::Error;

/// A call to another node has failed.
#[derive(Debug, Clone, Error)]
pub enum PeerError {
    /// The node is not in the registry.
    #[error("node {node} is not known")]
    Unknown { node: NodeId },
    /// The node's address is invalid.
    #[error("node {node} has the address `{address}`, which is not valid")]
    Address { node: NodeId, address: String },
    /// The node did not answer in time.
    #[error("node {node} did not answer within {limit:?}")]
    TimedOut { node: NodeId, limit: Duration },
    /// The node refused the call, or the connection was lost.
    #[error("node {node}: {} ({:?})", status.message(), status.code())]
    Failed {
        node: NodeId,
        status: Box<tonic::Status>,
    },
    /// The node sent an invalid response.
    #[error("node {node} answered {what}")]
    InvalidResponse { node: NodeId, what: &'static str },
}

impl PeerError {
    pub(crate) fn failed(node: NodeId, status: tonic::Status) -> Self {
        Self::Failed {
            node,
            status: Box::new(status),
        }
    }

    /// Whether the node answered that it does not have the requested data.
    pub fn is_not_found(&self) -> bool {
        self.has_code(tonic::Code::NotFound)
    }

    /// Whether the node refused the call because the caller's epoch is not the newest one.
    pub fn is_superseded(&self) -> bool {
        self.has_code(tonic::Code::Aborted)
    }

    fn has_code(&self, code: tonic::Code) -> bool {
        matches!(self, Self::Failed { status, .. } if status.code() == code)
    }
}
