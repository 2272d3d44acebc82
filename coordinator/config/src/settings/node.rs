//! The sections for a node, its cluster and its HTTP port.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use libra_config_derive::Section;
use libra_proto::types::{Address, NodeId, is_host_name};

use crate::declaration::Stored;
use crate::parse::{Allowed, MAX_COUNT, flag, label, millis, origin, path, read, whole};
use crate::ports::{PORTS, Port, PortRow};

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.node")]
pub struct Node {
    /// This node's id: a number from 1, unique in the cluster.
    #[key(default = "1", one = node_id)]
    pub id: NodeId,
    /// Directory for the Raft log, the registry and the results.
    #[key(default = "./data", one = path)]
    pub data_dir: PathBuf,
    /// Runs a watchdog process, which reports a crash of this node to the others at once and restarts the node.
    #[key(default = "true", one = flag)]
    pub watchdog: bool,
    /// Listen address of each port; 0 = any free port. Without an address, this node does not have the port.
    #[key(skip)]
    pub listen: BTreeMap<Port, Address>,
    /// The addresses at which other machines reach the ports. Only has addresses that differ from those in `listen`.
    #[key(skip)]
    pub advertise: BTreeMap<Port, Address>,
}

impl Node {
    /// The ports that this node has, with their listen addresses.
    pub fn ports(&self) -> impl Iterator<Item = (&'static PortRow, &Address)> {
        let address = |row: &'static PortRow| Some((row, self.listen.get(&row.port)?));
        PORTS.iter().filter_map(address)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.cluster")]
pub struct Cluster {
    /// Name of the cluster; a node refuses a data directory of another cluster.
    #[key(default = "libra", one = label)]
    pub name: String,
    /// gRPC addresses of all nodes, this one included: {1: "host:9090", 2: …}; empty = a cluster of one.
    #[key(default = "{}", map = insert_peer)]
    pub peers: BTreeMap<NodeId, Address>,
    /// How often the leader sends heartbeats.
    #[key(name = "heartbeat-ms", default = "100", one = |v| millis(v, 10, 60_000))]
    pub heartbeat: Duration,
    /// Shortest time without a leader after which a node starts an election.
    #[key(skip)]
    pub election_min: Duration,
    /// Longest time without a leader after which a node starts an election.
    #[key(skip)]
    pub election_max: Duration,
    /// Lease duration: if a node cannot renew its lease for this long, its sessions fail over to other nodes.
    #[key(name = "lease-ms", default = "1200", one = |v| millis(v, 100, 600_000))]
    pub lease: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.http")]
pub struct Http {
    /// Origins that browsers may call from, such as `["https://app.example"]`; empty = CORS is off.
    #[key(default = "[]", list = |items| items.iter().map(|item| origin(item)).collect())]
    pub cors_origins: Vec<String>,
    /// More host names of this node, for OAuth at /mcp and for loopback nodes without authentication.
    #[key(default = "[]", list = host_names)]
    pub hosts: Vec<String>,
}

fn node_id(value: &str) -> Result<NodeId, Allowed> {
    whole(value, 1, u64::from(MAX_COUNT)).map(NodeId)
}

fn insert_peer(peers: &mut BTreeMap<NodeId, Address>, id: &str, address: &str) -> Stored {
    let id = node_id(id).map_err(|allowed| format!("node ids: {allowed}"))?;
    peers.insert(id, read(address)?);
    Ok(())
}

fn host_names(items: &[String]) -> Result<Vec<String>, Allowed> {
    let fits = items.iter().all(|item| is_host_name(item));
    fits.then(|| items.to_vec())
        .ok_or_else(|| "a list of host names, without port".to_owned())
}
