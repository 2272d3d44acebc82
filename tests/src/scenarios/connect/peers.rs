//! Finds the remote ports of a process's connections in `/proc`.

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context, Result};

/// Remote ports that a process is connected to.
///
/// # Errors
/// If there is no such process.
pub(super) fn ports_of(pid: u32) -> Result<BTreeSet<u16>> {
    let mut sockets = BTreeSet::new();
    for entry in fs::read_dir(format!("/proc/{pid}/fd"))? {
        // The file may have been closed meanwhile.
        let Ok(target) = fs::read_link(entry?.path()) else {
            continue;
        };
        let target = target.to_string_lossy();
        let inode = target.strip_prefix("socket:[");
        sockets.extend(inode.and_then(|it| it.strip_suffix(']')?.parse::<u64>().ok()));
    }
    let mut ports = BTreeSet::new();
    // Java and gRPC may use IPv4 through IPv6 sockets.
    for table in ["tcp", "tcp6"] {
        let table = fs::read_to_string(format!("/proc/{pid}/net/{table}"))?;
        for line in table.lines().skip(1) {
            let (port, inode) = connection(line).with_context(|| line.to_owned())?;
            ports.extend(port.filter(|_| sockets.contains(&inode)));
        }
    }
    Ok(ports)
}

/// The remote port, if the connection is established, and the inode.
fn connection(line: &str) -> Option<(Option<u16>, u64)> {
    const ESTABLISHED: &str = "01";
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (_, port) = fields.get(2)?.rsplit_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let is_established = *fields.get(3)? == ESTABLISHED;
    Some((is_established.then_some(port), fields.get(9)?.parse().ok()?))
}
