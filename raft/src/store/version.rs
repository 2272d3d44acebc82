//! Versions of the data directory.

use std::fs;
use std::io;
use std::path::Path;

use crate::error::StartError;

const FILE: &str = "version";
const PREFIX: &str = "libra-raft ";

/// The current version of the data directory's layout. Each change that older programs would misread needs a new
/// number. A new field in a protobuf message needs no new number.
const VERSION: u32 = 4;

/// Checks the version of an existing data directory, or writes the version file of a new one.
pub(crate) fn check(data_dir: &Path, is_new: bool) -> Result<(), StartError> {
    let path = data_dir.join(FILE);
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound && is_new => {
            let text = format!("{PREFIX}{VERSION}\n");
            return super::replace_file(&path, text.as_bytes())
                .map_err(|source| StartError::io("write", &path, source));
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(source) => return Err(StartError::io("read", &path, source)),
    };
    let found = text.trim_end().strip_prefix(PREFIX);
    let found: Option<u32> = found.and_then(|n| n.parse().ok());
    match found {
        Some(found) if found > VERSION => Err(StartError::NewerFormat {
            path,
            found,
            supported: VERSION,
        }),
        Some(VERSION) => Ok(()),
        Some(found @ 1..) => Err(StartError::OlderFormat {
            path,
            found,
            supported: VERSION,
        }),
        Some(_) | None => Err(StartError::Guard {
            path,
            found: format!("`{}`", text.trim_end()),
            expected: "`libra-raft` and the number of a format",
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_rejected_without_a_supported_version_file() {
        let dir = tempfile::tempdir().unwrap();
        let write = |text: &str| fs::write(dir.path().join(FILE), text).unwrap();
        assert!(matches!(
            check(dir.path(), false),
            Err(StartError::Guard { .. })
        ));
        check(dir.path(), true).unwrap();
        check(dir.path(), false).unwrap();
        write("libra-raft 99\n");
        let error = check(dir.path(), true).unwrap_err();
        assert!(matches!(
            error,
            StartError::NewerFormat {
                found: 99,
                supported: VERSION,
                ..
            }
        ));
        for damaged in ["", "libra-raft", "libra-raft 0", "other 1"] {
            write(damaged);
            assert!(
                matches!(check(dir.path(), false), Err(StartError::Guard { .. })),
                "{damaged}"
            );
        }
    }
}
