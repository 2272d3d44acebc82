//! Transfers leadership if the leader's disk is full, because such a leader refuses all commands.
//!
//! **Invariant:** the leader tries one voter at a time, with a pause after each attempt, until it has tried all of
//! them. So a voter with free disk space becomes the leader even if several disks are full. If there is no such voter,
//! this node keeps leading, and refuses commands.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::raft::change_members_request::Change;
use openraft::Instant as _;
use tokio::time::{Instant, sleep};

use super::change::has_caught_up;
use crate::handle::Inner;
use crate::network::forward::ChangeResponse;
use crate::type_config::RaftMetrics;

/// Interval at which this node checks whether its disk is full. The free space itself is measured once a second.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Pause between two attempts to transfer leadership.
const ATTEMPT_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout of one attempt to transfer leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Transfers leadership while this node's disk is full, until the node stops.
pub(crate) async fn transfer_leadership_when_full(inner: Arc<Inner>) {
    let mut tried = inner.me().0;
    let mut is_logged = false;
    while !inner.is_stopped() {
        sleep(CHECK_INTERVAL).await;
        if !inner.space.is_full() {
            is_logged = false;
            continue;
        }
        let metrics = inner.metrics();
        let eligible_voters = eligible_voters(&metrics, inner.lease);
        let Some(to) = next_leader(tried, &eligible_voters)
            .filter(|_| metrics.current_leader == Some(metrics.id))
        else {
            continue;
        };
        tried = to;
        if !is_logged {
            is_logged = true;
            let (node_id, free_bytes) = (inner.me().0, inner.space.free());
            tracing::warn!(
                node_id,
                free_bytes,
                to,
                "the disk is full: transferring leadership"
            );
        }
        let deadline = Instant::now() + TRANSFER_TIMEOUT;
        match inner
            .change_here(&Change::TransferLeader(to), deadline)
            .await
        {
            ChangeResponse::Index(_) | ChangeResponse::NotLeader(_) => {}
            ChangeResponse::Refused(reason) | ChangeResponse::Later(reason) => {
                tracing::debug!(to, reason, "cannot transfer leadership");
            }
        }
        sleep(ATTEMPT_INTERVAL).await;
    }
}

/// The voters that could become the leader: all other voters that have nearly all of the log and answer heartbeats.
fn eligible_voters(metrics: &RaftMetrics, lease: Duration) -> BTreeSet<u64> {
    let is_heard = |id: &u64| {
        let heartbeat = metrics.heartbeat.as_ref();
        let heartbeat = heartbeat.and_then(|all| all.get(id).copied().flatten());
        heartbeat.is_some_and(|at| at.elapsed() < lease)
    };
    let voters = metrics.membership_config.voter_ids();
    voters
        .filter(|id| *id != metrics.id && is_heard(id) && has_caught_up(metrics, *id))
        .collect()
}

/// The next eligible voter after `tried` in order of ids, wrapping around after the highest id. `tried` is the voter
/// that was tried last. `None` if no voter is eligible.
fn next_leader(tried: u64, eligible_voters: &BTreeSet<u64>) -> Option<u64> {
    let after = eligible_voters.range(tried.saturating_add(1)..).next();
    after.or(eligible_voters.first()).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_leader_is_chosen_round_robin_among_eligible_voters() {
        let eligible_voters = BTreeSet::from([1, 3, 7]);
        for (tried, expected) in [(1, 3), (2, 3), (3, 7), (7, 1), (9, 1)] {
            assert_eq!(
                next_leader(tried, &eligible_voters),
                Some(expected),
                "after {tried}"
            );
        }
        assert_eq!(next_leader(1, &BTreeSet::new()), None);
    }
}
