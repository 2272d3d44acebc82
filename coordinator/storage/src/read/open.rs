//! Opens a sealed file.
//!
//! If this node's file is missing or damaged, the result is read from another node, which checks its own file in the
//! same way.
//!
//! **Invariant:** a file is hashed completely before its first byte is served. This is repeated only if the file is no
//! longer in the cache of checked files. Each record's checksum is checked on every read. Small files that were just
//! written, and results that the registry stores, are served from memory.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use libra_proto::peer::FileId;
use libra_proto::registry::ResultManifest;
use libra_proto::spark::DataType;
use libra_proto::types::{Epoch, JobId};
use prost::Message;

use super::{ReadError, ResultReader, Sealed, Source};
use crate::render;
use crate::store::ResultStore;
use crate::store::cache::{CachedFile, file_id};
use crate::store::index::Index;
use crate::store::scan::{self, Record, Scanned};

impl ResultStore {
    /// Opens a finished result for reading, from this node's disk or from another node.
    ///
    /// # Errors
    /// When neither this node nor another one can return the result within a few seconds, or when the stored file does
    /// not match the manifest.
    ///
    /// # Cancel safety
    /// May be dropped at any time.
    pub async fn reader(
        &self,
        job: JobId,
        manifest: &ResultManifest,
    ) -> Result<ResultReader, ReadError> {
        let schema = DataType::decode(manifest.schema.as_slice())
            .map_err(|error| damaged(job, format!("its schema in the manifest: {error}")))?;
        let fields = render::fields(schema);
        let (source, index) = match self.source(file_id(job, manifest), &manifest.inline).await {
            Ok(found) => found,
            Err(here) => self.remote_source(job, manifest, here).await?,
        };
        let disk = match source {
            Source::Remote(_) => self.remote_reads(),
            Source::File(_) | Source::Memory(_) | Source::Segment(_) => self.reads(),
        };
        let disk = disk.clone();
        Ok(ResultReader {
            inner: Arc::new(Sealed {
                job,
                source,
                end: manifest.file_length,
                rows: manifest.rows,
                truncated: manifest.truncated,
                columns: render::columns(&fields),
                fields,
                index,
                disk,
                counters: self.metrics().read.clone(),
            }),
            _kept: None,
        })
    }

    /// Whether this node has the complete, undamaged file.
    pub(crate) async fn is_here(&self, id: FileId) -> bool {
        self.source(id, &Bytes::new()).await.is_ok()
    }

    /// Opens this node's file of a result. Also returns the index of the file's batches. `inline` has the bytes of a
    /// result that is stored in its manifest, and is empty for all other results.
    pub(super) async fn source(
        &self,
        id: FileId,
        inline: &Bytes,
    ) -> Result<(Source, Arc<Index>), ReadError> {
        let (job, epoch) = (JobId(id.job), Epoch(id.epoch));
        let cached = match self.cache().get(id) {
            Some(CachedFile {
                index,
                whole: Some(bytes),
            }) => return Ok((Source::Memory(bytes), index)),
            cached => cached.map(|it| it.index),
        };
        let (source, index, whole) = if inline.is_empty() {
            let path = self.path(job, epoch);
            let opened = self.reads().run(move || open(&path, id, cached));
            let (file, index) = opened.await.map_err(|error| ReadError::io(job, error))??;
            (Source::File(file), index, None)
        } else {
            check_length(id, inline.len() as u64)?;
            let index = check(id, |visit| {
                scan::scan_from(&inline[..], id.length, job, epoch, visit)
            })?;
            (
                Source::Memory(inline.clone()),
                Arc::new(index),
                Some(inline.clone()),
            )
        };
        let cached = CachedFile {
            index: Arc::clone(&index),
            whole,
        };
        self.cache().put(id, cached);
        Ok((source, index))
    }
}

fn damaged(job: JobId, cause: String) -> ReadError {
    ReadError::Damaged { job, cause }
}

fn open(
    path: &Path,
    id: FileId,
    cached: Option<Arc<Index>>,
) -> Result<(File, Arc<Index>), ReadError> {
    let job = JobId(id.job);
    let failed = |error: io::Error| failed(job, &error);
    let file = File::open(path).map_err(failed)?;
    let length = file.metadata().map_err(failed)?.len();
    check_length(id, length)?;
    if let Some(index) = cached {
        return Ok((file, index));
    }
    let index = check(id, |visit| scan::scan(&file, job, Epoch(id.epoch), visit))?;
    Ok((file, Arc::new(index)))
}

pub(super) fn failed(job: JobId, error: &io::Error) -> ReadError {
    match error.kind() {
        io::ErrorKind::NotFound => ReadError::NotHere {
            job,
            tried: String::new(),
        },
        _ => ReadError::io(job, error),
    }
}

fn check_length(id: FileId, length: u64) -> Result<(), ReadError> {
    let (job, wanted) = (JobId(id.job), id.length);
    if length != wanted {
        let cause = format!("its length is {length}, the manifest says {wanted}");
        return Err(damaged(job, cause));
    }
    Ok(())
}

/// Scans a file and compares it with the manifest. Returns the index of the file's batches.
fn check(
    id: FileId,
    scan: impl FnOnce(&mut dyn FnMut(Record)) -> io::Result<Scanned>,
) -> Result<Index, ReadError> {
    let job = JobId(id.job);
    let mut index = Index::default();
    let scanned = scan(&mut |record| index.add(&record.head, record.at));
    let scanned = scanned.map_err(|error| failed(job, &error))?;
    if let Some(stop) = &scanned.stop {
        return Err(damaged(job, stop.to_string()));
    }
    let (hash, wanted) = (scanned.hash.digest(), id.hash);
    if hash != wanted {
        return Err(damaged(
            job,
            format!("its hash is {hash:016x}, the manifest says {wanted:016x}"),
        ));
    }
    Ok(index)
}
