//! Runs on the owner of an unfinished result, and manages all replicas of that result.
//!
//! **Invariant:** once a replica has caught up with the owner's file, it never lacks more than [`MAX_BYTES_BEHIND`]
//! bytes, because the owner waits for it. The owner does not wait for a new replica that has not caught up yet. Nor does
//! it wait for a lost replica, but replaces it, or continues without it. At the end of the result, lost replicas are
//! replaced one last time, and the owner waits for the replacements until the timeout. The manifest lists only
//! complete replicas.

use std::collections::BTreeSet;
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::ReplicationOptions;
use libra_proto::registry::Replica;
use libra_proto::safety::{self, Safety};
use libra_proto::trace::TraceContext;
use libra_proto::types::{Epoch, JobId, NodeId};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use super::pump::{self, Goal, ReplicaState, ReplicationTask};
use crate::peer::Peers;
use crate::store::ResultStore;

/// Maximum number of bytes that a replica may lack. Together with a batch and the stream's window, this is less than the
/// 10 MB that Spark can send again.
const MAX_BYTES_BEHIND: u64 = 4 << 20;
/// Maximum number of nodes to try as replacements for lost replicas.
const MAX_REPLACEMENTS: usize = 4;
/// Maximum time to wait for a replica. Replicas normally make progress, or are given up, much earlier.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The replicas of one unfinished result on other nodes.
pub(crate) struct ReplicaSet {
    store: ResultStore,
    job: JobId,
    epoch: Epoch,
    /// The statement's trace context.
    trace_parent: Option<TraceContext>,
    file: Arc<File>,
    goal: watch::Sender<Goal>,
    replicas: Vec<OutgoingReplica>,
    /// Required number of replicas.
    wanted: usize,
    tried: BTreeSet<NodeId>,
    superseded: bool,
}

struct OutgoingReplica {
    node: NodeId,
    store_uuid: String,
    state: watch::Receiver<ReplicaState>,
    /// Whether the replica has ever caught up with the owner's file. While the result grows, the owner only waits for
    /// such replicas.
    caught_up: bool,
    _pump: AbortOnDropHandle<()>,
}

impl ReplicaSet {
    /// Starts to replicate a file to the nodes in `replication`. `written` is the file's length. Returns `None` if
    /// no replicas are required.
    pub(crate) fn begin(
        store: &ResultStore,
        job: JobId,
        epoch: Epoch,
        replication: &ReplicationOptions,
        file: Arc<File>,
        written: u64,
    ) -> Option<Self> {
        let this_node = store.peers()?.this_node();
        let others = replication.nodes.iter().copied();
        let others: BTreeSet<NodeId> = others.filter(|node| *node != this_node).collect();
        if others.is_empty() {
            return None;
        }
        let mut set = Self {
            store: store.clone(),
            job,
            epoch,
            trace_parent: replication.trace.clone(),
            file,
            goal: watch::Sender::new(Goal { written, flush: 0 }),
            replicas: Vec::new(),
            wanted: others.len(),
            tried: BTreeSet::new(),
            superseded: false,
        };
        for node in others {
            set.add(node);
        }
        if set.replicas.len() < set.wanted {
            set.replace_missing();
            set.record_replicas();
        }
        Some(set)
    }

    /// Whether another node writes this result in a newer epoch.
    pub(crate) fn is_superseded(&self) -> bool {
        let superseded = |replica: &OutgoingReplica| replica.state.borrow().superseded;
        self.superseded || self.replicas.iter().any(superseded)
    }

    fn add(&mut self, node: NodeId) {
        self.tried.insert(node);
        let peers = self.store.peers();
        let Some((peers, known)) = peers.and_then(|it| Some((it, it.node(node)?))) else {
            tracing::warn!(job_id = %self.job, node_id = node.0,
                "cannot replicate the result to an unknown node");
            return;
        };
        let (sender, state) = watch::channel(ReplicaState::default());
        let task = ReplicationTask {
            peers: peers.clone(),
            node,
            job: self.job,
            epoch: self.epoch,
            file: Arc::clone(&self.file),
            disk: self.store.reads().clone(),
            trace_parent: self.trace_parent.clone(),
        };
        let pump = tokio::spawn(pump::run(task, self.goal.subscribe(), sender));
        self.replicas.push(OutgoingReplica {
            node,
            store_uuid: known.store_uuid,
            state,
            caught_up: false,
            _pump: AbortOnDropHandle::new(pump),
        });
    }

    /// Sets the current length of the owner's file, which the replicas must reach.
    pub(crate) fn set_written(&self, written: u64) {
        self.goal.send_if_modified(|goal| {
            let more = goal.written != written;
            goal.written = written;
            more
        });
    }

    /// Waits until the owner's file may grow to `len` bytes without leaving a replica too far behind.
    pub(crate) async fn wait_for_room(&mut self, len: u64) {
        self.update_replicas();
        let needed = len.saturating_sub(MAX_BYTES_BEHIND);
        let needed = needed.min(self.goal.borrow().written);
        let lacking = |replica: &OutgoingReplica| {
            replica.caught_up && replica.state.borrow().durable < needed
        };
        if self.replicas.iter().any(lacking) {
            self.flush();
            self.wait(needed, false).await;
        }
    }

