//! Where the results of a command go, and in which format.
//!
//! **Invariant:** `--output-file` gets its name only when it is complete.

use std::cell::Cell;
use std::fs::{File, Permissions};
use std::io::{self, IsTerminal as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use clap::ValueEnum as _;
use tempfile::NamedTempFile;

use super::error::SqlError;
use crate::arguments::{Format, SqlArguments};

pub(super) struct Destination {
    pub(super) format: Format,
    pub(super) expanded: bool,
    /// The unfinished file, and its final name. `None` = standard output.
    file: Option<(NamedTempFile, PathBuf)>,
    has_workbook: Cell<bool>,
}

impl Destination {
    pub(super) fn of(arguments: &SqlArguments) -> Result<Self, SqlError> {
        let path = arguments.output_file.as_deref();
        let extension = path.and_then(Path::extension).and_then(|it| it.to_str());
        let by_extension = extension.and_then(|it| Format::from_str(it, true).ok());
        let destination = Self {
            format: arguments.format.or(by_extension).unwrap_or(Format::Table),
            expanded: arguments.expanded,
            file: path.map(begin).transpose()?,
            has_workbook: Cell::new(false),
        };
        if matches!(destination.format, Format::Arrow | Format::Xlsx) && destination.is_terminal() {
            return Err(SqlError::BinaryOnTerminal);
        }
        Ok(destination)
    }

    pub(super) fn is_terminal(&self) -> bool {
        self.file.is_none() && io::stdout().is_terminal()
    }

    pub(super) fn file(&self) -> Option<&File> {
        self.file.as_ref().map(|(file, _)| file.as_file())
    }

    /// Fails for the second workbook, which would make the first one unreadable.
    pub(super) fn begin_workbook(&self, job: &str) -> Result<(), SqlError> {
        if self.has_workbook.replace(true) {
            let job = job.to_owned();
            return Err(SqlError::SecondWorkbook { job });
        }
        Ok(())
    }

    /// Gives the file its name. Without this call, the file is deleted.
    pub(super) fn finish(self) -> Result<(), SqlError> {
        let Some((file, path)) = self.file else {
            return Ok(());
        };
        file.as_file().sync_all().map_err(SqlError::Output)?;
        let renamed = file.persist(path);
        renamed.map(drop).map_err(|it| SqlError::Output(it.error))
    }
}

/// Creates a temporary file in the output file's directory, with the permissions of the file that it will replace.
fn begin(wanted: &Path) -> Result<(NamedTempFile, PathBuf), SqlError> {
    let refused = |reason: String| {
        SqlError::Argument(format!("--output-file {}: {reason}", wanted.display()))
    };
    // A symbolic link stays, and its target is replaced.
    let path = wanted
        .canonicalize()
        .or_else(|_| std::path::absolute(wanted));
    let path = path.map_err(|error| refused(error.to_string()))?;
    let permissions = match path.metadata() {
        Ok(old) if !old.is_file() => return Err(refused("it is no regular file".to_owned())),
        Ok(old) => old.permissions(),
        Err(_) => Permissions::from_mode(0o666),
    };
    let file = tempfile::Builder::new()
        .prefix(".libra-")
        .permissions(permissions)
        .tempfile_in(path.parent().unwrap_or(&path));
    Ok((
        file.map_err(|error| refused(error.kind().to_string()))?,
        path,
    ))
}
