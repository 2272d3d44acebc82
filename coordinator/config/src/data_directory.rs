//! Sets the permissions of the data directory. Only the user that runs Libra may read this directory, because it contains
//! statements, rows and token hashes.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::OnceLock;

use rustix::fs::Mode;
use rustix::process::umask;

/// Permission bits of the group and of all other users.
const GROUP_AND_OTHERS: u32 = 0o077;
/// The sticky bit. Directories that all users share have it, such as `/tmp`.
const STICKY_BIT: u32 = 0o1000;

static ORIGINAL_UMASK: OnceLock<Mode> = OnceLock::new();

/// Sets the umask so that other users cannot open new files of this process. This also affects files that libraries
/// create, such as those of the registry and the history.
pub fn keep_new_files_private() {
    let before = umask(Mode::from_raw_mode(GROUP_AND_OTHERS));
    let _ = ORIGINAL_UMASK.set(before);
}

/// The umask that this process had before [`keep_new_files_private`], in octal. Child processes need this umask to
/// write files that others may read, such as Spark's tables.
pub fn original_umask() -> String {
    let before = ORIGINAL_UMASK
        .get()
        .map_or(0o022, |mode| mode.as_raw_mode());
    format!("{before:03o}")
}

/// Removes other users' permissions from the directory, which an operator may have created.
pub fn restrict_access(directory: &Path) {
    let closed = fs::metadata(directory).and_then(|metadata| {
        if metadata.mode() & STICKY_BIT != 0 {
            return Err(io::Error::other("it is shared with other programs"));
        }
        let mode = metadata.mode() & 0o7777;
        if mode & GROUP_AND_OTHERS == 0 {
            return Ok(());
        }
        fs::set_permissions(directory, Permissions::from_mode(mode & !GROUP_AND_OTHERS))
    });
    if let Err(error) = closed {
        let directory = directory.display();
        tracing::warn!(%error, "others may be able to read the data directory {directory}: give it the mode 0700");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_existing_directory_is_restricted_to_its_owner() {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(directory.path(), Permissions::from_mode(0o755)).unwrap();
        restrict_access(directory.path());
        assert_eq!(
            fs::metadata(directory.path()).unwrap().mode() & 0o777,
            0o700
        );
    }

    #[test]
    fn a_world_writable_sticky_directory_keeps_its_permissions() {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(directory.path(), Permissions::from_mode(0o1777)).unwrap();
        restrict_access(directory.path());
        let mode = fs::metadata(directory.path()).unwrap().mode();
        assert_eq!(mode & 0o7777, 0o1777);
    }
}
