//! Planned shutdown of a node: hands off its sessions and transfers leadership before the process exits, so that clients do
//! not wait for a lease or an election.
//!
//! **Invariant:** each step of the shutdown has a timeout. What this node has not handed off by then, the other nodes
//! take over as after a crash.

use std::future::Future;
use std::time::Duration;

use libra_actors::ports::{Proposed, RegistryPort};
use libra_actors::supervisor::Node as Actors;
use libra_proto::registry::{DrainNode, Rejection, RejectionCode, command};
use libra_proto::types::{Epoch, JobId};
use libra_raft::Handle;
use libra_service::{NodeIdentity, RaftRegistry};
use tokio::time::{sleep, timeout};

use super::Parts;
use crate::leases::NodeLeases;

/// Maximum time for all sessions to move to other nodes.
const SESSIONS_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two attempts to drain this node.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// Maximum wait until the sessions' new owners have asked this node for the stored parts of unfinished results.
const RESULTS_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum time for another node to become the leader.
const LEADERSHIP_TIMEOUT: Duration = Duration::from_secs(2);

/// Hands off this node's sessions and transfers leadership. The actors continue to run the sessions that no other node
/// takes.
pub(super) async fn leave(parts: &Parts, actors: &Actors) {
    parts.identity.leave();
    let writers = result_writers(&parts.registry);
    let drain = async {
        drain(&parts.registry, &parts.identity, &parts.leases).await;
        let drained = actors.drain(SESSIONS_TIMEOUT).await;
        if drained.left > 0 {
            let sessions = drained.left;
            tracing::warn!(sessions, "timed out moving sessions to other nodes");
        }
        // The node keeps running until the new owners have asked for the stored parts of results. Otherwise their
        // calls to a stopped node would have to time out.
        let followed = parts.results.fence().wait_for_successors(&writers);
        if timeout(RESULTS_TIMEOUT, followed).await.is_err() {
            tracing::debug!(
                "timed out waiting for the sessions' new nodes to request the stored results"
            );
        }
    };
    if timeout(SESSIONS_TIMEOUT, drain).await.is_err() {
        tracing::warn!("timed out moving sessions to other nodes");
    }
    let transferred = timeout(LEADERSHIP_TIMEOUT, transfer_leadership(&parts.raft)).await;
    if transferred.is_err() {
        tracing::warn!("timed out transferring leadership");
    }
}

/// Returns the running statements whose results this node writes, with the epochs of their sessions.
fn result_writers(registry: &RaftRegistry) -> Vec<(JobId, Epoch)> {
    let owned = registry.owned_sessions().into_iter();
    let sessions = owned.filter_map(|id| registry.session(&id));
    let writers = sessions.flat_map(|view| {
        let epoch = Epoch(view.session.epoch);
        // Libra only forwards the operations of Spark Connect clients, and does not store their results: the clients
        // read these results from Spark.
        let stored = view.running.into_iter().filter(|it| it.forwarded.is_none());
        stored.map(move |statement| (JobId(statement.job), epoch))
    });
    writers.collect()
}

/// Marks this node as draining in the registry, which moves its sessions to other nodes.
async fn drain(registry: &RaftRegistry, identity: &NodeIdentity, leases: &NodeLeases) {
    let attempt = || {
        // Reads the boot id before each attempt, because the node may have rejoined the cluster with a new one just
        // before the shutdown.
        let drain = DrainNode {
            node_id: registry.node_id().0,
            boot_id: identity.boot_id(),
            draining: true,
            unreachable: leases.unreachable(),
        };
        registry.propose(command::Kind::DrainNode(drain))
    };
    if let Err(rejection) = retry_until_drained(attempt).await {
        tracing::warn!(code = ?rejection.code(),
            "the registry refused to move sessions to other nodes");
    }
}

/// Repeats `attempt` until the command is applied, or refused for good. A refusal because of another boot id is
/// temporary: this node's registration may be under way.
async fn retry_until_drained<F: Future<Output = Proposed>>(
    mut attempt: impl FnMut() -> F,
) -> Result<(), Box<Rejection>> {
    loop {
        match attempt().await {
            Proposed::Applied(_) => return Ok(()),
            Proposed::Rejected(rejection) if rejection.code() == RejectionCode::StaleBoot => {
                tracing::debug!(
                    "sessions not moved yet: the cluster has not registered this node since its last start"
                );
            }
            Proposed::Rejected(rejection) => return Err(rejection),
            // The command may have been applied. It can be repeated without harm.
            Proposed::Unknown(reason) => tracing::debug!(reason, "sessions not moved yet"),
        }
        // Waits even after an error, because attempts fail at once if the disk is full.
        sleep(RETRY_PAUSE).await;
    }
}

/// If this node is the leader, transfers leadership to the other voter that lacks the fewest log entries.
async fn transfer_leadership(handle: &Handle) {
    let status = handle.status();
    if status.leader != Some(status.node_id) {
        return;
    }
    let others = status.members.iter();
    let others = others.filter(|member| member.voter && member.node_id != status.node_id);
    let nearest = others.min_by_key(|member| member.lag.unwrap_or(u64::MAX));
    if let Some(next) = nearest
        && let Err(error) = handle.transfer_leader(next.node_id).await
    {
        tracing::warn!(%error, "cannot transfer leadership");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refused(code: RejectionCode) -> Proposed {
        Proposed::Rejected(Box::new(Rejection {
            code: code.into(),
            ..Rejection::default()
        }))
    }

    /// Calls `retry_until_drained` for one second. Returns its result (`None` if it did not return) and the number of
    /// attempts.
    async fn drained(
        mut answer: impl FnMut(usize) -> Proposed,
    ) -> (Option<Result<(), Box<Rejection>>>, usize) {
        let mut attempts = 0;
        let attempt = || {
            attempts += 1;
            std::future::ready(answer(attempts))
        };
        let drained = timeout(Duration::from_secs(1), retry_until_drained(attempt)).await;
        (drained.ok(), attempts)
    }

    #[tokio::test(start_paused = true)]
    async fn failed_drain_proposals_are_retried_with_a_pause() {
        let (drained, attempts) =
            drained(|_| Proposed::Unknown("the disk is full".to_owned())).await;
        assert_eq!(drained, None);
        assert!(
            (10..=21).contains(&attempts),
            "{attempts} attempts in a second"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_rejected_drain_is_retried_only_if_the_error_is_transient() {
        let applied = || Proposed::Applied(Box::default());
        let (result, attempts) = drained(|turn| match turn {
            3 => applied(),
            _ => refused(RejectionCode::StaleBoot),
        })
        .await;
        assert_eq!((result, attempts), (Some(Ok(())), 3));
        let (result, attempts) = drained(|_| refused(RejectionCode::UnknownNode)).await;
        assert!(matches!(result, Some(Err(_))), "{result:?}");
        assert_eq!(attempts, 1);
    }
}
