//! Receives the live status of statements on all other nodes.
//!
//! **Invariant:** there is one stream from each node. After a stream ends, the node's statuses are kept for
//! [`STATUS_GRACE_PERIOD`]. So a short interruption is not visible, but the statuses of a dead node disappear.

use std::collections::HashMap;
use std::time::Duration;

use libra_actors::panic_exit::spawn_task;
use libra_proto::types::NodeId;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

use super::live::from_wire;
use super::{Contacts, Peers};
use crate::live::LiveStatuses;

/// Interval for checking which nodes exist.
const NODE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long the statuses of a node are kept after the connection to the node has ended.
const STATUS_GRACE_PERIOD: Duration = Duration::from_secs(3);
const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Receives the live statuses from all other nodes, and stores them in `live`. Records in `contacts` which nodes are
/// connected. Never returns.
///
/// # Cancel safety
/// May be dropped at any time. The last received statuses are kept then.
pub async fn relay(peers: Peers, live: LiveStatuses, contacts: Contacts) {
    let mut watched: HashMap<NodeId, AbortOnDropHandle<()>> = HashMap::new();
    let mut clock = libra_actors::every(NODE_CHECK_INTERVAL);
    loop {
        clock.tick().await;
        let others: Vec<NodeId> = peers.others().iter().map(|node| node.node_id).collect();
        let gone: Vec<NodeId> = watched.keys().copied().collect();
        for node in gone.into_iter().filter(|node| !others.contains(node)) {
            watched.remove(&node);
            live.forget(node);
            contacts.forget(node);
        }
        for node in others {
            watched.entry(node).or_insert_with(|| {
                contacts.listen(node);
                let watching = watch(peers.clone(), live.clone(), contacts.clone(), node);
                spawn_task("progress-of-node", watching)
            });
        }
    }
}

/// Receives the live statuses from one node, and reconnects if necessary. Never returns.
async fn watch(peers: Peers, live: LiveStatuses, contacts: Contacts, node: NodeId) {
    let mut backoff = MIN_BACKOFF;
    let mut received = Instant::now();
    loop {
        if follow(&peers, &live, &contacts, node).await {
            (backoff, received) = (MIN_BACKOFF, Instant::now());
        }
        if received.elapsed() > STATUS_GRACE_PERIOD {
            live.forget(node);
        }
        sleep(backoff).await;
        backoff = (backoff * 2).min(MAX_BACKOFF);
    }
}

/// Opens a stream of live statuses from `node`, and reads the stream to its end. Returns whether anything was
/// received. If the node no longer answers, the connection's pings end the stream.
async fn follow(peers: &Peers, live: &LiveStatuses, contacts: &Contacts, node: NodeId) -> bool {
    let mut stream = match peers.watch_live(node).await {
        Ok(stream) => stream,
        Err(error) => {
            tracing::debug!(%node, %error,
                "cannot follow the progress of statements on another node");
            return false;
        }
    };
    let mut received = false;
    contacts.set_open(node, true);
    loop {
        match stream.message().await {
            Ok(Some(update)) => {
                received = true;
                live.apply_update(node, update.whole, update.signs.iter().map(from_wire));
            }
            Ok(None) => break,
            Err(error) => {
                tracing::debug!(%node, %error,
                    "lost the connection that shows the progress of statements on another node");
                break;
            }
        }
    }
    contacts.set_open(node, false);
    received
}
