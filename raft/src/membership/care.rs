//! Repairs the membership without a request from an operator. Every node keeps its list of the members' addresses up to
//! date. The leader also corrects its own address, finishes changes that a previous leader has left half done, and
//! promotes each learner that is in the leader's configured list of peers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::raft::change_members_request::Change;
use libra_proto::types::NodeId;
use openraft::async_runtime::WatchReceiver;
use tokio::time::Instant;

use super::change::has_caught_up;
use crate::handle::Inner;
use crate::network::forward::ChangeResponse;
use crate::type_config::{ChangeMembers, RaftMetrics};

/// Minimum time between two checks of the membership.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout for one repair. A repair that fails is tried again later.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(5);

/// A repair of the membership that the leader has to make.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Chore {
    /// Finish a change of the voters that a previous leader has left half done.
    Finish,
    /// Correct the leader's own address or store id.
    RecordMyself,
    Promote(u64),
}

/// Repairs the membership until the node stops. `configured` contains the nodes that should have a vote.
pub(crate) async fn care(inner: Arc<Inner>, configured: BTreeSet<NodeId>) {
    let mut watch = inner.raft.metrics();
    let mut followed = None;
    loop {
        let metrics = watch.borrow_watched().clone();
        let membership = &metrics.membership_config;
        if followed.as_ref() != Some(membership) {
            inner.peers.follow(membership);
            followed = Some(Arc::clone(membership));
        }
        if let Some(chore) = chore(&inner, &metrics, &configured) {
            inner.do_chore(&chore).await;
        }
        tokio::time::sleep(MIN_CHECK_INTERVAL).await;
        if watch.changed().await.is_err() {
            return;
        }
    }
}

fn chore(inner: &Inner, metrics: &RaftMetrics, configured: &BTreeSet<NodeId>) -> Option<Chore> {
    if metrics.current_leader != Some(metrics.id) {
        return None;
    }
    let membership = metrics.membership_config.membership();
    if membership.get_joint_config().len() > 1 {
        return Some(Chore::Finish);
    }
    if configured.is_empty() {
        // A node without configured peers may be alone in its group. A node that is alone needs no address.
        return None;
    }
    let recorded = membership.get_node(&metrics.id);
    if recorded.is_some_and(|recorded| *recorded != inner.peers.myself()) {
        return Some(Chore::RecordMyself);
    }
    let mut learners = membership.non_write_voter_ids();
    let ready = |id: &u64| configured.contains(&NodeId(*id)) && has_caught_up(metrics, *id);
    learners.find(ready).map(Chore::Promote)
}

impl Inner {
    async fn do_chore(&self, chore: &Chore) {
        let deadline = Instant::now() + REPAIR_TIMEOUT;
        let done = match chore {
            Chore::Promote(id) => self.change_here(&Change::Promote(*id), deadline).await,
            Chore::Finish | Chore::RecordMyself => {
                // If the lock is taken, another change of the membership is in progress. That change will also finish
                // the one that the previous leader has left half done.
                let Ok(_changing) = self.changing.try_lock() else {
                    return;
                };
                match chore {
                    Chore::RecordMyself => {
                        let myself = self.peers.myself();
                        self.readdress(self.me().0, myself, deadline).await
                    }
                    Chore::Finish | Chore::Promote(_) => {
                        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
                        self.commit_change(nothing, true, deadline).await
                    }
                }
            }
        };
        match done {
            ChangeResponse::Index(_) => tracing::info!(?chore, "cluster membership repaired"),
            ChangeResponse::NotLeader(_) => {}
            ChangeResponse::Refused(reason) | ChangeResponse::Later(reason) => {
                tracing::warn!(chore = ?chore, reason, "cannot repair the cluster membership");
            }
        }
    }
}
