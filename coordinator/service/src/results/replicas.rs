//! Records in the registry which other nodes store replicas of a result that is being written.

use async_trait::async_trait;
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::{PutReplicas, command};
use libra_proto::types::{Epoch, JobId, NodeId};
use libra_storage::ReplicaRegistry;

use crate::RaftRegistry;

#[async_trait]
impl ReplicaRegistry for RaftRegistry {
    async fn record_replicas(&self, job: JobId, epoch: Epoch, nodes: Vec<NodeId>) {
        let put = PutReplicas {
            job: job.0,
            epoch: epoch.0,
            replicas: nodes.into_iter().map(|node| node.0).collect(),
        };
        match self.propose(command::Kind::PutReplicas(put)).await {
            Proposed::Applied(_) => {}
            Proposed::Rejected(rejection) => {
                tracing::debug!(job_id = %job, ?rejection, "the result's replicas were not recorded");
            }
            Proposed::Unknown(reason) => {
                tracing::debug!(job_id = %job, reason, "the result's replicas may not have been recorded");
            }
        }
    }

    fn has_room(&self, bytes: u64) -> bool {
        self.view(|registry| registry.has_room_inline(bytes))
    }
}
