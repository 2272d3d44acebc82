//! What Linux says about this machine and its processes.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use libra_config::Config;
use libra_proto::text::hex;
use sha2::{Digest as _, Sha256};

/// The paths in a directory; none if it cannot be read.
pub(crate) fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}

/// Identifies the scope in which a process id is valid. A field is empty if the system does not report it.
pub(crate) struct Machine {
    /// Changes with each reboot.
    boot: String,
    /// The PID namespace. Containers share the boot id, but not their process ids.
    namespace: String,
    /// This id survives a reboot. It includes the node's id, because cloned machines can have the same id and name.
    host: String,
}

impl Machine {
    pub(crate) fn of_node(config: &Config) -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let hash = |text: &str| match text.trim() {
            "" => String::new(),
            text => hex(&Sha256::digest(text)[..6]),
        };
        let namespace = fs::read_link("/proc/self/ns/pid").unwrap_or_default();
        let name = read("/proc/sys/kernel/hostname");
        Self {
            boot: hash(&read("/proc/sys/kernel/random/boot_id")),
            namespace: hash(&namespace.to_string_lossy()),
            host: match read("/etc/machine-id").trim() {
                "" => String::new(),
                id => hash(&format!("{id} {name} {:?}", config.node.id)),
            },
        }
    }

    /// Whether the process ids of `other`, a formatted machine, are valid here.
    pub(crate) fn sees(&self, other: &str) -> bool {
        other.starts_with(&format!("{}-{}-", self.boot, self.namespace))
    }

    /// Whether `other`, a formatted machine, is this one before a reboot.
    pub(crate) fn has_rebooted_since(&self, other: &str) -> bool {
        let [boot, _, host] = other.split('-').collect::<Vec<_>>()[..] else {
            return false;
        };
        ![boot, host, self.boot.as_str()].contains(&"") && host == self.host && boot != self.boot
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.boot, self.namespace, self.host)
    }
}

/// The directories in `/proc` of the living processes of a process group; `None` if `/proc` cannot be read.
pub(crate) fn members_of(group: i32) -> Option<Vec<PathBuf>> {
    let (mut members, mut has_read) = (Vec::new(), false);
    for process in entries(Path::new("/proc")) {
        let name = process.file_name()?.to_string_lossy();
        if name.parse::<u32>().is_err() {
            continue;
        }
        let stat = match fs::read(process.join("stat")) {
            Ok(stat) => String::from_utf8_lossy(&stat).into_owned(),
            // It belongs to another user, or has just ended.
            Err(error) if error.kind() == std::io::ErrorKind::PermissionDenied => continue,
            Err(_) if !process.exists() => continue,
            Err(_) => return None,
        };
        has_read = true;
        // See proc_pid_stat(5). A zombie still runs if only its first thread has ended.
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let (state, its_group, threads) = (*fields.first()?, fields.get(2)?, *fields.get(17)?);
        if its_group.parse() == Ok(group) && (state, threads) != ("Z", "1") {
            members.push(process);
        }
    }
    has_read.then_some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_ids_distinguish_a_reboot_from_another_host_or_container() {
        let [boot, namespace, host] = ["b", "n", "h"].map(str::to_owned);
        let here = Machine {
            boot,
            namespace,
            host,
        };
        for (other, expected) in [
            ("b-n-h", (true, false)),
            ("b-n-x", (true, false)),
            ("b-x-h", (false, false)),
            ("x-n-h", (false, true)),
            ("x-n-x", (false, false)),
            ("-n-h", (false, false)),
        ] {
            assert_eq!(
                (here.sees(other), here.has_rebooted_since(other)),
                expected,
                "{other}"
            );
        }
    }
}
