//! The environment of a coordinator: its listeners, its connections to other processes, and the disk of its log.
//! Simulations use another environment.
//!
//! **Invariant:** all listeners are bound before anything else starts, so that an address in use is reported at once.
//! The advertised addresses are those that other processes can connect to.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use libra_actors::Dial;
use libra_config::{Address, Config, Port};
use libra_launch::Launcher;
use libra_middleware::tls::{self, Connections, Tls, UnauthenticatedConnections};
use libra_raft::store::backend::StorageBackend;
use libra_raft::{DirLock, Node, Options, StartError};
use libra_service::{PortProbe, PortState};
use libra_storage::Threads;
use tokio::net::{TcpListener, TcpStream, lookup_host};

use super::RunError;

/// The listeners and connections of a coordinator. [`Environment::bind`] creates the real ones.
pub struct Environment {
    /// Connections to each port of this node.
    pub ports: BTreeMap<Port, Connections>,
    /// Advertised address of each port: `host:port`, or a URI for Flight SQL.
    pub addresses: BTreeMap<Port, String>,
    /// Connects to other nodes.
    pub to_nodes: libra_raft::Dial,
    /// Connects to Spark.
    pub to_spark: Dial,
    /// Checks whether a Spark server's port accepts connections.
    pub port_probe: PortProbe,
    /// Starts and kills the drivers of Spark servers. `None` = the cluster manager of `spark.launch` does that.
    pub launcher: Option<Arc<dyn Launcher>>,
    /// Lock of the registry's directory. `None` = the registry locks the directory when it starts.
    pub lock: Option<DirLock>,
    /// The simulated disk for the registry's log. `None` = the log is on the real disk, in sled in the data directory.
    pub disk: Option<SimulatedDisk>,
}

/// A disk in simulated time, for the registry's log only. Results, snapshots and the marker file are in the real data
/// directory. They are read and written on the simulation's own thread, because the simulated clock does not advance
/// while another thread works.
#[derive(Debug, Clone)]
pub struct SimulatedDisk {
    /// Storage of the registry's log.
    pub log: Arc<dyn StorageBackend>,
    /// How long a sync of the log takes, in simulated time.
    pub sync_duration: Duration,
}

impl Environment {
    /// Binds the listeners that the configuration names.
    pub(super) async fn bind(config: &Config, lock: DirLock) -> Result<Self, RunError> {
        let tls = Tls::start(config)?;
        let unauthenticated = UnauthenticatedConnections::new(config);
        let (mut ports, mut addresses) = (BTreeMap::new(), BTreeMap::new());
        for (row, address) in config.node.ports() {
            let listener = match listen(row.key, address).await {
                Err(error) if row.is_optional_at(address) => {
                    tracing::warn!(%error, "cannot listen on an optional port, so its protocol is off on this \
                        node: set {} to a free port", row.key);
                    continue;
                }
                listener => listener?,
            };
            let advertised = config.node.advertise.get(&row.port);
            let public = public_address(&listener, address, advertised);
            let public = match row.port {
                Port::Grpc => address_among_peers(config, public).await.to_string(),
                Port::Flight if tls.is_some() => format!("grpc+tls://{public}"),
                Port::Flight => format!("grpc+tcp://{public}"),
                _ => public.to_string(),
            };
            addresses.insert(row.port, public);
            let connections = Connections::new(listener, tls.clone(), row, unauthenticated.clone());
            ports.insert(row.port, connections);
        }
        Ok(Self {
            ports,
            addresses,
            to_nodes: tls::to_nodes(tls.clone()),
            to_spark: Dial::TCP,
            port_probe: probe_tcp_port,
            launcher: None,
            lock: Some(lock),
            disk: None,
        })
    }

    /// Starts this node's copy of the registry.
    pub(super) async fn start_raft(&self, mut options: Options) -> Result<Node, StartError> {
        let dial = Arc::clone(&self.to_nodes);
        options.lock.clone_from(&self.lock);
        match &self.disk {
            None => Node::start_with(options, dial).await,
            Some(disk) => {
                options.simulated_disk = Some(disk.sync_duration);
                Node::start_on_with(options, Arc::clone(&disk.log), dial).await
            }
        }
    }

