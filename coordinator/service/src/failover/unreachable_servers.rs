//! Moves sessions away from this node if it cannot reach their Spark server, but other nodes can. Leases do not
//! detect such a network fault.
//!
//! **Invariant:** a session moves only to a node that is UP and has not reported the server as unreachable. If no
//! node reaches the server, the session stays, and its owner keeps trying.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use libra_actors::handoff::{move_session_away, new_owner};
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::Unreachable;

use crate::{RaftRegistry, ServerDirectory};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long a server must be unreachable before its sessions move. If the server itself is down, this delay gives
/// the other nodes time to report it as unreachable too.
const MIN_OUTAGE: Duration = Duration::from_millis(2_500);

/// Moves sessions to other nodes if this node has lost the connection to their Spark server. Never returns.
/// `unreachable` tells which nodes cannot reach which servers.
pub async fn run(
    registry: RaftRegistry,
    unreachable: impl Fn() -> Vec<Unreachable>,
    servers: ServerDirectory,
) {
    let mut outages = Outages::default();
    let mut clock = libra_actors::every(CHECK_INTERVAL);
    loop {
        clock.tick().await;
        let lost = outages.update(servers.down().collect(), Instant::now());
        for server in &lost {
            move_sessions_away(&registry, server, &unreachable()).await;
        }
    }
}

/// The servers that this node cannot reach, each with the start time of its outage.
#[derive(Debug, Default)]
struct Outages(BTreeMap<String, Instant>);

impl Outages {
    /// Updates the list: `down` has all servers that are unreachable now. Returns those that have been unreachable
    /// for at least [`MIN_OUTAGE`].
    fn update(&mut self, down: BTreeSet<String>, now: Instant) -> Vec<String> {
        self.0.retain(|server, _| down.contains(server));
        for server in down {
            self.0.entry(server).or_insert(now);
        }
        let long = self.0.iter().filter(|(_, at)| now - **at >= MIN_OUTAGE);
        long.map(|(server, _)| server.clone()).collect()
    }
}

/// Moves this node's sessions on a server to other nodes that can reach the server.
async fn move_sessions_away(registry: &RaftRegistry, server: &str, unreachable: &[Unreachable]) {
    let cut_off = unreachable.iter().filter(|pair| pair.server == server);
    let cut_off: BTreeSet<u64> = cut_off.map(|pair| pair.node_id).collect();
    for id in registry.owned_sessions() {
        let view = registry.session(&id);
        let Some(view) = view.filter(|view| view.session.server == server) else {
            continue;
        };
        let moved = move_session_away(registry, &view.session, &cut_off, 0).await;
        let Some(proposed) = moved else { return };
        match &proposed {
            Proposed::Applied(_) => {
                let to = new_owner(&proposed, view.session.epoch);
                tracing::warn!(session_id = %id, server, to,
                    "session moved to another node, because this node cannot reach its Spark server");
            }
            Proposed::Rejected(rejection) => {
                tracing::debug!(session_id = %id, ?rejection, "session not moved to another node");
            }
            // Probably there is no leader. The next check tries again.
            Proposed::Unknown(reason) => {
                tracing::debug!(session_id = %id, reason, "session not moved to another node yet");
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_lost_only_after_a_long_continuous_outage() {
        let mut outages = Outages::default();
        let start = Instant::now();
        let down = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect();
        assert!(outages.update(down(&["a"]), start).is_empty());
        let late = start + MIN_OUTAGE;
        assert_eq!(outages.update(down(&["a", "b"]), late), ["a"]);
        // The server `a` is reachable now. If it fails again, its time starts from zero.
        assert!(outages.update(down(&["b"]), late).is_empty());
        assert_eq!(outages.update(down(&["a", "b"]), late + MIN_OUTAGE), ["b"]);
    }
}
