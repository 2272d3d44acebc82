//! Names of result files: `<dir>/<two hex digits>/job-<number>-epoch-<number>.result`. There are 256 directories, so that
//! no directory has too many files.
//!
//! **Invariant:** files with other names are never listed and never removed.

use std::fs::{self, DirEntry, File, OpenOptions, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use libra_proto::types::{Epoch, JobId};

use super::StoredResult;

const DIRECTORIES: u64 = 256;

fn directory(dir: &Path, job: JobId) -> PathBuf {
    dir.join(format!("{:02x}", job.0 % DIRECTORIES))
}

/// Path of the file for a job and an epoch.
pub(crate) fn path(dir: &Path, job: JobId, epoch: Epoch) -> PathBuf {
    directory(dir, job).join(format!("{job}-epoch-{epoch}.result"))
}

/// The temporary path of a file that is not complete yet. `path` is the final path.
pub(crate) fn temporary_path(path: &Path) -> PathBuf {
    path.with_extension("part")
}

fn is_temporary(name: &str) -> bool {
    let stem = name.strip_suffix(".part");
    stem.is_some_and(|stem| parse(&format!("{stem}.result")).is_some())
}

fn parse(name: &str) -> Option<(JobId, Epoch)> {
    let (job, epoch) = name.strip_suffix(".result")?.split_once("-epoch-")?;
    Some((job.parse().ok()?, Epoch(epoch.parse().ok()?)))
}

/// Creates all directories of the store and syncs them to disk. So a writer only has to sync its new file and that file's
/// directory. Also removes incomplete files that an earlier process has left.
pub(crate) fn create_root(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for number in 0..DIRECTORIES {
        let directory = directory(dir, JobId(number));
        match fs::create_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                remove_temporary_files(&directory)?
            }
            made => made?,
        }
    }
    sync(dir)?;
    dir.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .map_or(Ok(()), sync)
}

/// Removes incomplete files that an earlier process has left in a directory.
fn remove_temporary_files(directory: &Path) -> io::Result<()> {
    if !directory.is_dir() {
        return Ok(());
    }
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(is_temporary) {
            ignore_not_found(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

/// Creates a directory of the store again, after somebody has removed it, and makes it durable.
fn create(directory: &Path) -> io::Result<()> {
    match fs::create_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => made?,
    }
    directory.parent().map_or(Ok(()), sync)
}

/// Opens a result file for writing, and locks it. Creates the file and its directory if necessary. `None` if another
/// writer has the lock.
pub(crate) fn lock(path: &Path) -> io::Result<Option<File>> {
    let file = open_or_create(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

fn open_or_create(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).create(true).truncate(false);
    match (options.open(path), path.parent()) {
        (Err(error), Some(directory)) if error.kind() == io::ErrorKind::NotFound => {
            create(directory)?;
            options.open(path)
        }
        (opened, _) => opened,
    }
}

/// Makes the file names in a directory durable.
pub(crate) fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Removes the files of a job, except for the one of the epoch `keep`. Returns the number of removed files.
pub(crate) fn remove(dir: &Path, job: JobId, keep: Option<Epoch>) -> io::Result<usize> {
    let mut removed = 0;
    for epoch in epochs(dir, job)?
        .into_iter()
        .filter(|epoch| Some(*epoch) != keep)
    {
        if ignore_not_found(fs::remove_file(path(dir, job, epoch)))?.is_some() {
            removed += 1;
        }
    }
    Ok(removed)
}

/// The epochs of a job's files.
pub(crate) fn epochs(dir: &Path, job: JobId) -> io::Result<Vec<Epoch>> {
    let found = entries(&directory(dir, job))?.into_iter();
    let found = found.filter(|(_, (owner, _))| *owner == job);
    Ok(found.map(|(_, (_, epoch))| epoch).collect())
}

/// Lists all files of the store.
pub(crate) fn list(dir: &Path) -> io::Result<Vec<StoredResult>> {
    let mut listed = Vec::new();
    for directory in fs::read_dir(dir)? {
        for (entry, (job, epoch)) in entries(&directory?.path())? {
            // The file may have been removed since the directory was read.
            let Some(metadata) = ignore_not_found(entry.metadata())? else {
                continue;
            };
            let age = metadata.modified()?.elapsed().unwrap_or(Duration::ZERO);
            listed.push(StoredResult {
                job,
                epoch,
                length: metadata.len(),
                age,
            });
        }
    }
    Ok(listed)
}

fn entries(directory: &Path) -> io::Result<Vec<(DirEntry, (JobId, Epoch))>> {
    let read = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => return Ok(Vec::new()),
        read => ignore_not_found(read)?,
    };
    let mut found = Vec::new();
    for entry in read.into_iter().flatten() {
        let entry = entry?;
        if let Some(key) = entry.file_name().to_str().and_then(parse) {
            found.push((entry, key));
        }
    }
    Ok(found)
}

pub(crate) fn ignore_not_found<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Ok(value) => Ok(Some(value)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_name_round_trips_its_job_and_epoch() {
        let path = path(Path::new("r"), JobId(513), Epoch(7));
        assert_eq!(path, Path::new("r/01/job-513-epoch-7.result"));
        let name = path.file_name().unwrap().to_str().unwrap();
        assert_eq!(parse(name), Some((JobId(513), Epoch(7))));
        let temporary_path = temporary_path(&path);
        assert!(is_temporary(
            temporary_path.file_name().unwrap().to_str().unwrap()
        ));
        assert!(!is_temporary(name) && !is_temporary("notes.part"));
        for bad in [
            "job-1.result",
            "job-01-epoch-2.result",
            "job-1-epoch-2",
            "x",
        ] {
            assert_eq!(parse(bad), None, "{bad}");
        }
    }
}
