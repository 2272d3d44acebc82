//! Sends a stored file to another node.
//!
//! **Invariant:** only files with the requested length and hash are sent. One chunk is in memory, and the next one is
//! only read when the other node is ready for it.

use std::fs::File;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use libra_proto::peer::{FileId, ReadResultRequest};
use libra_proto::types::{Epoch, JobId};
use xxhash_rust::xxh3::Xxh3;

use super::open::failed;
use super::remote_stream::RemoteStream;
use super::{ReadError, Source};
use crate::store::ResultStore;
use crate::store::disk::Disk;
use crate::store::growth::read_whole;
use crate::store::index::Index;

/// Maximum number of bytes in one message.
const CHUNK_BYTES: u64 = 256 << 10;

/// A file that is being sent to another node.
#[derive(Debug)]
pub struct OutgoingFile {
    job: JobId,
    source: Arc<Source>,
    index: Arc<Index>,
    at: u64,
    to: u64,
    disk: Disk,
}

impl ResultStore {
    /// Opens this node's file for another node.
    pub(crate) async fn serve(
        &self,
        file: FileId,
        request: &ReadResultRequest,
    ) -> Result<OutgoingFile, ReadError> {
        let job = JobId(file.job);
        let (source, index) = if request.prefix {
            (self.prefix(file).await?, Arc::default())
        } else {
            self.source(file, &Bytes::new()).await?
        };
        Ok(OutgoingFile {
            job,
            source: Arc::new(source),
            index,
            at: request.from,
            to: request.to.min(file.length),
            disk: self.reads().clone(),
        })
    }

    /// Opens a file of which another node needs only the first part. Checks that this part has the requested hash.
    async fn prefix(&self, wanted: FileId) -> Result<Source, ReadError> {
        let job = JobId(wanted.job);
        let path = self.path(job, Epoch(wanted.epoch));
        let open = move || {
            let file = File::open(path)?;
            let hash = prefix_hash(&file, wanted.length)?.digest();
            Ok((file, hash))
        };
        let opened = self.reads().run(open).await.flatten();
        let (file, hash) = opened.map_err(|error| failed(job, &error))?;
        if hash != wanted.hash {
            let length = wanted.length;
            let cause = format!("its first {length} bytes have the wrong hash {hash:016x}");
            return Err(ReadError::Damaged { job, cause });
        }
        Ok(Source::File(file))
    }
}

/// Hashes the first `length` bytes of a file with XXH3-64. Returns the hasher, so that the caller can add more bytes.
pub fn prefix_hash(file: &File, length: u64) -> io::Result<Xxh3> {
    let mut hash = Xxh3::new();
    for at in (0..length).step_by(CHUNK_BYTES as usize) {
        hash.update(&read_whole(
            file,
            at,
            CHUNK_BYTES.min(length - at) as usize,
        )?);
    }
    Ok(hash)
}

impl OutgoingFile {
    /// The positions of the batches in the file.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Reads the next bytes. `None` at the end of the requested range.
    pub async fn next(&mut self) -> Result<Option<Bytes>, ReadError> {
        let (at, job) = (self.at, self.job);
        let length = self.to.saturating_sub(at).min(CHUNK_BYTES);
        let Some(length) = usize::try_from(length).ok().filter(|length| *length > 0) else {
            return Ok(None);
        };
        let source = Arc::clone(&self.source);
        let read = move || source.read(&mut RemoteStream::default(), at, length);
        let read = self.disk.run(read).await.flatten();
        let bytes = read.map_err(|error| ReadError::io(job, error))?;
        self.at += length as u64;
        Ok(Some(bytes))
    }
}
