//! Answers the node that gathers the facts for `libra admin doctor` or the web console.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::peer::diagnostics_server::Diagnostics;
use libra_proto::peer::{CheckNodeRequest, CheckNodeResponse};
use libra_raft::Sender;
use libra_service::{Caller, ClusterService};
use libra_storage::peer::PeerIdentity;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The gRPC service that answers other nodes.
pub(crate) struct DiagnosticsService {
    pub(crate) peer_identity: PeerIdentity,
    pub(crate) cluster: Arc<ClusterService>,
}

#[tonic::async_trait]
impl Diagnostics for DiagnosticsService {
    async fn check_node(
        &self,
        request: Request<CheckNodeRequest>,
    ) -> Result<Response<CheckNodeResponse>, Status> {
        self.peer_identity
            .check(Sender::of(&request), request.get_ref().call.as_ref())?;
        let other_node = Caller::anonymous(Instant::now() + NODE_TIMEOUT);
        Ok(Response::new(CheckNodeResponse {
            cluster: Some(self.cluster.cluster()),
            diagnosis: self.cluster.diagnose(&other_node).await.ok(),
        }))
    }
}
