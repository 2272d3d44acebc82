//! Options of a registry node.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::types::{MAX_STATEMENT_BYTES, NodeId, comparable_address};

use crate::error::{FatalError, StartError};
use crate::lack_of_space::is_lack_of_space;
use crate::lock::DirLock;

/// Maximum size of the log entries that are read at once for a follower, in bytes.
pub(crate) const MAX_READ_BYTES: u64 = 4 << 20;

/// Exit status of a node after a fatal failure of its log (`EX_SOFTWARE` of sysexits).
pub const FATAL_EXIT_STATUS: i32 = 70;

/// Exit status of a node whose disk had no space for a write (`EX_TEMPFAIL`). It can start again when there is space.
pub const NO_SPACE_EXIT_STATUS: u8 = 75;

/// Maximum size of a command without its payload, in bytes. The payload is the text of a statement, or records of a
/// backup.
const MAX_COMMAND_OVERHEAD: usize = 1 << 20;
const MAX_MESSAGE_OVERHEAD: usize = 1 << 20;

/// Options of a registry node.
#[derive(Debug, Clone)]
pub struct Options {
    /// Name of the cluster. A data directory of another cluster is refused.
    pub cluster_name: String,
    /// Id of this node, from 1. A data directory of another node is refused.
    pub node_id: NodeId,
    /// Directory for log, vote, snapshots and marker. Created if it is missing.
    pub data_dir: PathBuf,
    /// The lock of `data_dir`, if the caller already has it. Default: the node acquires it.
    pub lock: Option<DirLock>,
    /// Address at which other nodes reach this node, `host:port`. It becomes part of the group's membership. May be
    /// empty if `peers` contains the address.
    pub advertise: String,
    /// Addresses of all nodes that form the group, `host:port`, including this one. Empty = a group of one.
    pub peers: BTreeMap<NodeId, String>,
    /// Whether calls of other nodes need the cluster's secret: see [`crate::NodeSecret`]. Default: false.
    pub requires_secret: bool,
    /// Interval of the leader's heartbeats. Default 100 ms.
    pub heartbeat: Duration,
    /// The minimum time without a message from the leader before an election. Default 300 ms.
    pub election_min: Duration,
    /// The maximum time without a message from the leader before an election. Also the length of the leader's lease.
    /// Default 600 ms.
    pub election_max: Duration,
    /// Decides when a snapshot is written and the log is shortened.
    pub snapshot: SnapshotPolicy,
    /// Time after which the outcome of a proposal counts as unknown. Default 5 s.
    pub propose_timeout: Duration,
    /// Maximum size of an encoded command, in bytes. Default 9 MiB.
    pub max_command_bytes: usize,
    /// Maximum number of change messages that a subscriber may lag behind. Beyond this, the subscriber gets `Lagged`.
    /// Default 1024.
    pub feed_capacity: usize,
    /// Space on the disk that this node keeps free.
    pub disk: DiskPolicy,
    /// Only for simulations: how long each sync of the log takes on the runtime's clock. If this option is set, no
    /// thread waits for a disk. Default: `None`, so threads wait for the real disk.
    pub simulated_disk: Option<Duration>,
    /// Called after a failure that must not be retried, such as a disk error. By default, the process exits with
    /// status 70, or with 75 if the disk is only full.
    pub on_fatal: FatalHook,
}

/// Decides when a snapshot is written. Afterwards, the log entries before the previous snapshot are deleted. If the
/// registry is large, snapshots are less frequent: each one waits until the log has grown by half the size of the last
/// snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// A snapshot is written after this many applied log entries. Default 5000.
    pub entries: u64,
    /// A snapshot is written after this many bytes of new log entries. Default 16 MiB.
    pub log_bytes: u64,
}

impl Default for SnapshotPolicy {
    fn default() -> Self {
        Self {
            entries: 5000,
            log_bytes: 16 << 20,
        }
    }
}

