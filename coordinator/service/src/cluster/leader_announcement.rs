//! Writes an entry to the Raft log when this node becomes the leader. From this entry, all nodes and the operators who
//! watch events learn about the new leader.

use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::{NoteLeader, command};
use tokio::time::sleep;

use crate::RaftRegistry;

/// Pause between two attempts to write the log entry.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Writes a log entry for each term in which this node is the leader. Returns when the registry stops.
pub async fn run(registry: RaftRegistry) {
    let mut leadership = registry.leadership();
    loop {
        let term = *leadership.borrow_and_update();
        if let Some(term) = term {
            while *leadership.borrow() == Some(term) && !announce(&registry, term).await {
                sleep(RETRY_PAUSE).await;
            }
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

/// Writes the log entry for `term`. Returns false if that must be tried again, because the outcome is unknown.
async fn announce(registry: &RaftRegistry, term: u64) -> bool {
    let proposal = command::Kind::NoteLeader(NoteLeader {});
    match registry.propose_as_leader(term, proposal).await {
        // A refusal means that the term is over, so the entry is no longer needed.
        Proposed::Applied(_) | Proposed::Rejected(_) => true,
        Proposed::Unknown(reason) => {
            tracing::debug!(term, reason, "leadership not recorded yet");
            false
        }
    }
}
