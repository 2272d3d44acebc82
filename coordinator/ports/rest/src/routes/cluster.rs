//! `/cluster`.

use axum::Json;
use axum::extract::State;
use axum::response::Response;
use libra_api::{Cluster, Node, Timestamp};
use libra_proto::admin::{self, ClusterStatusResponse, NodeRole, NodeState};
use libra_service::clock::now_ms;

use super::NoQuery;
use crate::Api;
use crate::layers::stale::mark_stale;
use crate::problem::Problem;

/// Shows the cluster as this node sees it, at once.
#[utoipa::path(get, path = "/api/v1/cluster", operation_id = "getCluster", tag = "cluster",
    responses((status = 200, description = "The cluster", body = Cluster)))]
pub(crate) async fn get(State(api): State<Api>, _: NoQuery) -> Result<Response, Problem> {
    let view = Json(cluster(api.services().cluster.cluster()));
    Ok(mark_stale(&api, view))
}

pub(crate) fn cluster(status: ClusterStatusResponse) -> Cluster {
    let registered = |node: &admin::Node| node.state() != NodeState::Unregistered;
    Cluster {
        cluster_name: status.cluster_name,
        leader: (status.leader != 0).then_some(status.leader),
        term: status.term,
        nodes: status
            .nodes
            .into_iter()
            .filter(registered)
            .map(node)
            .collect(),
    }
}

fn node(node: admin::Node) -> Node {
    let heard = node.heard_ms_ago.map(|ago| now_ms().saturating_sub(ago));
    let last_seen = heard.unwrap_or(node.state_since_ms.max(node.registered_at_ms));
    Node {
        node_id: node.node_id,
        role: match node.role() {
            NodeRole::Unspecified | NodeRole::None => NodeRole::Learner,
            role => role,
        },
        state: node.state(),
        http: node.http,
        grpc: node.grpc,
        sessions: node.sessions,
        last_seen: Timestamp::at(last_seen),
    }
}
