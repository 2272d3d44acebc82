//! Makes sure that only one process uses a data directory.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{Read, Seek, Write};
use std::path::Path;
use std::sync::Arc;

use crate::error::StartError;

const FILE: &str = "lock";

/// The lock of a data directory. It is released when the last clone is dropped, or by the kernel when the process
/// ends.
#[derive(Debug, Clone)]
pub struct DirLock {
    _file: Arc<File>,
}

impl DirLock {
    /// Locks a data directory. Creates it if it is missing.
    ///
    /// # Errors
    /// [`StartError::InUse`] if another process has the lock; [`StartError::Io`].
    pub fn acquire(data_dir: &Path) -> Result<Self, StartError> {
        fs::create_dir_all(data_dir).map_err(|e| StartError::io("create", data_dir, e))?;
        let path = data_dir.join(FILE);
        let io = |action, source| StartError::io(action, &path, source);
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(|e| io("open", e))?;
        file.try_lock()
            .map_err(|error| not_locked(data_dir, &mut file, error))?;
        let pid = format!("{}\n", std::process::id());
        file.set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| file.write_all(pid.as_bytes()))
            .map_err(|e| io("write", e))?;
        Ok(Self {
            _file: Arc::new(file),
        })
    }

    /// Takes a shared lock, so that no node can start on the data directory. Writes nothing to the directory.
    pub(crate) fn for_reading(data_dir: &Path) -> Result<Self, StartError> {
        let path = data_dir.join(FILE);
        let mut file = File::open(&path).map_err(|e| StartError::io("open", &path, e))?;
        file.try_lock_shared()
            .map_err(|error| not_locked(data_dir, &mut file, error))?;
        Ok(Self {
            _file: Arc::new(file),
        })
    }
}

fn not_locked(data_dir: &Path, file: &mut File, error: TryLockError) -> StartError {
    match error {
        TryLockError::WouldBlock => StartError::InUse {
            path: data_dir.to_owned(),
            holder: holder(file),
        },
        TryLockError::Error(source) => StartError::io("lock", &data_dir.join(FILE), source),
    }
}

fn holder(file: &mut File) -> String {
    let mut text = String::new();
    match file.take(32).read_to_string(&mut text) {
        Ok(_) if !text.trim().is_empty() => format!("process {}", text.trim()),
        Ok(_) | Err(_) => "another process".to_owned(),
    }
}
