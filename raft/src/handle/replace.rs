//! Replaces a leader that has certainly crashed, without waiting for the end of its lease.
//!
//! Voters refuse candidates while the leader's lease lasts. A transfer of leadership skips that wait. So the surviving
//! nodes send a transfer request in the name of the dead leader, to the survivor with the longest log.
//!
//! **Invariant:** this is a normal election: in a new term, with one vote per node, and a voter refuses a candidate
//! whose log is shorter than its own. So no log entry can be lost.
//!
//! It is safe to skip the wait. The wait only tells a new leader for how long the previous leader had no quorum, and
//! `succession` does not use this time after an election without the wait. It also does no harm if several nodes start
//! the election, or if the leader is alive: the leader then sees the new term and steps down.
//!
//! If survivors see logs of different lengths, they can name different candidates, which divides the votes. A node
//! that notices divided votes starts another election after a short time. This time is shortest for the node with the
//! lowest id.

use std::cmp::Reverse;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::future::join_all;
use libra_proto::types::NodeId;
use openraft::errors::RaftError;
use tokio::time::{sleep, timeout};

use super::{Handle, HiddenInner, Inner};
use crate::network::peers::ConnectionKind;
use crate::network::wire::{transfer_to, vote_request_to, vote_response_from};
use crate::type_config::{
    Fatal, TransferLeaderRequest, TransferLeaderResponse, TypeConfig, VoteRequest, VoteResponse,
    vote,
};

/// Timeout for the response of another node, which may have crashed too.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(100);
/// If an election has no result after this time, the votes are divided. Most elections take less than 100 ms.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(150);
/// Maximum number of checks whether the votes are divided.
const MAX_ELECTION_CHECKS: usize = 3;

impl Handle {
    /// Starts the election of a new leader at once if the node `dead`, whose process has ended, was the leader. If the
    /// election cannot start, the other nodes elect a leader after their usual timeout.
    ///
    /// # Cancel safety
    /// If the future is dropped, the election may have started or not.
    pub fn replace_leader(&self, dead: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let inner = self.inner();
            let Some(here) = inner.position().await else {
                return;
            };
            let is_dead =
                |it: &VoteResponse| it.vote.committed && it.vote.leader_id.voted_for == dead.0;
            if !is_dead(&here) {
                return;
            }
            let metrics = inner.metrics();
            let me = inner.me().0;
            let voters = metrics.membership_config.voter_ids();
            let survivors: Vec<_> = voters.filter(|id| *id != dead.0).collect();
            let earlier = survivors.iter().filter(|id| **id < me).count();
            let turn = u32::try_from(earlier + 1).unwrap_or(u32::MAX);
            tokio::spawn(Inner::elect_if_divided(
                Arc::downgrade(&self.inner),
                ELECTION_TIMEOUT.saturating_mul(turn),
            ));
            let others = survivors.into_iter().filter(|id| *id != me);
            let others = others.map(|id| async move { Some((id, inner.position_of(id).await?)) });
            let positions = join_all(others).await.into_iter().flatten();
            let positions = positions.chain([(me, here)]);
            let Some((next, position)) =
                positions.max_by_key(|(id, it)| (it.last_log_id, Reverse(*id)))
            else {
                return;
            };
            // Nominates `next` only if it still follows the dead leader. Otherwise, `next` has already voted in another
            // election.
            if is_dead(&position) {
                tracing::info!(node_id = next, "the leader has crashed: electing another");
                let request = TransferLeaderRequest::new(position.vote, next, position.last_log_id);
                inner.nominate(next, request).await;
            }
        })
    }
}

impl Inner {
    /// Handles a transfer of leadership: allows an election even though the previous leader's lease has not expired.
    pub(crate) async fn end_vote_lease(
        &self,
        request: TransferLeaderRequest,
    ) -> Result<TransferLeaderResponse, Fatal> {
        let term = request.from_leader().leader_id.term + 1;
        self.succession.record_out_of_turn(term);
        Box::pin(self.raft.handle_transfer_leader(request)).await
    }

    /// Answers the candidate of a leadership transfer, even though the previous leader's lease has not expired.
    pub(crate) async fn vote_out_of_turn(
        &self,
        mut request: VoteRequest,
    ) -> Result<VoteResponse, RaftError<TypeConfig>> {
        self.succession
            .record_out_of_turn(request.vote.leader_id.term);
        // openraft ignores the lease only if the request names the leader that this node follows. Libra's message has
        // only a flag, so fill in that leader here. This is safe, because no read relies on the lease.
        request.leadership_transfer_from = self.position().await.map(|here| here.vote);
        Box::pin(self.raft.vote(request)).await
    }

    /// Checks at the interval `every` whether the votes are divided, and starts another election if they are.
    async fn elect_if_divided(inner: Weak<HiddenInner>, every: Duration) {
        let mut before = None;
        for _ in 0..MAX_ELECTION_CHECKS {
            sleep(every).await;
            let Some(inner) = inner.upgrade() else {
                return;
            };
            let Some(vote) = inner.position().await.map(|it| it.vote) else {
                return;
            };
            if !vote.committed && before.as_ref() == Some(&vote) {
                tracing::info!(
                    term = vote.leader_id.term,
                    "split vote: starting another election"
                );
                // The call only fails if the node stops.
                let _ = inner.raft.trigger().elect(false).await;
                return;
            }
            before = Some(vote);
        }
    }

    async fn nominate(&self, node: u64, request: TransferLeaderRequest) {
        let refused = if node == self.me().0 {
            let answer = self.end_vote_lease(request).await;
            answer.map(|answer| answer.err().map(|error| error.to_string()))
        } else {
            let Ok((mut client, envelope)) = self.peers.member(node, ConnectionKind::Control)
            else {
                return;
            };
            let call = client.transfer_leader(transfer_to(&request, envelope));
            let answer = timeout(ANSWER_TIMEOUT, call).await;
            Ok(match answer {
                Ok(Ok(answer)) => Some(answer.into_inner().refused).filter(|it| !it.is_empty()),
                Ok(Err(status)) => Some(status.message().to_owned()),
                Err(_elapsed) => Some(format!("no answer within {ANSWER_TIMEOUT:?}")),
            })
        };
        if let Ok(Some(reason)) = refused {
            tracing::debug!(node_id = node, reason, "no election by that node");
        }
    }

    /// The last vote of this node, and the id of the last entry in its log; `None` if the node has stopped.
    async fn position(&self) -> Option<VoteResponse> {
        Box::pin(self.raft.pre_vote(position_request())).await.ok()
    }

    async fn position_of(&self, node: u64) -> Option<VoteResponse> {
        let (mut client, envelope) = self.peers.member(node, ConnectionKind::Control).ok()?;
        let request = vote_request_to(&position_request(), true, envelope);
        let answer = timeout(ANSWER_TIMEOUT, client.vote(request)).await.ok()?;
        vote_response_from(&answer.ok()?.into_inner()).ok()
    }
}

/// Creates a vote request that asks a node for its log position. Every node refuses this request, and keeps its vote
/// and its term.
fn position_request() -> VoteRequest {
    let mut position_request = VoteRequest::new(vote(0, 0, false), None);
    // A node that has just started answers only the vote requests of a leadership transfer.
    position_request.leadership_transfer_from = Some(position_request.vote);
    position_request
}
