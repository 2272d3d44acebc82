//! Finds the process that opened a connection: `/proc/net/tcp` has the inode of the socket with a
//! pair of ports, and the process has a file descriptor for that inode.

use std::fs;
use std::io;
use std::path::Path;

use crate::harness::libra::coordinator_of;

/// The process among `pids` that has a connection from the port `local` to the port `remote`, both
/// on 127.0.0.1.
pub(super) fn process_of(local: u16, remote: u16, pids: &[u32]) -> io::Result<Option<u32>> {
    let table = fs::read_to_string("/proc/net/tcp")?;
    let Some(inode) = inode(&table, local, remote) else {
        return Ok(None);
    };
    let wanted = format!("socket:[{inode}]");
    let holds = |pid: u32| holds(Path::new(&format!("/proc/{pid}/fd")), &wanted);
    // `pids` has the watchdog's process id, but its coordinator opens the connections.
    let is_its = |pid: &&u32| holds(**pid) || coordinator_of(**pid).is_some_and(holds);
    Ok(pids.iter().find(is_its).copied())
}

fn holds(descriptors: &Path, wanted: &str) -> bool {
    // The process may have ended.
    let Ok(entries) = fs::read_dir(descriptors) else {
        return false;
    };
    let mut targets = entries.flatten().map(|entry| fs::read_link(entry.path()));
    targets.any(|target| target.is_ok_and(|target| target == Path::new(wanted)))
}

/// Columns of the table: number, local address, remote address, state, …, inode as the tenth.
fn inode(table: &str, local: u16, remote: u16) -> Option<u64> {
    let loopback = |port: u16| format!("0100007F:{port:04X}");
    let (local, remote) = (loopback(local), loopback(remote));
    let mut rows = table.lines().map(str::split_whitespace);
    let mut row = rows.find(|row| {
        let mut columns = row.clone().skip(1);
        columns.next() == Some(&local) && columns.next() == Some(&remote)
    })?;
    row.nth(9)?.parse().ok()
}
