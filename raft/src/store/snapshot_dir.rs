//! The directory with the registry's snapshots. It keeps the newest two snapshots, and the log reaches back to the
//! older one. So nothing is lost if the newest snapshot is damaged.

use std::fs;
use std::io;
use std::iter;
use std::path::{Path, PathBuf};

use libra_proto::registry::SnapshotRecord;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::snapshot_file::{self, ReadError, SnapshotFile};
use crate::error::StartError;
use crate::registry::{Registry, RestoreError};
use crate::type_config::{LogId, SnapshotMeta};

const KEPT_SNAPSHOTS: usize = 2;
const SUFFIX: &str = "snap";
const DAMAGED_SUFFIX: &str = "damaged";

#[derive(Debug)]
pub(crate) struct SnapshotDir {
    dir: PathBuf,
    cluster_name: String,
    /// The kept snapshots, oldest first.
    files: Mutex<Vec<SnapshotFile>>,
    /// Index up to which the newest snapshot covers the log, exclusive.
    newest: watch::Sender<u64>,
}

/// The newest valid snapshot when the directory is opened: its metadata and its registry. Both are empty if there is
/// no snapshot.
#[derive(Debug, Default)]
pub(crate) struct Restored {
    pub(crate) meta: SnapshotMeta,
    pub(crate) registry: Registry,
}

impl SnapshotDir {
    /// Opens the directory and restores the newest valid snapshot. `purged` is the last log entry that was purged.
    pub(crate) fn open(
        dir: &Path,
        cluster_name: &str,
        purged: Option<LogId>,
    ) -> Result<(Self, Restored), StartError> {
        fs::create_dir_all(dir).map_err(|e| StartError::io("create", dir, e))?;
        let names = list(dir).map_err(|e| StartError::io("list", dir, e))?;
        let mut files = Vec::new();
        let mut restored = None;
        let mut refused = Vec::new();
        for path in names.into_iter().rev() {
            match snapshot_file::read(&path, cluster_name) {
                Ok((meta, registry)) => {
                    restored.get_or_insert_with(|| Restored {
                        meta: meta.clone(),
                        registry,
                    });
                    files.insert(0, SnapshotFile { path, meta });
                }
                Err(ReadError::NewerFormat { found }) => {
                    return Err(StartError::NewerFormat {
                        path,
                        found: found.into(),
                        supported: 1,
                    });
                }
                Err(ReadError::Restore(error @ RestoreError::TooNew { .. }))
                    if restored.is_none() =>
                {
                    let reason = error.to_string();
                    return Err(StartError::Raft { path, reason });
                }
                Err(error) => refused.push((path, error)),
            }
        }
        let restored = restored.unwrap_or_default();
        check_covered(dir, purged, &restored.meta, &refused)?;
        set_aside(refused);
        let newest = restored.meta.last_log_id.map_or(0, |id| id.index + 1);
        let dir = Self {
            dir: dir.to_owned(),
            cluster_name: cluster_name.to_owned(),
            files: Mutex::new(files),
            newest: watch::Sender::new(newest),
        };
        Ok((dir, restored))
    }

    /// Writes a new snapshot, and deletes the oldest one if there are more than two.
    pub(crate) fn write(
        &self,
        meta: SnapshotMeta,
        records: impl Iterator<Item = SnapshotRecord>,
    ) -> io::Result<SnapshotFile> {
        let path = self.dir.join(file_name(&meta));
        let fresh = path.with_extension("tmp");
        snapshot_file::write(&fresh, &self.cluster_name, &meta, records)?;
        fs::rename(&fresh, &path)?;
        super::sync_dir(&self.dir)?;
        let file = SnapshotFile { path, meta };
        self.add(file.clone());
        Ok(file)
    }

    /// Reads a snapshot of this cluster, which this node has written or received.
    pub(crate) fn read(&self, file: &SnapshotFile) -> io::Result<(SnapshotMeta, Registry)> {
        snapshot_file::read(&file.path, &self.cluster_name).map_err(io::Error::other)
    }

    /// Returns an unused path for a snapshot that is being received. If the file is left behind, the next start
    /// deletes it.
    pub(crate) fn temporary(&self) -> PathBuf {
        self.dir
            .join(format!("received-{}.tmp", uuid::Uuid::new_v4()))
    }

    pub(crate) fn newest(&self) -> Option<SnapshotFile> {
        self.files.lock().last().cloned()
    }

    /// Index up to which the log can be purged, exclusive. The older of the two snapshots covers the log up to this
    /// index. `None` if there are fewer than two snapshots.
    pub(crate) fn purgeable(&self) -> Option<u64> {
        let files = self.files.lock();
        (files.len() == KEPT_SNAPSHOTS).then(|| files.first().map_or(0, SnapshotFile::next_index))
    }

    /// Index up to which the newest snapshot covers the log, exclusive.
    pub(crate) fn watch_newest(&self) -> watch::Receiver<u64> {
        self.newest.subscribe()
    }

    /// Size of the newest snapshot in bytes; 0 = there is no snapshot.
    pub(crate) fn newest_bytes(&self) -> u64 {
        let found = self.newest().map(|file| fs::metadata(file.path));
        found.and_then(Result::ok).map_or(0, |found| found.len())
    }

