//! Publishes whether this node is the leader, for tasks that only the leader runs.
//!
//! **Invariant:** a term is published only while this node is the leader of the term, a quorum has answered within the
//! lease, and this node has applied all log entries of earlier terms.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::types::NodeId;
use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use tokio::time::Instant;

use super::Inner;
use crate::type_config::RaftMetrics;

/// Pause before a new leader requests a read index again. Without the pause, the leader would repeat the request all
/// the time while leadership is being transferred, because openraft then refuses at once.
pub(crate) const READ_RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Keeps [`Inner::leadership`] up to date until the node stops.
pub(crate) async fn watch_leadership(inner: Arc<Inner>, heartbeat: Duration) {
    let mut metrics = inner.raft.metrics();
    // `metrics` changes with each log entry. `server` changes rarely on a leader, and once for each message from the
    // leader on a follower. So the loop waits for `server` where it can.
    // openraft updates `server` first, so `metrics` may still be stale after a change.
    let mut server = inner.raft.server_metrics();
    let mut known = None;
    while !inner.is_stopped() {
        let (led, is_settled) = {
            let (metrics, server) = (metrics.borrow_watched(), server.borrow_watched());
            let leader = metrics.current_leader.map(|id| (id, metrics.current_term));
            if leader.is_some() && leader != known {
                inner.stats.count_leader();
                known = leader;
            }
            if let Some(other) = metrics.current_leader.filter(|id| *id != metrics.id) {
                let term = metrics.current_term;
                inner.succession.record_leader(NodeId(other), term);
            }
            let led = led_term(&metrics, inner.lease);
            let is_current = metrics.vote == server.vote
                && metrics.state == server.state
                && metrics.current_leader == server.current_leader;
            // Waiting for `server` is enough, except in two cases: `metrics` is still stale, or this node is a new
            // leader that no quorum has answered yet. Only `metrics` shows those answers.
            let is_settled = is_current && (led.is_some() || metrics.state != ServerState::Leader);
            (led, is_settled)
        };
        let published = *inner.leadership.borrow();
        match led {
            Some(term) if published == Some(term) => {}
            Some(term) => {
                publish(&inner, None);
                if has_caught_up(&inner, term).await {
                    publish(&inner, Some(term));
                    continue;
                }
                tokio::time::sleep(READ_RETRY_INTERVAL).await;
            }
            None => publish(&inner, None),
        }
        let changed = async {
            if is_settled {
                server.changed().await
            } else {
                metrics.changed().await
            }
        };
        // The lease can expire without a change of the metrics. So check again after each heartbeat interval.
        match tokio::time::timeout(heartbeat, changed).await {
            Ok(Ok(())) | Err(_) => {}
            Ok(Err(_)) => break,
        }
    }
    publish(&inner, None);
}

fn publish(inner: &Inner, term: Option<u64>) {
    inner.leadership.send_if_modified(|published| {
        let changed = *published != term;
        match (*published, term) {
            (_, Some(term)) if changed => tracing::info!(term, "this node is the leader"),
            (Some(term), None) => tracing::info!(term, "this node is no longer the leader"),
            (None | Some(_), Some(_)) | (None, None) => {}
        }
        *published = term;
        changed
    });
}

/// The term that this node leads; `None` if it does not lead, or if no quorum has answered within the lease.
pub(crate) fn led_term(metrics: &RaftMetrics, lease: Duration) -> Option<u64> {
    let leads = metrics.state == ServerState::Leader
        && metrics.current_leader == Some(metrics.id)
        && metrics.running_state.is_ok();
    let is_heard = || {
        let acked = metrics.last_quorum_acked.map(|acked| *acked);
        acked.is_some_and(|acked| acked.elapsed() < lease)
    };
    (leads && (is_heard() || is_quorum_alone(metrics))).then_some(metrics.current_term)
}

fn is_quorum_alone(metrics: &RaftMetrics) -> bool {
    metrics.membership_config.voter_ids().eq([metrics.id])
}

/// Gets a read index in `term`, and waits until this node has applied the log up to that index. Then all entries of
/// earlier terms are applied. Returns false if that fails.
async fn has_caught_up(inner: &Inner, term: u64) -> bool {
    let deadline = Instant::now() + inner.lease;
    let Ok(Some(index)) = inner.read_here(deadline).await else {
        return false;
    };
    // After a start, applying the log can take longer than a lease. Then the caller tries again.
    inner.wait_applied_by(index, deadline).await.is_ok()
        && led_term(&inner.raft.metrics().borrow_watched(), inner.lease) == Some(term)
}
