//! Moves sessions away from this node if it cannot reach their Spark endpoint, but other nodes can. Leases do not
//! detect such a network fault.
//!
//! **Invariant:** a session moves only to a node that is UP and has not reported the endpoint as unreachable. If no
//! node reaches the endpoint, the session stays, and its owner keeps trying.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use libra_actors::handover::{move_session_away, new_owner};
use libra_actors::ports::{Proposed, RegistryPort};
use libra_proto::registry::Unreachable;
use libra_service::{Endpoints, RaftRegistry};

use crate::leases::NodeLeases;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How long an endpoint must be unreachable before its sessions move. If the endpoint itself is down, this delay gives
/// the other nodes time to report it as unreachable too.
const MIN_OUTAGE: Duration = Duration::from_millis(2_500);

/// Moves sessions to other nodes if this node has lost the connection to their Spark endpoint. Never returns.
pub(crate) async fn run(registry: RaftRegistry, leases: NodeLeases, endpoints: Endpoints) {
    let mut outages = Outages::default();
    let mut clock = libra_actors::every(CHECK_INTERVAL);
    loop {
        clock.tick().await;
        let lost = outages.update(endpoints.down().collect(), Instant::now());
        for endpoint in &lost {
            move_sessions_away(&registry, endpoint, &leases.unreachable()).await;
        }
    }
}

/// The endpoints that this node cannot reach, each with the start time of its outage.
#[derive(Debug, Default)]
struct Outages(BTreeMap<String, Instant>);

impl Outages {
    /// Updates the list: `down` has all endpoints that are unreachable now. Returns those that have been unreachable
    /// for at least [`MIN_OUTAGE`].
    fn update(&mut self, down: BTreeSet<String>, now: Instant) -> Vec<String> {
        self.0.retain(|endpoint, _| down.contains(endpoint));
        for endpoint in down {
            self.0.entry(endpoint).or_insert(now);
        }
        let long = self.0.iter().filter(|(_, at)| now - **at >= MIN_OUTAGE);
        long.map(|(endpoint, _)| endpoint.clone()).collect()
    }
}

/// Moves this node's sessions on an endpoint to other nodes that can reach the endpoint.
async fn move_sessions_away(registry: &RaftRegistry, endpoint: &str, unreachable: &[Unreachable]) {
    let cut_off = unreachable.iter().filter(|pair| pair.endpoint == endpoint);
    let cut_off: BTreeSet<u64> = cut_off.map(|pair| pair.node_id).collect();
    for id in registry.owned_sessions() {
        let view = registry.session(&id);
        let Some(view) = view.filter(|view| view.session.endpoint == endpoint) else {
            continue;
        };
        let moved = move_session_away(registry, &view.session, &cut_off, 0).await;
        let Some(proposed) = moved else { return };
        match &proposed {
            Proposed::Applied(_) => {
                let to = new_owner(&proposed, view.session.epoch);
                tracing::warn!(session_id = %id, endpoint, to,
                    "cannot reach the endpoint: session moved to another node");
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
    fn an_endpoint_is_lost_once_it_has_been_out_of_reach_for_long() {
        let mut outages = Outages::default();
        let start = Instant::now();
        let down = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect();
        assert!(outages.update(down(&["a"]), start).is_empty());
        let late = start + MIN_OUTAGE;
        assert_eq!(outages.update(down(&["a", "b"]), late), ["a"]);
        // The endpoint `a` is reachable now. If it fails again, its time starts from zero.
        assert!(outages.update(down(&["b"]), late).is_empty());
        assert_eq!(outages.update(down(&["a", "b"]), late + MIN_OUTAGE), ["b"]);
    }
}
