//! Ids and addresses of this node, and the id of its current start.

use std::collections::BTreeMap;
use std::sync::Arc;

use libra_config::{Port, Secret};
use libra_proto::registry::RangerSource;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// Addresses and ids of this node. Clones share their state.
#[derive(Debug, Clone)]
pub struct NodeIdentity {
    addresses: BTreeMap<Port, String>,
    pub store_uuid: String,
    /// Whether the node has a receiver for lineage.
    pub sends_lineage: bool,
    pub ranger: Option<RangerSource>,
    boot: Arc<watch::Sender<Boot>>,
    leaving: CancellationToken,
}

/// One start of a node. A node that rejoins the cluster without a restart also gets a new `Boot`.
#[derive(Debug, Clone)]
pub struct Boot {
    pub id: String,
    /// After a crash, the node's watchdog reports to the other nodes that this start has ended. The secret proves that
    /// the report is genuine.
    pub secret: Secret,
}

impl Boot {
    fn new() -> Self {
        Self {
            id: Uuid::new_v4().to_string(),
            secret: Secret::new(Uuid::new_v4().to_string()),
        }
    }
}

impl NodeIdentity {
    /// The identity of a process that has just started.
    pub fn new(addresses: BTreeMap<Port, String>, store_uuid: String) -> Self {
        Self {
            addresses,
            store_uuid,
            sends_lineage: false,
            ranger: None,
            boot: Arc::new(watch::Sender::new(Boot::new())),
            leaving: CancellationToken::new(),
        }
    }

    /// The address of a port for other processes: `host:port`, or a URI for Flight SQL. Empty = the node has no such
    /// port.
    pub fn address(&self, port: Port) -> &str {
        self.addresses.get(&port).map_or("", String::as_str)
    }

    /// Id of the current start. It also changes when the node rejoins the cluster without a restart.
    pub fn boot_id(&self) -> String {
        self.boot.borrow().id.clone()
    }

    /// The current start, with its secret.
    pub fn boot(&self) -> Boot {
        self.boot.borrow().clone()
    }

    /// Returns a receiver that gets each new `Boot` of this node.
    pub fn subscribe(&self) -> watch::Receiver<Boot> {
        self.boot.subscribe()
    }

    /// Gives the node a new boot id, as if the process had restarted. The node then owns no sessions any more. If the
    /// node is leaving, returns false and changes nothing, because a new id would make the node look as if it had just
    /// joined.
    pub fn renew_boot(&self) -> bool {
        self.boot.send_if_modified(|boot| {
            let stays = !self.leaving.is_cancelled();
            if stays {
                *boot = Boot::new();
            }
            stays
        })
    }

    /// Marks the node as leaving. Its boot id then stays the same until the process ends.
    pub fn leave(&self) {
        self.boot.send_if_modified(|_| {
            self.leaving.cancel();
            false
        });
    }

    /// Waits until [`Self::leave`] is called.
    ///
    /// # Cancel safety
    /// Nothing happens when the future is dropped.
    pub async fn leaving(&self) {
        self.leaving.cancelled().await;
    }
}
