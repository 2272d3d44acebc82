//! The files on this node's disk: `logs/<two hex digits>/batch-<number>.<attempt>.log` and `contents/<SHA-256>`. All functions
//! block.
//!
//! **Invariant:** files with other names are never listed and never removed, except for incomplete ones.

use std::fs::{self, DirEntry, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use libra_proto::text::hex;
use libra_proto::types::BatchId;
use tempfile::NamedTempFile;

use super::{BatchFileError, BatchFileKey, StoredBatchFile};
use crate::store::growth::read_whole;
use crate::store::names::{ignore_not_found, sync};

const LOGS: &str = "logs";
const CONTENTS: &str = "contents";
/// Ending of files that are not complete yet.
const PART: &str = ".part";
/// An incomplete file that is at least this old was left behind by a process that has ended.
const MAX_PART_AGE: Duration = Duration::from_hours(24);
/// Number of directories for logs, so that no directory has too many files.
const DIRECTORIES: u64 = 256;
/// Length of a content's name: a SHA-256 in hex.
const HEX_DIGITS: usize = 64;

pub(super) fn path(dir: &Path, key: &BatchFileKey) -> PathBuf {
    match key {
        BatchFileKey::Log(batch, attempt) => {
            let directory = format!("{:02x}", batch.0 % DIRECTORIES);
            dir.join(LOGS)
                .join(directory)
                .join(format!("{batch}.{attempt}.log"))
        }
        BatchFileKey::Content(sha256) => dir.join(CONTENTS).join(hex(sha256)),
    }
}

fn key_of(name: &str) -> Option<BatchFileKey> {
    if let Some(log) = name.strip_suffix(".log") {
        let (batch, attempt) = log.split_once('.')?;
        return Some(BatchFileKey::Log(
            batch.parse::<BatchId>().ok()?,
            attempt.parse().ok()?,
        ));
    }
    let digits = Some(name).filter(|it| it.len() == HEX_DIGITS && it.is_ascii())?;
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).ok();
    let sha256: Option<Vec<u8>> = (0..HEX_DIGITS).step_by(2).map(byte).collect();
    sha256.map(BatchFileKey::Content)
}

/// Creates the directory of a file, if it does not exist. The directory is then durable.
fn create_directory(directory: &Path) -> io::Result<()> {
    if directory.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(directory)?;
    let parents = directory.ancestors().skip(1).take(3);
    parents.filter(|it| it.is_dir()).try_for_each(sync)
}

/// See [`super::BatchFiles::append`]. Concurrent calls do no harm, because they all get their bytes from the same
/// batch's output.
pub(super) fn append(path: &Path, offset: u64, data: &[u8]) -> Result<u64, BatchFileError> {
    let mut options = OpenOptions::new();
    let options = options.write(true).create(true).truncate(false);
    let file = match options.open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            path.parent().map_or(Ok(()), create_directory)?;
            options.open(path)?
        }
        opened => opened?,
    };
    let length = file.metadata()?.len();
    if offset > length {
        return Err(BatchFileError::Gap { length });
    }
    let known = usize::try_from(length - offset).unwrap_or(usize::MAX);
    let Some(new) = data.get(known..).filter(|new| !new.is_empty()) else {
        return Ok(length);
    };
    file.write_all_at(new, length)?;
    file.sync_data()?;
    if length == 0 {
        path.parent().map_or(Ok(()), sync)?;
    }
    Ok(length + new.len() as u64)
}

pub(super) fn length(path: &Path) -> io::Result<Option<u64>> {
    Ok(ignore_not_found(fs::metadata(path))?.map(|it| it.len()))
}

pub(super) fn read(path: &Path, from: u64, max: u64) -> io::Result<(Bytes, u64)> {
    let Some(file) = ignore_not_found(File::open(path))? else {
        return Ok((Bytes::new(), 0));
    };
    let length = file.metadata()?.len();
    let wanted = max.min(length.saturating_sub(from));
    Ok((read_whole(&file, from, wanted as usize)?.into(), length))
}

pub(super) fn remove(path: &Path) -> io::Result<()> {
    ignore_not_found(fs::remove_file(path)).map(drop)
}

/// Lists all files. Also removes incomplete ones that are old.
pub(super) fn list(dir: &Path) -> io::Result<Vec<StoredBatchFile>> {
    let mut files = Vec::new();
    for directory in entries(&dir.join(LOGS))? {
        files.extend(entries(&directory.path())?);
    }
    files.extend(entries(&dir.join(CONTENTS))?);
    let mut stored = Vec::new();
    for file in files {
        let Ok(metadata) = file.metadata() else {
            continue;
        };
        let age = metadata.modified()?.elapsed().unwrap_or_default();
        let name = file.file_name();
        let name = name.to_str().unwrap_or_default();
        if let Some(key) = key_of(name) {
            let length = metadata.len();
            stored.push(StoredBatchFile { key, length, age });
        } else if name.ends_with(PART) && age > MAX_PART_AGE {
            remove(&file.path())?;
        }
    }
    Ok(stored)
}

fn entries(directory: &Path) -> io::Result<Vec<DirEntry>> {
    ignore_not_found(fs::read_dir(directory))?
        .into_iter()
        .flatten()
        .collect()
}

/// Creates the file of an upload that is not complete yet. Dropping it removes the file.
pub(super) fn create_part(dir: &Path) -> io::Result<NamedTempFile> {
    let directory = dir.join(CONTENTS);
    create_directory(&directory)?;
    tempfile::Builder::new().suffix(PART).tempfile_in(directory)
}

/// Makes the file of an upload durable, and gives it its final name.
pub(super) fn finish_part(part: NamedTempFile, path: &Path) -> io::Result<()> {
    part.as_file().sync_all()?;
    part.persist(path)?;
    path.parent().map_or(Ok(()), sync)
}
