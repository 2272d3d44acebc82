//! A write has failed because another program has filled the disk. The node must stop, but can start again later.

use std::error::Error;
use std::fs::{self, File};
use std::io;
use std::iter::successors;
use std::path::Path;

use rustix::io::Errno;

use super::space::free_bytes;
use crate::options::DiskPolicy;

/// Whether the error, or one of its causes, says that a disk or a quota is full.
pub fn is_lack_of_space(error: &(dyn Error + 'static)) -> bool {
    // openraft and sled keep only the text of an error.
    let texts = [Errno::NOSPC, Errno::DQUOT].map(|it| io::Error::from(it).to_string());
    let texts = texts
        .each_ref()
        .map(|it| it.split(" (").next().unwrap_or(it));
    successors(Some(error), |it| (*it).source())
        .any(|error| texts.iter().any(|it| error.to_string().contains(it)))
}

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::FatalError;

    #[test]
    fn a_lack_of_space_is_recognized_in_causes_and_in_texts() {
        let sync = |errno: Errno| FatalError::Sync {
            source: errno.into(),
        };
        assert!(is_lack_of_space(&sync(Errno::NOSPC)));
        assert!(is_lack_of_space(&sync(Errno::DQUOT)));
        assert!(!is_lack_of_space(&sync(Errno::IO)));
        // sled repeats its first error in this form.
        let reason = format!("when writing logs: {:?}", io::Error::from(Errno::NOSPC));
        assert!(is_lack_of_space(&FatalError::Raft { reason }));
    }
}
