//! Sets the permissions of the data folder. Only the user that runs Libra may read this folder, because it contains
//! statements, rows and token hashes.

use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rustix::fs::Mode;
use rustix::process::umask;

/// Permission bits of the group and of all other users.
const GROUP_AND_OTHERS: u32 = 0o077;
/// The sticky bit. Folders that all users share have it, such as `/tmp`.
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

/// Removes other users' permissions from the folder and its contents. Older versions of Libra granted such permissions.
pub fn restrict_access(folder: &Path) {
    let closed = fs::metadata(folder).and_then(|metadata| {
        if metadata.mode() & STICKY_BIT != 0 {
            return Err(io::Error::other("it is shared with other programs"));
        }
        restrict_entry(folder, &metadata)
    });
    if let Err(error) = closed.and_then(|()| restrict_contents(folder)) {
        let folder = folder.display();
        tracing::warn!(%error, "others may be able to read the data folder {folder}: give it the mode 0700");
    }
}

fn restrict_contents(folder: &Path) -> io::Result<()> {
    let mut folders: Vec<PathBuf> = vec![folder.to_owned()];
    let mut failed = Ok(());
    while let Some(folder) = folders.pop() {
        let entries = match fs::read_dir(&folder) {
            Ok(entries) => entries,
            Err(error) => {
                failed = Err(error);
                continue;
            }
        };
        for entry in entries.flatten() {
            // A file can disappear after the folder was read. Links are skipped, because their targets may be outside
            // the folder.
            let Ok(metadata) = entry.metadata() else {
                continue;
            };
            if metadata.is_symlink() {
                continue;
            }
            match restrict_entry(&entry.path(), &metadata) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => failed = Err(error),
                Ok(()) | Err(_) => {}
            }
            if metadata.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    failed
}

fn restrict_entry(path: &Path, metadata: &Metadata) -> io::Result<()> {
    let mode = metadata.mode() & 0o7777;
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_folder_of_an_older_version_is_closed_to_others() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        fs::create_dir_all(data.join("raft/log")).unwrap();
        let outside = folder.path().join("outside");
        let files = [
            data.join("admin"),
            data.join("raft/log/db"),
            outside.clone(),
        ];
        for file in &files {
            fs::write(file, "x").unwrap();
            fs::set_permissions(file, Permissions::from_mode(0o644)).unwrap();
        }
        symlink(&outside, data.join("link")).unwrap();
        fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        restrict_access(&data);
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        for (path, expected) in [
            (data.clone(), 0o700),
            (data.join("raft"), 0o700),
            (data.join("raft/log"), 0o700),
            (files[0].clone(), 0o600),
            (files[1].clone(), 0o600),
            (outside, 0o644),
        ] {
            assert_eq!(mode(&path), expected, "{}", path.display());
        }
    }

    #[test]
    fn a_folder_of_all_stays_open() {
        let folder = tempfile::tempdir().unwrap();
        fs::set_permissions(folder.path(), Permissions::from_mode(0o1777)).unwrap();
        restrict_access(folder.path());
        let mode = fs::metadata(folder.path()).unwrap().mode();
        assert_eq!(mode & 0o7777, 0o1777);
    }
}
