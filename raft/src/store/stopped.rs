//! Reads the registry from the data directory of a stopped node.
//!
//! **Invariant:** the directory is not changed. It may be the last one of its cluster, or on a full or read-only disk.

use std::fs;
use std::io;
use std::path::Path;

use libra_proto::types::NodeId;
use openraft::EntryPayload;

use super::backend::SledBackend;
use super::log_store::{StoredLog, for_each_entry};
use super::marker::Marker;
use super::open::{damaged_or_io, not_opened};
use super::snapshot_dir::{Restored, SnapshotDir};
use super::{guards, version};
use crate::error::StartError;
use crate::lock::DirLock;
use crate::registry::Registry;
use crate::type_config::Entry;

/// What a stopped node has stored. The node cannot start while this value exists.
#[derive(Debug)]
pub struct StoppedNode {
    /// The cluster that the node belongs to.
    pub cluster_name: String,
    /// The id of the node.
    pub node_id: NodeId,
    /// The registry after the last entry of the node's log. That includes entries that may not have been committed: the
    /// stored commit index lags, so stopping there would lose acknowledged changes.
    pub registry: Registry,
    _lock: DirLock,
}

impl StoppedNode {
    /// Reads the data directory `dir`, and blocks meanwhile. Opening a log writes to it, so log and snapshots are first
    /// copied into the empty directory `scratch`.
    ///
    /// # Errors
    /// [`StartError::InUse`] if the node runs. Otherwise, whatever would keep a node from starting on this directory.
    pub fn read(dir: &Path, scratch: &Path) -> Result<Self, StartError> {
        let lock = DirLock::for_reading(dir)?;
        version::check(dir, false)?;
        let marker = Marker::read(dir)?.ok_or_else(|| guards::no_marker(dir))?;
        let (owner, log_dir) = (marker.content(), dir.join("log"));
        guards::check_database(&marker, &log_dir)?;
        let copy_of = |name: &str| {
            let (from, to) = (dir.join(name), scratch.join(name));
            copy_directory(&from, &to).map_err(|e| StartError::io("copy", &from, e))?;
            Ok::<_, StartError>(to)
        };
        let backend = SledBackend::open(&copy_of("log")?).map_err(|e| not_opened(&log_dir, e))?;
        let log = StoredLog::read(&backend).map_err(|e| damaged_or_io(&log_dir, e))?;
        let (_, Restored { meta, mut registry }) = SnapshotDir::open(
            &copy_of("snapshots")?,
            &owner.cluster_name,
            log.index.purged(),
        )?;
        let next = meta.last_log_id.map_or(0, |id| id.index + 1);
        guards::check_content(&marker, &log_dir, &log, next)?;
        for_each_entry(&backend, next, |entry| apply(&mut registry, &entry))
            .map_err(|e| StartError::io("apply the entries of", &log_dir, e))?;
        Ok(Self {
            cluster_name: owner.cluster_name,
            node_id: NodeId(owner.node_id),
            registry,
            _lock: lock,
        })
    }
}

fn apply(registry: &mut Registry, entry: &Entry) -> io::Result<()> {
    let (term, index) = (*entry.log_id.leader_id, entry.log_id.index);
    if let EntryPayload::Normal(proposal) = &entry.payload {
        registry
            .apply_entry(index, term, &proposal.0, &mut Vec::new(), &mut Vec::new())
            .map_err(io::Error::other)?;
    } else {
        registry.advance(index, term);
    }
    Ok(())
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_directory(&from, &to)?;
        } else {
            // Unlike `fs::copy`, this makes a writable copy of a read-only file.
            io::copy(&mut fs::File::open(from)?, &mut fs::File::create(to)?)?;
        }
    }
    Ok(())
}
