//! Finds the replicas of a result that earlier owners have stored, so that the new owner can continue with one of them.
//!
//! **Invariant:** a statement runs only once, so the replicas of all epochs start with the same bytes, and the new owner
//! continues with the longest replica. If no replica is found but a node did not answer, that node may have one. Then the
//! new owner reads the whole result from Spark again.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use libra_actors::ports::StoreError;
use libra_proto::peer::FileId;
use libra_proto::types::{Epoch, JobId, NodeId};
use tokio::time::{Instant, sleep, timeout_at};

use super::ReplicationError;
use crate::peer::{PeerError, Peers};
use crate::store::format::HEADER_LEN;
use crate::store::{ResultStore, names, scan};

/// Maximum time to wait for a node's answer, as long as no replica has been found.
const MAX_WAIT: Duration = Duration::from_secs(5);
/// Maximum time to wait for the answers of other nodes if a replica was already found. This time is shorter, because
/// Spark can send again what is missing in the replica.
const MAX_WAIT_WITH_REPLICA: Duration = Duration::from_secs(1);
/// Timeout for one request to a node.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A replica that was found, and the node that has the replica: `None` = this node.
#[derive(Debug, Clone, Copy)]
struct StoredReplica {
    node: Option<NodeId>,
    file: FileId,
}

impl ResultStore {
    /// Finds the longest replica of a result on `nodes` and on this node, and makes it this node's file for `epoch`. From
    /// then on, all nodes that have answered refuse writers of older epochs.
    ///
    /// # Errors
    /// When a newer epoch of the result is known, or this node's disk fails.
    pub async fn continue_longest_replica(
        &self,
        job: JobId,
        epoch: Epoch,
        nodes: &[NodeId],
    ) -> Result<(), StoreError> {
        let here = self.find(job, epoch).await?;
        let here = here.map(|file| StoredReplica { node: None, file });
        let mut found: Vec<StoredReplica> = here.into_iter().collect();
        if let Some(peers) = self.peers() {
            let silent = ask_nodes(peers, job, epoch, nodes, &mut found).await?;
            if found.is_empty() && !silent.is_empty() {
                let silent: String = silent.iter().map(|error| format!("; {error}")).collect();
                tracing::warn!(job_id = %job, epoch = epoch.0, silent,
                    "no replica of the result found, but some nodes did not answer; trying to get it \
                     from Spark again");
            }
        }
        self.take_longest(job, epoch, found).await
    }

    async fn take_longest(
        &self,
        job: JobId,
        epoch: Epoch,
        mut replicas: Vec<StoredReplica>,
    ) -> Result<(), StoreError> {
        // Sorts the best replica to the end: the longest one. Among equally long replicas, this node's own is better,
        // and best if it already has the right epoch.
        replicas.sort_by_key(|replica| {
            let here = replica.node.is_none();
            (
                replica.file.length,
                here,
                here && replica.file.epoch == epoch.0,
            )
        });
        for replica in replicas.into_iter().rev() {
            if replica.node.is_none() && replica.file.epoch == epoch.0 {
                return Ok(());
            }
            match self.fetch(replica.file, replica.node, epoch, true).await {
                Ok(()) => {
                    tracing::info!(job_id = %job, epoch = epoch.0, from = ?replica.node, bytes = replica.file.length,
                        "continuing with a replica of the result");
                    return Ok(());
                }
                // This node's disk is probably full. Return the error, so that the session moves to a node that has
                // room for the replica. Without the replica, this node would have to read the whole result from Spark again.
                Err(ReplicationError::Io(error)) if error.kind() != io::ErrorKind::ResourceBusy => {
                    let cause = error.to_string();
                    return Err(StoreError::Io { job, cause });
                }
                Err(error) => {
                    tracing::warn!(job_id = %job, found = ?replica, %error,
                        "cannot use a replica of the result");
                }
            }
        }
        Ok(())
    }

    /// The longest valid replica of a job's result on this disk, in any epoch up to `epoch`. `None` = there is no replica.
    pub(super) async fn longest(&self, job: JobId, epoch: Epoch) -> io::Result<Option<FileId>> {
        let dir = self.dir().to_owned();
        let longest = self.reads().run(move || {
            let mut longest: Option<FileId> = None;
            let epochs = names::epochs(&dir, job)?.into_iter();
            for stored in epochs.filter(|stored| *stored <= epoch) {
                let file = File::open(names::path(&dir, job, stored))?;
                let scanned = scan::scan(&file, job, stored, drop)?;
                let file = FileId {
                    job: job.0,
                    epoch: stored.0,
                    length: scanned.valid,
                    hash: scanned.hash.digest(),
                };
                let best = longest.map(|best| (best.length, best.epoch));
                if scanned.valid > HEADER_LEN && best < Some((file.length, file.epoch)) {
                    longest = Some(file);
                }
            }
            Ok(longest)
        });
        longest.await?
    }

    /// The epochs of all files of a job on this disk.
    pub(super) async fn epochs(&self, job: JobId) -> io::Result<Vec<Epoch>> {
        let dir = self.dir().to_owned();
        self.reads().run(move || names::epochs(&dir, job)).await?
    }
}

/// Asks all nodes for their replicas, and adds these to `found`. Returns the errors of the nodes that did not answer.
async fn ask_nodes(
    peers: &Peers,
    job: JobId,
    epoch: Epoch,
    nodes: &[NodeId],
    found: &mut Vec<StoredReplica>,
) -> Result<Vec<PeerError>, StoreError> {
    let begun = Instant::now();
    let others = nodes.iter().filter(|node| **node != peers.this_node());
    let mut unanswered: BTreeSet<NodeId> = others.copied().collect();
    let mut requests: FuturesUnordered<_> = unanswered
        .iter()
        .map(|node| ask_node(peers, job, epoch, *node, begun + MAX_WAIT))
        .collect();
    let mut silent = Vec::new();
    loop {
        let limit = if found.is_empty() {
            MAX_WAIT
        } else {
            MAX_WAIT_WITH_REPLICA
        };
        let Ok(Some((node, answer))) = timeout_at(begun + limit, requests.next()).await else {
            let unanswered = unanswered.into_iter();
            silent.extend(unanswered.map(|node| PeerError::TimedOut { node, limit }));
            return Ok(silent);
        };
        unanswered.remove(&node);
        match answer {
            Ok(file) => {
                let node = Some(node);
                found.extend(file.map(|file| StoredReplica { node, file }));
            }
            Err(error) if error.is_superseded() => {
                return Err(StoreError::Superseded { job, epoch });
            }
            Err(error) => silent.push(error),
        }
    }
}

async fn ask_node(
    peers: &Peers,
    job: JobId,
    epoch: Epoch,
    node: NodeId,
    until: Instant,
) -> (NodeId, Result<Option<FileId>, PeerError>) {
    loop {
        match peers.find_result(node, REQUEST_TIMEOUT, job, epoch).await {
            Err(error) if !error.is_superseded() && Instant::now() + RETRY_PAUSE < until => {
                tracing::debug!(job_id = %job, %error, "no replica of the result found yet");
                sleep(RETRY_PAUSE).await;
            }
            answer => return (node, answer),
        }
    }
}
