//! The messages that bring an uploaded file to the plug-in.

use serde::{Deserialize, Serialize};

/// The part of an uploaded file that an operation waits for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct WantedPart {
    pub(crate) name: String,
    pub(crate) offset: u64,
}

/// The answer to a [`WantedPart`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct FilePart {
    pub(crate) name: String,
    pub(crate) offset: u64,
    /// In Base64.
    pub(crate) data: String,
    /// The length of the whole file.
    pub(crate) length: u64,
    /// The hash of the whole file, in Base64. Empty if the statement has no such file.
    pub(crate) sha256: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct FileExchange {
    pub(super) session: String,
    pub(super) operation: String,
    pub(super) part: Option<FilePart>,
}
