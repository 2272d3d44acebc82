//! Reports a crash of the coordinator to the other nodes.

use std::time::Duration;

use futures::future::join_all;
use libra_config::Config;
use libra_middleware::tls::{self, Tls};
use libra_proto::peer::leases_client::LeasesClient;
use libra_proto::types::NodeId;
use libra_storage::peer::PeerIdentity;
use tokio::time::timeout;
use tonic::transport::Endpoint;

use super::link::BootInfo;

/// Maximum wait for a node's answer to the crash report.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Reports the crash to all other nodes in parallel. A node that does not get the report waits until the lease of
/// the crashed node expires.
pub(super) async fn report(config: Config, boot: BootInfo) {
    // Reads the certificates again, because they may have changed since the coordinator was started.
    let dial = match Tls::start(&config) {
        Ok(tls) => tls::to_nodes(tls),
        Err(error) => {
            tracing::error!(%error, "cannot notify the other nodes of the crash");
            return;
        }
    };
    let peer_identity = PeerIdentity {
        cluster_name: config.cluster.name,
        node_id: config.node.id,
    };
    let reports = boot.others.iter().map(|(id, address)| {
        let request = boot.crash_report(&peer_identity, NodeId(*id));
        let dial = &dial;
        async move {
            let Ok(endpoint) = Endpoint::from_shared(format!("http://{address}")) else {
                return;
            };
            let mut client = LeasesClient::new(dial(&endpoint.tcp_nodelay(true)));
            match timeout(ANSWER_TIMEOUT, client.report_crash(request)).await {
                Ok(Ok(_)) => {}
                Ok(Err(status)) => {
                    let reason = status.message();
                    tracing::debug!(node_id = id, reason, "crash not reported");
                }
                Err(_elapsed) => tracing::debug!(node_id = id, "crash not reported in time"),
            }
        }
    });
    join_all(reports).await;
}
