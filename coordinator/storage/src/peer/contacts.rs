//! Records which other nodes this node is connected to. The records are available even if the cluster has no leader.
//!
//! **Invariant:** a node counts as connected while its stream of live statuses is open. If a node no longer answers,
//! the connection's pings end the stream.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::types::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Records the state of the connections to all other nodes. Clones share the same records.
#[derive(Debug, Clone, Default)]
pub struct Contacts(Arc<Mutex<HashMap<NodeId, Contact>>>);

#[derive(Debug, Clone, Copy)]
struct Contact {
    is_open: bool,
    was_heard: bool,
    /// When the stream was opened or ended. If it was never open, the time of the first attempt to connect.
    at: Instant,
}

/// How long a node has been disconnected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Silence {
    /// The connection ended this long ago. Zero = the node is connected.
    Since(Duration),
    /// There was never a connection. This node first tried to connect this long ago.
    Always(Duration),
}

impl Contacts {
    /// How long `node` has been disconnected. `None` = this node has never tried to connect to `node`.
    pub fn silence(&self, node: NodeId) -> Option<Silence> {
        let contact = *self.0.lock().get(&node)?;
        Some(if contact.is_open {
            Silence::Since(Duration::ZERO)
        } else if contact.was_heard {
            Silence::Since(contact.at.elapsed())
        } else {
            Silence::Always(contact.at.elapsed())
        })
    }

    /// Records that this node starts to connect to `node`.
    pub(super) fn listen(&self, node: NodeId) {
        self.0.lock().entry(node).or_insert_with(|| Contact {
            is_open: false,
            was_heard: false,
            at: Instant::now(),
        });
    }

    /// Records that the stream of live statuses from `node` was opened (`is_open`) or has ended.
    pub(super) fn set_open(&self, node: NodeId, is_open: bool) {
        if let Some(contact) = self.0.lock().get_mut(&node) {
            *contact = Contact {
                is_open,
                was_heard: true,
                at: Instant::now(),
            };
        }
    }

    /// Removes a node that this node no longer connects to.
    pub(super) fn forget(&self, node: NodeId) {
        self.0.lock().remove(&node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn peer_silence_is_measured_from_the_end_of_its_stream() {
        let (contacts, node) = (Contacts::default(), NodeId(2));
        let second = Duration::from_secs(1);
        assert_eq!(contacts.silence(node), None);
        contacts.listen(node);
        tokio::time::advance(second).await;
        contacts.listen(node);
        assert_eq!(contacts.silence(node), Some(Silence::Always(second)));
        contacts.set_open(node, true);
        tokio::time::advance(second).await;
        assert_eq!(contacts.silence(node), Some(Silence::Since(Duration::ZERO)));
        contacts.set_open(node, false);
        tokio::time::advance(second).await;
        assert_eq!(contacts.silence(node), Some(Silence::Since(second)));
        contacts.forget(node);
        contacts.set_open(node, false);
        assert_eq!(contacts.silence(node), None);
    }
}
