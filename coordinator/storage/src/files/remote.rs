//! Reads files of batches from other nodes, and replicates them.

use std::time::Duration;

use bytes::Bytes;
use libra_proto::registry::Replica;
use libra_proto::types::NodeId;

use super::{BatchFileError, BatchFileKey, BatchFiles, MAX_READ_BYTES};

/// The lowest expected speed at which a node replicates, in bytes per second. Timeouts are calculated with this speed.
const MIN_REPLICATED_BYTES_PER_SECOND: u64 = 4 << 20;

impl BatchFiles {
    /// Reads the next bytes of a file, from this node or from one of the file's replicas. Returns no bytes at the
    /// current end of the file.
    ///
    /// # Errors
    /// When no replica answers.
    pub async fn read(
        &self,
        key: &BatchFileKey,
        replicas: &[Replica],
        from: u64,
    ) -> Result<Bytes, BatchFileError> {
        let (data, length) = self.read_here(key, from, MAX_READ_BYTES).await?;
        if !data.is_empty() {
            return Ok(data);
        }
        let Some(peers) = self.store.peers() else {
            return Ok(data);
        };
        let this_node = peers.this_node();
        let has_replica = replicas.iter().any(|it| it.node_id == this_node.0);
        let mut has_answer = length > 0 || has_replica;
        let mut failed = None;
        for node in peers.other_replicas(replicas) {
            match peers
                .read_file(node, key.to_message(), from, MAX_READ_BYTES)
                .await
            {
                Ok(response) if !response.data.is_empty() => return Ok(response.data),
                Ok(_) => has_answer = true,
                Err(error) => failed = Some(error),
            }
        }
        if !has_answer {
            // The history names only the first replicas. Other nodes may have got the file since.
            for node in peers.others() {
                let read = peers.read_file(node.node_id, key.to_message(), from, MAX_READ_BYTES);
                if let Some(response) = read.await.ok().filter(|it| !it.data.is_empty()) {
                    return Ok(response.data);
                }
            }
        }
        match failed {
            _ if has_answer => Ok(Bytes::new()),
            Some(error) => Err(error.into()),
            None => Err(BatchFileError::Nowhere {
                file: key.to_string(),
            }),
        }
    }

    /// Asks each replica for the length of the file. Leaves out replicas that do not answer.
    pub async fn lengths(
        &self,
        key: &BatchFileKey,
        this_node: NodeId,
        replicas: &[Replica],
    ) -> Vec<(NodeId, u64)> {
        let mut lengths = Vec::new();
        if let Ok(Some(length)) = self.length_here(key).await {
            lengths.push((this_node, length));
        }
        let Some(peers) = self.store.peers() else {
            return lengths;
        };
        for node in peers.other_replicas(replicas) {
            if let Ok(response) = peers.read_file(node, key.to_message(), 0, 0).await {
                lengths.push((node, response.length));
            }
        }
        lengths
    }

    /// Whether a file was deleted: all of its replicas answer, and none has any part of the file.
    pub async fn is_deleted(&self, key: &BatchFileKey, replicas: &[Replica]) -> bool {
        if !matches!(self.length_here(key).await, Ok(None)) {
            return false;
        }
        let Some(peers) = self.store.peers() else {
            return true;
        };
        let this_node = peers.this_node();
        let mut has_answer = replicas.iter().any(|it| it.node_id == this_node.0);
        for node in peers.other_replicas(replicas) {
            match peers.read_file(node, key.to_message(), 0, 0).await {
                Ok(response) if response.length == 0 => has_answer = true,
                Ok(_) | Err(_) => return false,
            }
        }
        has_answer
    }

    /// The first of these nodes that has the whole file. A node deletes old logs if they take too much room.
    pub async fn find(&self, key: &BatchFileKey, length: u64, nodes: &[NodeId]) -> Option<NodeId> {
        let peers = self.store.peers()?;
        for node in nodes {
            let found = if *node == peers.this_node() {
                self.length_here(key).await.ok().flatten()
            } else {
                let asking = peers.read_file(*node, key.to_message(), 0, 0);
                asking.await.ok().map(|response| response.length)
            };
            if found.is_some_and(|found| found >= length) {
                return Some(*node);
            }
        }
        None
    }

