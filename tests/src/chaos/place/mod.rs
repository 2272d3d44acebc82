//! Where the nodes run, and which faults are possible there.
//!
//! As root with the necessary tools, the program restarts itself in its own network and mount
//! namespaces ([`inside`]). There, every node gets a network namespace ([`hosts`]) on a bridge
//! without outside connections, and can get a file system on a loop device ([`disks`]). Otherwise
//! nodes are plain processes on the loopback interface, and the report names the faults that are
//! impossible.
//!
//! **Invariant:** namespaces, mounts and rules end with the process. The machine's own network and
//! file systems are never touched.

pub(super) mod disks;
pub(super) mod ground;
pub(super) mod hosts;
pub(super) mod inside;
pub(super) mod tool;

use std::fmt;

use super::fault::Need;

/// Where the nodes run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Place {
    /// Each node in a network namespace of its own.
    Namespaces,
    /// All nodes on the loopback interface. Holds the reason.
    Loopback(String),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Namespaces => f.write_str("a network namespace for each node"),
            Self::Loopback(why) => write!(f, "plain loopback ({why})"),
        }
    }
}

impl Place {
    /// Returns why a requirement is not met, or `None` if it is. `real`: whether a real Spark is
    /// used.
    pub(super) fn lacks(&self, need: Need, real: bool) -> Option<String> {
        let namespaces = || match self {
            Self::Namespaces => None,
            Self::Loopback(why) => Some(format!("needs network namespaces: {why}")),
        };
        match need {
            Need::Namespaces => namespaces(),
            Need::LoopDevices => namespaces().or_else(|| without("mkfs.ext4")),
            Need::Program(name) => without(name),
            Need::FakeClock => clock_library()
                .is_none()
                .then(|| "libfaketime is not installed".to_owned()),
            Need::Stub => real.then(|| "not done to a Spark that is not ours".to_owned()),
        }
    }
}

fn without(program: &str) -> Option<String> {
    (!tool::exists(program)).then(|| format!("{program} is not installed"))
}

/// Path of the library that gives a process a fake clock: `LIBRA_TEST_FAKETIME`, or an installed one.
pub(super) fn clock_library() -> Option<String> {
    let directories = [
        "lib/x86_64-linux-gnu",
        "lib/aarch64-linux-gnu",
        "lib",
        "lib64",
    ];
    let installed =
        directories.map(|directory| format!("/usr/{directory}/faketime/libfaketimeMT.so.1"));
    let named = std::env::var("LIBRA_TEST_FAKETIME").ok();
    named
        .into_iter()
        .chain(installed)
        .find(|file| std::path::Path::new(file).exists())
}
