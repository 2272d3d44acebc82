//! The file in which this node stores its replica of a result. Another node, the *owner*, writes the result. All functions
//! may block.
//!
//! **Invariant:** bytes are only appended if all earlier bytes are the same as in the owner's file. After a failed
//! write or sync, the caller must drop the file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use libra_proto::peer::{AppendReplica, ReplicaLength};
use libra_proto::types::{Epoch, JobId};
use xxhash_rust::xxh3::Xxh3;

use super::frames::Frames;
use crate::store::format::{self, BadHeader, HEADER_LEN};
use crate::store::names;
use crate::store::pages::{Pages, TrackedFile};
use crate::store::scan::{self, Stop};

/// Number of received bytes after which a replica is synced to disk even if the owner does not request this.
const SYNC_AFTER_BYTES: u64 = 4 << 20;

/// A replica that is open for appending.
pub(crate) struct ReplicaFile {
    file: File,
    path: PathBuf,
    job: JobId,
    epoch: Epoch,
    len: u64,
    hash: Xxh3,
    frames: Frames,
    unsynced: u64,
    pages: Arc<Pages>,
    tracked: TrackedFile,
}

impl ReplicaFile {
    /// Opens or creates the file of a replica. Removes an incomplete record at its end, and makes the rest durable.
    /// `None` if another writer has the file open.
    pub(super) fn open(
        path: &Path,
        job: JobId,
        epoch: Epoch,
        pages: &Arc<Pages>,
    ) -> io::Result<Option<Self>> {
        let Some(file) = names::lock(path)? else {
            return Ok(None);
        };
        let scanned = scan::scan(&file, job, epoch, drop)?;
        if let Some(Stop::Header(foreign @ BadHeader::Foreign { .. })) = scanned.stop {
            return Err(io::Error::other(foreign));
        }
        if scanned.len > scanned.valid {
            file.set_len(scanned.valid)?;
        }
        file.sync_data()?;
        path.parent().map_or(Ok(()), names::sync)?;
        Ok(Some(Self {
            file,
            path: path.to_owned(),
            job,
            epoch,
            len: scanned.valid,
            hash: scanned.hash,
            frames: Frames::at(scanned.valid),
            unsynced: 0,
            pages: Arc::clone(pages),
            tracked: TrackedFile::default(),
        }))
    }

    /// The current length and hash of the replica.
    pub(super) fn replicated(&self) -> ReplicaLength {
        let length = self.frames.whole();
        let hash = if length == self.len {
            self.hash.digest()
        } else {
            0
        };
        ReplicaLength { length, hash }
    }

    /// Appends bytes to the replica. If they were synced to disk, returns the new durable length, else `None`.
    pub(super) fn append(&mut self, append: &AppendReplica) -> io::Result<Option<ReplicaLength>> {
        if append.restart && append.offset == 0 {
            self.file.set_len(0)?;
            (self.len, self.hash, self.frames) = (0, Xxh3::new(), Frames::at(0));
            self.tracked = TrackedFile::default();
        }
        self.check(append)?;
        self.file.write_all_at(&append.data, self.len)?;
        self.hash.update(&append.data);
        self.frames.push(&append.data);
        self.len += append.data.len() as u64;
        self.unsynced += append.data.len() as u64;
        self.pages
            .file_grew(&mut self.tracked, &self.path, self.len);
        let due = append.flush || self.unsynced >= SYNC_AFTER_BYTES;
        if due && self.unsynced > 0 {
            self.file.sync_data()?;
            self.unsynced = 0;
        }
        Ok(due.then(|| self.replicated()))
    }

    fn check(&self, append: &AppendReplica) -> io::Result<()> {
        let hash = self.hash.digest();
        if append.offset != self.len || append.hash != hash {
            return Err(io::Error::other(format!(
                "the new data does not continue the replica: the replica has {} bytes with hash {hash:016x}, and \
                 the new data starts at offset {}",
                self.len, append.offset
            )));
        }
        if self.len == 0 && !append.data.is_empty() {
            let header = append.data.get(..HEADER_LEN as usize);
            format::check_header(header.unwrap_or_default(), self.job, self.epoch)
                .map_err(io::Error::other)?;
        }
        Ok(())
    }
}