/// Space on the disk that a node keeps free, so that a full disk makes the node refuse commands instead of failing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskPolicy {
    /// If fewer bytes are free, proposals are refused. 0 = no check. Default 64 MiB.
    pub min_free_bytes: u64,
    /// Size of a reserve file, in bytes. The file is deleted when the disk is full, so that votes and the ends of
    /// running statements can still be written. 0 = no reserve file. Default 16 MiB.
    pub reserve_bytes: u64,
}

impl Default for DiskPolicy {
    fn default() -> Self {
        Self {
            min_free_bytes: 64 << 20,
            reserve_bytes: 16 << 20,
        }
    }
}

/// A function that is called after a failure that must not be retried.
///
/// The function normally ends the process. If it returns, as in tests, the node no longer answers requests.
#[derive(Clone)]
pub struct FatalHook(Arc<dyn Fn(&FatalError) + Send + Sync>);

impl FatalHook {
    /// Wraps a function, which may be called more than once.
    pub fn new(hook: impl Fn(&FatalError) + Send + Sync + 'static) -> Self {
        Self(Arc::new(hook))
    }

    pub(crate) fn call(&self, error: &FatalError) {
        tracing::error!(error = %error, "the registry's store has failed");
        (self.0)(error);
    }
}

impl Default for FatalHook {
    fn default() -> Self {
        Self::new(|error| {
            std::process::exit(if is_lack_of_space(error) {
                NO_SPACE_EXIT_STATUS.into()
            } else {
                FATAL_EXIT_STATUS
            })
        })
    }
}

impl fmt::Debug for FatalHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FatalHook")
    }
}

impl Options {
    /// Creates the default options for a node.
    pub fn new(
        cluster_name: impl Into<String>,
        node_id: NodeId,
        data_dir: impl Into<PathBuf>,
    ) -> Self {
        Self {
            cluster_name: cluster_name.into(),
            node_id,
            data_dir: data_dir.into(),
            lock: None,
            advertise: String::new(),
            peers: BTreeMap::new(),
            requires_secret: false,
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            snapshot: SnapshotPolicy::default(),
            propose_timeout: Duration::from_secs(5),
            max_command_bytes: MAX_STATEMENT_BYTES + MAX_COMMAND_OVERHEAD,
            feed_capacity: 1024,
            disk: DiskPolicy::default(),
            simulated_disk: None,
            on_fatal: FatalHook::default(),
        }
    }

    /// Checks the options, without access to files or the network.
    ///
    /// # Errors
    /// [`StartError::Option`] names the first option that is not allowed.
    pub fn validate(&self) -> Result<(), StartError> {
        let refuse = |field, value: String, allowed| {
            Err(StartError::Option {
                field,
                value,
                allowed,
            })
        };
        if self.cluster_name.is_empty() {
            let allowed = "a name of at least one character";
            return refuse("cluster_name", String::new(), allowed);
        }
        if self.node_id.0 == 0 {
            return refuse("node_id", "0".to_owned(), "a number from 1");
        }
        if self.heartbeat.as_millis() == 0 {
            let value = format!("{:?}", self.heartbeat);
            return refuse("heartbeat", value, "at least 1 ms");
        }
        if self.election_min <= self.heartbeat * 2 {
            let value = format!("{:?}", self.election_min);
            return refuse("election_min", value, "more than twice the heartbeat");
        }
        if self.election_max <= self.election_min {
            let value = format!("{:?}", self.election_max);
            return refuse("election_max", value, "more than election_min");
        }
        if self.snapshot.entries == 0 || self.snapshot.log_bytes == 0 {
            let value = format!("{:?}", self.snapshot);
            return refuse("snapshot", value, "at least one entry and one byte");
        }
        if self.feed_capacity == 0 {
            return refuse("feed_capacity", "0".to_owned(), "at least 1");
        }
        self.validate_peers()
    }

