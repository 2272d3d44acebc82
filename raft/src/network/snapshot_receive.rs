//! Receives a snapshot into a temporary file, checks it, and installs it.
//!
//! **Invariant:** openraft only gets complete snapshots, because an unreadable one would stop the node. The
//! temporary file is always deleted.

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::raft as wire;
use tonic::{Status, Streaming};
use xxhash_rust::xxh3::Xxh3;

use super::wire::vote_from;
use crate::store::Raft;
use crate::store::codec::{log_id_from_disk, stored_membership_from_disk};
use crate::store::snapshot_dir::SnapshotDir;
use crate::store::snapshot_file::SnapshotFile;
use crate::store::state_machine::into_snapshot;
use crate::type_config::{SnapshotMeta, SnapshotResponse, Vote};

/// Timeout for the next part of the snapshot.
const PART_TIMEOUT: Duration = Duration::from_secs(10);

/// A file that is deleted when this value is dropped.
#[derive(Debug)]
struct TemporaryFile {
    path: PathBuf,
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        if let Err(error) = std::fs::remove_file(&self.path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(path = %self.path.display(), error = %error,
                "cannot remove a received snapshot");
        }
    }
}

/// A snapshot that is being received.
struct Download {
    file: File,
    // Must be declared after `file`: fields are dropped in this order, and the file must be closed before it is
    // deleted.
    temporary: TemporaryFile,
    hasher: Box<Xxh3>,
    bytes: u64,
}

/// The vote and the metadata in the first message of a snapshot.
pub(crate) struct SnapshotInfo {
    vote: Vote,
    meta: SnapshotMeta,
}

impl SnapshotInfo {
    pub(crate) fn read(start: &wire::SnapshotStart) -> Result<Self, Status> {
        let malformed = |reason: String| Status::invalid_argument(reason);
        let vote = vote_from(start.vote.as_ref()).map_err(|e| malformed(e.to_string()))?;
        let membership = start.membership.as_ref().map(stored_membership_from_disk);
        let meta = SnapshotMeta {
            last_log_id: start.last_log_id.as_ref().map(log_id_from_disk),
            last_membership: membership
                .transpose()
                .map_err(malformed)?
                .unwrap_or_default(),
        };
        Ok(Self { vote, meta })
    }
}

/// Receives the first message of a snapshot.
pub(crate) async fn first(
    parts: &mut Streaming<wire::SnapshotPart>,
) -> Result<wire::SnapshotStart, Status> {
    match next(parts).await? {
        Some(wire::snapshot_part::Part::Start(start)) => Ok(start),
        Some(wire::snapshot_part::Part::Data(_) | wire::snapshot_part::Part::End(_)) | None => {
            Err(Status::invalid_argument("a snapshot that does not begin"))
        }
    }
}

async fn next(
    parts: &mut Streaming<wire::SnapshotPart>,
) -> Result<Option<wire::snapshot_part::Part>, Status> {
    let late = |_elapsed| {
        Status::deadline_exceeded("the next part of the snapshot did not arrive in time")
    };
    let part = tokio::time::timeout(PART_TIMEOUT, parts.message()).await;
    Ok(part.map_err(late)??.and_then(|part| part.part))
}

/// Receives the rest of a snapshot and installs the snapshot.
pub(crate) async fn install(
    raft: Raft,
    snapshots: Arc<SnapshotDir>,
    info: SnapshotInfo,
    mut parts: Streaming<wire::SnapshotPart>,
) -> Result<SnapshotResponse, Status> {
    use wire::snapshot_part::Part;
    let dir = Arc::clone(&snapshots);
    let mut reception = blocking(move || Download::start(dir.temporary())).await?;
    loop {
        match next(&mut parts).await? {
            Some(Part::Data(data)) => {
                reception = blocking(move || reception.take(&data)).await?;
            }
            Some(Part::End(end)) => {
                let temporary = blocking(move || reception.finish(&end)).await?;
                return pass_to_raft(raft, snapshots, info, temporary).await;
            }
            Some(Part::Start(_)) | None => {
                return Err(Status::data_loss("the snapshot is cut short"));
            }
        }
    }
}

impl Download {
    fn start(path: PathBuf) -> io::Result<Self> {
        let temporary = TemporaryFile { path };
        Ok(Self {
            file: File::create(&temporary.path)?,
            temporary,
            hasher: Box::default(),
            bytes: 0,
        })
    }

    fn take(mut self, data: &[u8]) -> io::Result<Self> {
        self.file.write_all(data)?;
        self.hasher.update(data);
        self.bytes += data.len() as u64;
        Ok(self)
    }

    fn finish(self, end: &wire::SnapshotEnd) -> io::Result<TemporaryFile> {
        if (self.bytes, self.hasher.digest()) != (end.bytes, end.hash) {
            let reason = "the snapshot does not match its checksum";
            return Err(io::Error::new(io::ErrorKind::InvalidData, reason));
        }
        Ok(self.temporary)
    }
}

/// Passes the snapshot file to openraft. This happens in a separate task, because the file must exist until it is
/// installed, even if the sender no longer waits.
async fn pass_to_raft(
    raft: Raft,
    snapshots: Arc<SnapshotDir>,
    info: SnapshotInfo,
    temporary: TemporaryFile,
) -> Result<SnapshotResponse, Status> {
    let install = async move {
        let SnapshotInfo { vote, meta } = info;
        let path = temporary.path.clone();
        let file = SnapshotFile { path, meta };
        let read = move || {
            snapshots
                .read(&file)
                .map(|(found, _registry)| (file, found))
        };
        let (file, found) = blocking(read).await?;
        if found != file.meta {
            let reason = "the snapshot does not match the metadata sent with it";
            return Err(Status::data_loss(reason));
        }
        let installed = Box::pin(raft.install_full_snapshot(vote, into_snapshot(file))).await;
        drop(temporary);
        installed.map_err(|error| Status::unavailable(error.to_string()))
    };
    let installed = tokio::spawn(install).await;
    installed.map_err(|error| Status::internal(error.to_string()))?
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    let done = done.map_err(|error| Status::internal(error.to_string()))?;
    done.map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => Status::data_loss(error.to_string()),
        _ => Status::unavailable(error.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    #[test]
    fn a_snapshot_with_a_wrong_length_or_hash_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("r.tmp");
        let end = |bytes, hash| wire::SnapshotEnd { bytes, hash };
        for (end, whole) in [
            (end(6, xxh3_64(b"abcdef")), true),
            (end(5, xxh3_64(b"abcdef")), false),
            (end(6, xxh3_64(b"abcdeg")), false),
        ] {
            let reception = Download::start(path.clone()).unwrap();
            let reception = reception.take(b"abc").unwrap().take(b"def").unwrap();
            let finished = reception.finish(&end);
            assert_eq!((finished.is_ok(), path.exists()), (whole, whole));
            drop(finished);
            assert!(!path.exists());
        }
    }
}