    pub(super) fn threads(&self) -> Threads {
        match self.disk {
            None => Threads::Own,
            Some(_) => Threads::Callers,
        }
    }
}

fn probe_tcp_port(host: String, port: u16) -> BoxFuture<'static, PortState> {
    async move { PortState::of(&TcpStream::connect((host, port)).await) }.boxed()
}

async fn listen(key: &'static str, address: &Address) -> Result<TcpListener, RunError> {
    let bound = TcpListener::bind((address.host(), address.port())).await;
    bound.map_err(|source| RunError::Listen {
        key,
        address: address.to_string(),
        source,
    })
}

/// Returns the address for other processes: `advertised`, or else the configured one. If port 0 is configured, the
/// real port comes from the listener.
fn public_address(
    bound: &TcpListener,
    configured: &Address,
    advertised: Option<&Address>,
) -> Address {
    if let Some(advertised) = advertised {
        return advertised.clone();
    }
    let port = bound
        .local_addr()
        .map_or(configured.port(), |bound| bound.port());
    Address::new(configured.host(), port)
}

/// Returns this node's address `public` as the list of peers spells it, because nodes compare addresses as text.
/// Returns `public` unchanged if this node's entry in the list is missing or has another host or port.
async fn address_among_peers(config: &Config, public: Address) -> Address {
    match config.cluster.peers.get(&config.node.id) {
        Some(listed) if is_same_address(listed, &public).await => listed.clone(),
        // The list may have a different address for this node. That is not reported here: the registry then refuses to
        // start, and reports both addresses.
        Some(_) | None => public,
    }
}

/// Whether two addresses are written alike, or share the port and an IP address.
async fn is_same_address(one: &Address, other: &Address) -> bool {
    let comparable =
        |address: &Address| libra_proto::types::comparable_address(&address.to_string());
    if comparable(one) == comparable(other) {
        return true;
    }
    if one.port() != other.port() {
        return false;
    }
    // Removes the final dot, because names in the hosts file have none.
    let resolve = |address: &Address| {
        let host = address.host().trim_end_matches('.').to_owned();
        lookup_host((host, address.port()))
    };
    let (Ok(one), Ok(other)) = tokio::join!(resolve(one), resolve(other)) else {
        return false;
    };
    let one: Vec<SocketAddr> = one.collect();
    other.into_iter().any(|address| one.contains(&address))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn bound(configured: &str, advertised: Option<&str>) -> (Address, u16) {
        let configured: Address = configured.parse().unwrap();
        let listener = listen("libra.node.grpc", &configured).await.unwrap();
        let advertised = advertised.map(|address| address.parse().unwrap());
        let port = listener.local_addr().unwrap().port();
        (
            public_address(&listener, &configured, advertised.as_ref()),
            port,
        )
    }

    #[tokio::test]
    async fn an_advertised_host_name_is_not_resolved_to_an_ip_address() {
        let (public, port) = bound("localhost:0", None).await;
        assert_eq!(public.to_string(), format!("localhost:{port}"));
        let (public, _) = bound("127.0.0.1:0", Some("libra.example:1")).await;
        assert_eq!(public.to_string(), "libra.example:1");
    }

    #[tokio::test]
    async fn a_node_prefers_the_spelling_of_its_address_in_the_peer_list() {
        for (listed, public, same) in [
            ("localhost:1", "localhost:1", true),
            ("LocalHost.:1", "localhost:1", true),
            ("localhost:1", "127.0.0.1:1", true),
            ("LocalHost.:1", "127.0.0.1:1", true),
            ("127.0.0.1:1", "localhost:1", true),
            ("[0:0::1]:1", "[::1]:1", true),
            ("localhost:1", "localhost:2", false),
            ("localhost:1", "127.0.0.9:1", false),
            ("nobody.invalid:1", "127.0.0.1:1", false),
        ] {
            let mut config = Config::default();
            let listed: Address = listed.parse().unwrap();
            config.cluster.peers.insert(config.node.id, listed.clone());
            let public: Address = public.parse().unwrap();
            let expected = if same { &listed } else { &public };
            assert_eq!(
                address_among_peers(&config, public.clone()).await,
                *expected
            );
        }
    }
}
