//! File systems of the nodes, each in a file on a loop device. They are small enough to be filled,
//! and can lose data that was not synced, as in a power cut.
//!
//! **Invariant:** only loop devices created here are ever cut off. On any other path, the same call
//! would shut down the machine's own file system.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use super::tool::run;

/// Size of a file system, in bytes: room for Raft log, snapshots and results of one run.
/// `SMALL_BYTES` for disks that will be filled.
const NORMAL_BYTES: u64 = 4 << 30;
const SMALL_BYTES: u64 = 768 << 20;
/// Name of the file that fills a disk.
const FILLER_NAME: &str = "filler";

#[derive(Debug)]
struct Disk {
    image: PathBuf,
    mount: PathBuf,
}

/// The file systems of all nodes.
#[derive(Debug)]
pub(in super::super) struct Disks {
    disks: BTreeMap<u64, Disk>,
    dir: TempDir,
    bytes: u64,
}

impl Disks {
    /// Creates an empty set. `small` disks can be filled quickly.
    ///
    /// # Errors
    /// If no directory can be made.
    pub(in super::super) fn open(small: bool) -> Result<Self> {
        Ok(Self {
            disks: BTreeMap::new(),
            dir: tempfile::tempdir()?,
            bytes: if small { SMALL_BYTES } else { NORMAL_BYTES },
        })
    }

    /// Creates and mounts a node's file system. Returns its mount point.
    ///
    /// # Errors
    /// If a tool fails.
    pub(in super::super) async fn make(&mut self, id: u64) -> Result<PathBuf> {
        let image = self.dir.path().join(format!("{id}.img"));
        let mount = self.dir.path().join(format!("{id}"));
        File::create(&image)?.set_len(self.bytes)?;
        fs::create_dir_all(&mount)?;
        run(&["mkfs.ext4", "-q", "-F", "-m", "0", text(&image)?]).await?;
        let disk = Disk { image, mount };
        disk.attach().await?;
        let mount = disk.mount.clone();
        self.disks.insert(id, disk);
        Ok(mount)
    }

    /// Shuts a node's file system down: further writes fail, and data that was not synced is lost.
    /// The caller must kill the node's process immediately.
    ///
    /// # Errors
    /// If the node has no file system, or a tool fails.
    pub(in super::super) async fn cut(&self, id: u64) -> Result<()> {
        let mount = &self.disk(id)?.mount;
        let table = fs::read_to_string("/proc/self/mountinfo")?;
        ensure!(
            on_loop_device(&table, text(mount)?),
            "{} is not on a loop device",
            mount.display()
        );
        run(&["xfs_io", "-x", "-c", "shutdown", text(mount)?]).await?;
        Ok(())
    }

    /// Mounts a node's file system again, after its process has ended.
    ///
    /// # Errors
    /// If a tool fails.
    pub(in super::super) async fn power_on(&self, id: u64) -> Result<()> {
        let disk = self.disk(id)?;
        run(&["umount", text(&disk.mount)?]).await?;
        disk.attach().await
    }

    /// Fills the node's disk.
    ///
    /// # Errors
    /// If the node has no disk, or it was already full.
    pub(in super::super) async fn fill(&self, id: u64) -> Result<()> {
        let filler = self.disk(id)?.mount.join(FILLER_NAME);
        let name = text(&filler)?.to_owned();
        // Expected to fail with "no space left".
        let of = format!("of={name}");
        let written = run(&["dd", "if=/dev/zero", &of, "bs=1M", "status=none"]).await;
        ensure!(written.is_err(), "the disk of node {id} is still not full");
        ensure!(filler.exists(), "nothing was written to node {id}'s disk");
        // Fill the last kilobytes as well.
        let tail = format!("{name}-tail");
        let of = format!("of={tail}");
        let _ = run(&["dd", "if=/dev/zero", &of, "bs=1k", "status=none"]).await;
        Ok(())
    }

    /// Frees the space that [`Self::fill`] took.
    ///
    /// # Errors
    /// If the node has no disk, or a file cannot be removed.
    pub(in super::super) fn empty(&self, id: u64) -> Result<()> {
        let mount = &self.disk(id)?.mount;
        for name in [FILLER_NAME.to_owned(), format!("{FILLER_NAME}-tail")] {
            let path = mount.join(name);
            if path.exists() {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn disk(&self, id: u64) -> Result<&Disk> {
        let disk = self.disks.get(&id);
        disk.with_context(|| format!("node {id} has no disk of its own"))
    }

    /// Unmounts all, after all processes are gone.
    pub(in super::super) async fn close(&self) {
        for disk in self.disks.values() {
            // Errors are harmless: mounts end with the mount namespace.
            if let Ok(mount) = text(&disk.mount) {
                let _ = run(&["umount", "-l", mount]).await;
            }
        }
    }
}

impl Disk {
    async fn attach(&self) -> Result<()> {
        let (image, mount) = (text(&self.image)?, text(&self.mount)?);
        run(&["mount", "-o", "loop", image, mount]).await?;
        Ok(())
    }
}

fn text(path: &Path) -> Result<&str> {
    path.to_str().context("a path that is no text")
}

/// Whether this exact path is the mount point of a loop device, according to a table of mounts.
fn on_loop_device(table: &str, mount: &str) -> bool {
    let mut points = table.lines().filter_map(|line| {
        let (before, after) = line.split_once(" - ")?;
        let point = before.split(' ').nth(4)?;
        let source = after.split(' ').nth(1)?;
        Some((point, source))
    });
    points.any(|(point, source)| point == mount && source.starts_with("/dev/loop"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_on_a_loop_device_only_if_it_is_the_mount_point() {
        let table = "36 25 7:0 / /tmp/x/1 rw,relatime shared:1 - ext4 /dev/loop0 rw\n\
                     21 1 254:1 / / rw,relatime - ext4 /dev/vda1 rw\n";
        assert!(on_loop_device(table, "/tmp/x/1"));
        for other in ["/", "/tmp/x", "/tmp/x/12", ""] {
            assert!(!on_loop_device(table, other), "{other}");
        }
    }
}