    fn validate_peers(&self) -> Result<(), StartError> {
        if self.peers.is_empty() {
            return Ok(());
        }
        let Some(own) = self.peers.get(&self.node_id) else {
            return Err(StartError::NotAmongPeers {
                node: self.node_id,
                peers: self.peers.keys().copied().collect(),
            });
        };
        let is_own = comparable_address(&self.advertise) == comparable_address(own);
        if !self.advertise.is_empty() && !is_own {
            return Err(StartError::OtherAddress {
                node: self.node_id,
                advertised: self.advertise.clone(),
                configured: own.clone(),
            });
        }
        let mut seen = BTreeMap::new();
        for (id, address) in &self.peers {
            if let Some(first) = seen.insert(comparable_address(address), *id) {
                return Err(StartError::AddressClash {
                    address: address.clone(),
                    first,
                    second: *id,
                });
            }
        }
        Ok(())
    }

    /// The address at which other nodes reach this node.
    pub(crate) fn address(&self) -> &str {
        self.peers.get(&self.node_id).unwrap_or(&self.advertise)
    }

    /// Maximum size of a message between nodes, in bytes. It is the sum of [`MAX_READ_BYTES`] of log entries, one more
    /// entry that goes beyond that limit, and the overhead.
    pub(crate) fn max_message_bytes(&self) -> usize {
        MAX_READ_BYTES as usize + self.max_command_bytes + MAX_MESSAGE_OVERHEAD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_inconsistent_peer_list_is_rejected() {
        let with = |peers: &[(u64, &str)]| {
            let mut options = Options::new("c", NodeId(1), "d");
            let peer = |(id, address): &(u64, &str)| (NodeId(*id), (*address).to_owned());
            options.peers = peers.iter().map(peer).collect();
            options
        };
        let good = with(&[(1, "a:1"), (2, "a:2")]);
        good.validate().unwrap();
        assert_eq!(good.address(), "a:1");

        let absent = with(&[(2, "a:2"), (3, "a:3")]).validate().unwrap_err();
        assert!(
            matches!(absent, StartError::NotAmongPeers { .. }),
            "{absent}"
        );
        assert!(absent.to_string().contains("node 1"), "{absent}");
        let clash = with(&[(1, "a:1"), (2, "a:1")]).validate().unwrap_err();
        assert!(matches!(clash, StartError::AddressClash { .. }), "{clash}");
        let mut other = with(&[(1, "a:1")]);
        other.advertise = "b:1".to_owned();
        let other = other.validate().unwrap_err();
        assert!(matches!(other, StartError::OtherAddress { .. }), "{other}");
    }

    #[test]
    fn addresses_are_normalized_before_comparison() {
        for (one, other) in [
            ("localhost:1", "LocalHost.:1"),
            ("[::1]:1", "[0:0:0:0:0:0:0:1]:1"),
            ("[fe80::AB]:1", "[fe80::ab]:1"),
            ("127.0.0.1:1", "127.0.0.1:1"),
        ] {
            assert_eq!(comparable_address(one), comparable_address(other));
        }
        for (one, other) in [
            ("a:1", "a:2"),
            ("a:1", "b:1"),
            ("localhost:1", "127.0.0.1:1"),
        ] {
            assert_ne!(comparable_address(one), comparable_address(other));
        }
    }

    #[test]
    fn a_validation_error_names_the_invalid_option() {
        type Spoil = fn(&mut Options);
        let cases: [(&str, Spoil); 7] = [
            ("cluster_name", |o| o.cluster_name.clear()),
            ("node_id", |o| o.node_id = NodeId(0)),
            ("heartbeat", |o| o.heartbeat = Duration::from_micros(10)),
            ("election_min", |o| o.election_min = o.heartbeat * 2),
            ("election_max", |o| o.election_max = o.election_min),
            ("snapshot", |o| o.snapshot.entries = 0),
            ("feed_capacity", |o| o.feed_capacity = 0),
        ];
        for (field, spoil) in cases {
            let mut options = Options::new("c", NodeId(1), "d");
            spoil(&mut options);
            let error = options.validate().unwrap_err().to_string();
            assert!(error.contains(&format!("`{field}`")), "{field}: {error}");
        }
    }
}