    /// Waits until all written bytes are durable in every replica that has caught up. At the end of the result
    /// (`is_last`), also waits for the other replicas and for replacements of lost replicas, each until the timeout.
    ///
    /// Tests can switch this wait off ([`Safety::ReplicasBeforeEnd`]): then the owner does not wait at the end of the
    /// result.
    pub(crate) async fn wait_until_durable(&mut self, is_last: bool) {
        self.update_replicas();
        if is_last && safety::is_off(Safety::ReplicasBeforeEnd) {
            return;
        }
        self.flush();
        let needed = self.goal.borrow().written;
        let replaced = self.wait(needed, is_last).await;
        if is_last && replaced {
            self.wait_at_most(
                needed,
                self.replication_timeout(),
                self.replication_timeout(),
            )
            .await;
        }
    }

    fn replication_timeout(&self) -> Duration {
        let peers = self.store.peers();
        peers.map(Peers::replication_timeout).unwrap_or_default()
    }

    fn flush(&self) {
        self.goal.send_if_modified(|goal| {
            let more = goal.flush < goal.written;
            goal.flush = goal.flush.max(goal.written);
            more
        });
    }

    /// Waits until `needed` bytes are durable in each replica that has caught up. `for_all` = also waits for the other
    /// replicas, until the timeout. Returns whether a lost replica was replaced meanwhile.
    async fn wait(&mut self, needed: u64, for_all: bool) -> bool {
        let for_others = if for_all {
            self.replication_timeout()
        } else {
            Duration::ZERO
        };
        self.wait_at_most(needed, MAX_WAIT, for_others).await
    }

    /// Like [`ReplicaSet::wait`], with two timeouts: `caught_up` for replicas that have caught up, `others` for all other
    /// replicas.
    async fn wait_at_most(&mut self, needed: u64, caught_up: Duration, others: Duration) -> bool {
        let begun = Instant::now();
        for replica in &mut self.replicas {
            let limit = if replica.caught_up { caught_up } else { others };
            if limit.is_zero() {
                continue;
            }
            let there = |state: &ReplicaState| state.lost.is_some() || state.durable >= needed;
            let waited = timeout_at(begun + limit, replica.state.wait_for(there)).await;
            if waited.is_err() {
                tracing::warn!(job_id = %self.job, node_id = replica.node.0,
                    "a replica of the result is behind");
            }
        }
        self.update_replicas()
    }

    /// Updates the state of all replicas: removes lost replicas, and starts replacements. Returns whether a replacement
    /// was started.
    fn update_replicas(&mut self) -> bool {
        let written = self.goal.borrow().written;
        for replica in &mut self.replicas {
            let durable = replica.state.borrow().durable;
            replica.caught_up |= durable + MAX_BYTES_BEHIND >= written;
        }
        self.superseded = self.is_superseded();
        let job = self.job;
        let before = self.replicas.len();
        self.replicas.retain(|replica| {
            let lost = replica.state.borrow().lost.clone();
            if let Some(cause) = &lost {
                self.store.metrics().abandoned.inc();
                tracing::warn!(job_id = %job, node_id = replica.node.0, cause,
                    "stopped replicating the result to another node");
            }
            lost.is_none()
        });
        let left = self.replicas.len();
        if left < before && !self.superseded {
            self.replace_missing();
            self.record_replicas();
        }
        self.replicas.len() > left
    }

    fn replace_missing(&mut self) {
        let others = self.store.peers().map(|peers| peers.others());
        for node in others.unwrap_or_default() {
            let enough = self.replicas.len() >= self.wanted;
            if enough || self.tried.len() >= self.wanted + MAX_REPLACEMENTS {
                return;
            }
            if !self.tried.contains(&node.node_id) {
                self.add(node.node_id);
            }
        }
    }

    /// Records in the registry which nodes have replicas. If the owner dies, the new owner asks these nodes.
    fn record_replicas(&self) {
        let (Some(replica_registry), Some(peers)) =
            (self.store.replica_registry(), self.store.peers())
        else {
            return;
        };
        let mut nodes = vec![peers.this_node()];
        nodes.extend(self.replicas.iter().map(|replica| replica.node));
        let (replica_registry, job, epoch) = (Arc::clone(replica_registry), self.job, self.epoch);
        tokio::spawn(async move { replica_registry.record_replicas(job, epoch, nodes).await });
    }

    /// The nodes on which the whole file is durable. `length` and `hash` are those of the whole file.
    ///
    /// Tests can switch this check off ([`Safety::ReplicasBeforeEnd`]): then all nodes are returned whose replica is not
    /// lost, even if the replica is incomplete.
    pub(crate) fn complete(&self, length: u64, hash: u64) -> Vec<Replica> {
        let whole = |replica: &&OutgoingReplica| {
            let state = replica.state.borrow();
            let is_there = state.durable == length && state.hash == hash;
            state.lost.is_none() && (is_there || safety::is_off(Safety::ReplicasBeforeEnd))
        };
        let complete = self.replicas.iter().filter(whole);
        complete
            .map(|replica| Replica {
                node_id: replica.node.0,
                store_uuid: replica.store_uuid.clone(),
            })
            .collect()
    }
}