    /// Makes other nodes store a replica of a file that this node has. Returns the nodes that have the file afterwards.
    /// There may be fewer than `wanted`.
    pub async fn spread(&self, key: &BatchFileKey, length: u64, wanted: usize) -> Vec<NodeId> {
        let mut replicas = Vec::new();
        let Some(peers) = self.store.peers() else {
            return replicas;
        };
        let mut others = peers.others();
        // Spreads the replicas.
        let turn = usize::try_from(length).unwrap_or_default();
        let skipped = turn.checked_rem(others.len()).unwrap_or_default();
        others.rotate_left(skipped);
        for node in others {
            if replicas.len() >= wanted {
                break;
            }
            let source = peers.this_node();
            match self.replicate_to(node.node_id, key, length, source).await {
                Ok(()) => replicas.push(node.node_id),
                Err(error) => {
                    let node = node.node_id;
                    tracing::warn!(%error, %node, file = %key, "a replica is not stored");
                }
            }
        }
        replicas
    }

    /// Makes the node `to` fetch a file from the node `source`, and store it.
    ///
    /// # Errors
    /// When one of the nodes does not answer, or the file cannot be stored.
    pub async fn replicate_to(
        &self,
        to: NodeId,
        key: &BatchFileKey,
        length: u64,
        source: NodeId,
    ) -> Result<(), BatchFileError> {
        let Some(peers) = self.store.peers() else {
            let file = key.to_string();
            return Err(BatchFileError::Nowhere { file });
        };
        if to == peers.this_node() {
            return self.fetch(key, length, source).await;
        }
        let seconds = length / MIN_REPLICATED_BYTES_PER_SECOND;
        let limit = peers.response_timeout() + Duration::from_secs(seconds);
        let file = key.to_message();
        let replication = peers.replicate_file(to, limit, file, length, source);
        Ok(replication.await?)
    }

    /// Fetches a file from the node `source`, and stores it on this node. Returns when the file is durable.
    ///
    /// # Errors
    /// When `source` does not answer or has only a part of the file, or when the file cannot be stored.
    pub(crate) async fn fetch(
        &self,
        key: &BatchFileKey,
        length: u64,
        source: NodeId,
    ) -> Result<(), BatchFileError> {
        match key {
            BatchFileKey::Log(batch, attempt) => {
                let mut at = self.length_here(key).await?.unwrap_or_default();
                while at < length {
                    let data = self.read_from(source, key, at).await?;
                    at = self.append(*batch, *attempt, at, data).await?;
                }
                Ok(())
            }
            BatchFileKey::Content(sha256) => {
                // Stores the content even if this node has it, because the old file may be about to be removed.
                let mut upload = self.upload().await?;
                while upload.length() < length {
                    let data = self.read_from(source, key, upload.length()).await?;
                    upload.write(data).await?;
                }
                let received = upload.finish().await?;
                if received == *sha256 {
                    return Ok(());
                }
                self.remove(&BatchFileKey::Content(received)).await?;
                let file = key.to_string();
                Err(BatchFileError::Damaged { file })
            }
        }
    }

    async fn read_from(
        &self,
        source: NodeId,
        key: &BatchFileKey,
        from: u64,
    ) -> Result<Bytes, BatchFileError> {
        let nowhere = || BatchFileError::Nowhere {
            file: key.to_string(),
        };
        let peers = self.store.peers().ok_or_else(nowhere)?;
        let reading = peers.read_file(source, key.to_message(), from, MAX_READ_BYTES);
        let response = reading.await?;
        let data = Some(response.data).filter(|data| !data.is_empty());
        data.ok_or_else(nowhere)
    }
}
