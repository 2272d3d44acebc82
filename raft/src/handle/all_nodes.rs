//! Waits until a change has taken effect on all nodes. Credentials need this, because each node checks them locally.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use libra_proto::registry::{NodeRecord, NodeState};
use tokio::time::{sleep, timeout};

use super::{Handle, RETRY_PAUSE};
use crate::network::forward;

/// Maximum time to wait. A node that is unreachable for this long has also lost its leader.
const MAX_WAIT: Duration = Duration::from_secs(3);

impl Handle {
    /// Waits at most 3 s until all other nodes have applied the log as far as this one. Ignores nodes that are down.
    pub fn wait_applied_by_all(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (index, mut others): (u64, Vec<NodeRecord>) =
                self.view(|it| (it.applied_index(), it.nodes().cloned().collect()));
            others.retain(|it| it.node_id != self.inner().me().0 && it.state() != NodeState::Down);
            let waits = others.iter().map(|node| self.wait_applied_by(node, index));
            let _ = timeout(MAX_WAIT, join_all(waits)).await;
        })
    }

    async fn wait_applied_by(&self, node: &NodeRecord, index: u64) {
        loop {
            let request = self.inner().hello_request(node.node_id);
            let response = forward::hello(&self.inner().peers, &node.grpc, request, MAX_WAIT).await;
            if response.is_ok_and(|it| it.applied_index >= index) {
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
