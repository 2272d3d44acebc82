//! Prepares the restart of a node that has stopped because another program had filled its disk.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::space::free_bytes;
use crate::options::DiskPolicy;

/// Whether the disk of the directory has the space that a node needs to accept commands.
pub fn has_space(dir: &Path) -> io::Result<bool> {
    // A node that found the disk full at its first start has no directory yet.
    let existing = dir.ancestors().find(|it| it.exists());
    Ok(free_bytes(existing.unwrap_or(Path::new(".")))? >= DiskPolicy::default().min_free_bytes)
}

/// Makes the next reads of the directory's files come from the disk. After a failed sync, the kernel can keep pages that it
/// has never written, and a node would take their data for durable.
pub fn drop_cached_pages(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            drop_cached_pages(&path)?;
        } else {
            let file = File::open(path)?;
            file.sync_all()?;
            #[cfg(target_os = "linux")]
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
    }
    Ok(())
}
