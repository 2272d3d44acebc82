//! Writes and reads evidence as JSON, so that a run can be checked again.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::Evidence;

/// Header of a history file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    /// Name of the injected fault.
    pub(crate) fault: String,
    pub(crate) seed: u64,
    /// Planned number of injections.
    pub(crate) wanted: usize,
    /// Why the run was aborted, if it was.
    pub(crate) broken: Option<String>,
}

/// Writes a history file.
///
/// # Errors
/// If the file cannot be written.
pub(crate) fn write(path: &Path, head: &Head, evidence: &Evidence) -> Result<()> {
    let text = serde_json::to_vec_pretty(&(head, evidence))?;
    fs::write(path, text).with_context(|| format!("writing {}", path.display()))
}

/// Reads a history file.
///
/// # Errors
/// If the file was not written by [`write()`]. The error names the line.
pub(crate) fn read(path: &Path) -> Result<(Head, Evidence)> {
    let text = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    Ok(serde_json::from_slice(&text)?)
}