    fn add(&self, file: SnapshotFile) {
        let mut files = self.files.lock();
        files.retain(|kept| kept.path != file.path);
        files.push(file);
        files.sort_by_key(|file| file.meta.last_log_id);
        while files.len() > KEPT_SNAPSHOTS {
            let old = files.remove(0);
            if let Err(error) = fs::remove_file(&old.path) {
                tracing::warn!(path = %old.path.display(), error = %error,
                    "cannot remove an old snapshot");
            }
        }
        let newest = files.last().map_or(0, SnapshotFile::next_index);
        drop(files);
        self.newest.send_replace(newest);
    }
}

/// The name of the file for a snapshot. The alphabetical order of the names is the order of the snapshots.
fn file_name(meta: &SnapshotMeta) -> String {
    let last = meta.last_log_id;
    let (index, term) = last.map_or((0, 0), |id| (id.index, *id.leader_id));
    format!("{index:020}-{term:020}.{SUFFIX}")
}

/// Lists the snapshots, oldest first, and removes half-written files.
fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        match path.extension().and_then(|suffix| suffix.to_str()) {
            Some(SUFFIX) => names.push(path),
            Some("tmp") => fs::remove_file(&path)?,
            Some(_) | None => {}
        }
    }
    names.sort();
    Ok(names)
}

/// Checks that no log entries are missing between the end of the snapshot and the start of the log.
fn check_covered(
    dir: &Path,
    purged: Option<LogId>,
    meta: &SnapshotMeta,
    refused: &[(PathBuf, ReadError)],
) -> Result<(), StartError> {
    let Some(purged) = purged.filter(|purged| meta.last_log_id.is_none_or(|id| id < *purged))
    else {
        return Ok(());
    };
    let found = match refused.first() {
        Some((path, error)) => format!("{} refused: {}", path.display(), chain(error)),
        None => match meta.last_log_id {
            Some(id) => format!("a snapshot at index {}", id.index),
            None => "none".to_owned(),
        },
    };
    Err(StartError::Snapshot {
        path: dir.to_owned(),
        found,
        expected: format!(
            "a snapshot at index {} or later (the log begins there)",
            purged.index
        ),
    })
}

fn set_aside(refused: Vec<(PathBuf, ReadError)>) {
    for (path, error) in refused {
        tracing::error!(
            path = %path.display(),
            reason = chain(&error),
            "damaged snapshot renamed; using an older snapshot and the log instead"
        );
        if let Err(error) = fs::rename(&path, path.with_extension(DAMAGED_SUFFIX)) {
            tracing::warn!(path = %path.display(), error = %error,
                "cannot rename a damaged snapshot");
        }
    }
}

fn chain(error: &dyn std::error::Error) -> String {
    let causes = iter::successors(Some(error), |error| (*error).source());
    let causes: Vec<_> = causes.map(ToString::to_string).collect();
    causes.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::type_config::log_id;

    fn snapshot_at(dir: &SnapshotDir, index: u64) -> PathBuf {
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(1, index)),
            ..SnapshotMeta::default()
        };
        let mut registry = Registry::default();
        registry.advance(index, 1);
        dir.write(meta, registry.snapshot()).unwrap().path
    }

    #[test]
    fn only_the_two_newest_snapshots_are_kept() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, _) = SnapshotDir::open(temp.path(), "c", None).unwrap();
        assert_eq!(dir.purgeable(), None);
        for index in [10, 20, 30] {
            snapshot_at(&dir, index);
        }
        assert_eq!(
            (dir.purgeable(), *dir.watch_newest().borrow()),
            (Some(21), 31)
        );
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 2);
        let (_, restored) = SnapshotDir::open(temp.path(), "c", Some(log_id(1, 20))).unwrap();
        assert_eq!(restored.registry.applied_index(), 30);
    }

    #[test]
    fn a_corrupt_snapshot_is_skipped_if_the_log_covers_the_gap() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, _) = SnapshotDir::open(temp.path(), "c", None).unwrap();
        snapshot_at(&dir, 10);
        let newest = snapshot_at(&dir, 20);
        fs::write(&newest, b"LBRSNAP").unwrap();

        let error = SnapshotDir::open(temp.path(), "c", Some(log_id(1, 15))).unwrap_err();
        let text = error.to_string();
        assert!(text.contains("cut short") && text.contains("15"), "{text}");
        assert!(newest.exists(), "a refused start changes nothing");

        let (dir, restored) = SnapshotDir::open(temp.path(), "c", Some(log_id(1, 10))).unwrap();
        assert_eq!(restored.registry.applied_index(), 10);
        assert_eq!(dir.newest().unwrap().next_index(), 11);
        assert!(newest.with_extension(DAMAGED_SUFFIX).exists());
    }

    #[test]
    fn a_purged_log_without_a_snapshot_is_rejected() {
        let temp = tempfile::tempdir().unwrap();
        let error = SnapshotDir::open(temp.path(), "c", Some(log_id(1, 15))).unwrap_err();
        assert!(error.to_string().contains("found none"), "{error}");
    }
}
