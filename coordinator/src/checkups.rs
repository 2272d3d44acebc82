//! Nodes ask each other how they are, for the banner of the web console: the call, and its answer.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use libra_doctor::{Clock, Reply};
use libra_proto::peer::checkups_client::CheckupsClient;
use libra_proto::peer::checkups_server::Checkups;
use libra_proto::peer::{CheckNodeRequest, CheckNodeResponse};
use libra_proto::types::NodeId;
use libra_raft::Sender;
use libra_service::clock::now_ms;
use libra_service::{Caller, ClusterService, NodeReplies};
use libra_storage::peer::{PeerIdentity, Peers};
use tokio::time::{Instant, timeout};
use tonic::{Request, Response, Status};

const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The gRPC service that answers other nodes.
pub(crate) struct CheckupService {
    pub(crate) peer_identity: PeerIdentity,
    pub(crate) cluster: Arc<ClusterService>,
}

#[tonic::async_trait]
impl Checkups for CheckupService {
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

/// Asks all other nodes at once.
pub(crate) async fn ask_nodes(peers: Peers) -> NodeReplies {
    let (nodes, mut all) = (peers.others(), NodeReplies::default());
    let answers = join_all(nodes.iter().map(|it| ask(&peers, it.node_id))).await;
    for (node, answer) in nodes.iter().zip(answers) {
        let reply = match answer {
            Ok((CheckNodeResponse { diagnosis, cluster }, clock)) => {
                all.status_of_leader = all.status_of_leader.or(cluster.filter(|it| it.from_leader));
                diagnosis.map_or(Reply::Unknown, |it| Reply::Direct {
                    diagnosis: Box::new(it),
                    clock,
                })
            }
            Err(status) => Reply::Nothing {
                reason: status.message().to_owned(),
            },
        };
        all.replies.insert(node.node_id.0, reply);
    }
    all
}

async fn ask(peers: &Peers, node: NodeId) -> Result<(CheckNodeResponse, Clock), Status> {
    let channel = peers
        .calls_channel(node)
        .map_err(|error| Status::unavailable(error.to_string()))?;
    let request = CheckNodeRequest {
        call: peers.peer_identity().call(node),
    };
    let sent_ms = now_ms();
    let response = timeout(
        NODE_TIMEOUT,
        CheckupsClient::new(channel).check_node(request),
    )
    .await;
    let too_late =
        |_| Status::deadline_exceeded(format!("no answer within {} s", NODE_TIMEOUT.as_secs()));
    let response = response.map_err(too_late)??.into_inner();
    let node_ms = response.diagnosis.as_ref().map_or(0, |it| it.wall_clock_ms);
    Ok((response, Clock::of_call(sent_ms, now_ms(), node_ms)))
}
