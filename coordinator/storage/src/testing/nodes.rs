//! Test nodes with real connections on this machine. Tests can freeze and cut the connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use libra_proto::types::NodeId;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Server;

use crate::history::History;
use crate::live::LiveStatuses;
use crate::peer::{PeerDirectory, PeerIdentity, PeerNode, PeerOptions, Peers, configure_server};
use crate::{PeerService, ResultStore, StoreOptions};

/// Waits until a condition is true. Panics after 10 seconds.
pub(crate) async fn until(what: &str, check: impl Fn() -> bool) {
    let waiting = async {
        while !check() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(10), waiting).await;
    assert!(waited.is_ok(), "not within 10 s: {what}");
}

/// The nodes of a test cluster, with their addresses.
#[derive(Clone, Default)]
pub(crate) struct Directory {
    known: Arc<Mutex<BTreeMap<NodeId, PeerNode>>>,
    down: Arc<Mutex<BTreeSet<NodeId>>>,
}

impl Directory {
    pub(crate) fn put(&self, node: PeerNode) {
        self.known.lock().unwrap().insert(node.node_id, node);
    }

    pub(crate) fn remove(&self, node: u64) {
        self.known.lock().unwrap().remove(&NodeId(node));
    }

    /// Marks a node as down.
    pub(crate) fn set_down(&self, node: u64) {
        self.down.lock().unwrap().insert(NodeId(node));
    }
}

impl PeerDirectory for Directory {
    fn node(&self, id: NodeId) -> Option<PeerNode> {
        self.known.lock().unwrap().get(&id).cloned()
    }

    fn nodes(&self) -> Vec<PeerNode> {
        let down = self.down.lock().unwrap();
        let known = self.known.lock().unwrap();
        let up = known.values().filter(|node| !down.contains(&node.node_id));
        up.cloned().collect()
    }
}

/// A test node with its own server. Other nodes connect to it through `link`.
pub(crate) struct TestNode {
    pub id: NodeId,
    pub store: ResultStore,
    pub live: LiveStatuses,
    pub peers: Peers,
    pub link: Link,
    dir: TempDir,
    _server: AbortOnDropHandle<()>,
}

impl TestNode {
    /// Starts a node with an existing data directory.
    pub(crate) async fn start_in(
        directory: &Directory,
        id: u64,
        dir: TempDir,
        replication_timeout: Duration,
    ) -> Self {
        let id = NodeId(id);
        let options = StoreOptions {
            node_id: id,
            store_uuid: format!("uuid-{id}"),
            ..super::store_options(dir.path(), super::UNLIMITED)
        };
        let store = ResultStore::open(options).await.unwrap();
        let peer_identity = PeerIdentity {
            cluster_name: "main".to_owned(),
            node_id: id,
        };
        let options = PeerOptions {
            replication_timeout,
            ..PeerOptions::new(peer_identity.clone())
        };
        let peers = Peers::new(options, directory.clone());
        store.set_peers(peers.clone());
        let live = LiveStatuses::default();
        let history = History::open(dir.path().join("history.sqlite"))
            .await
            .unwrap();
        let closing = CancellationToken::new();
        let service =
            PeerService::new(peer_identity, store.clone(), history, live.clone(), closing);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let link = Link::to(listener.local_addr().unwrap().to_string()).await;
        let serving = configure_server(Server::builder())
            .add_service(service.into_server())
            .serve_with_incoming(TcpListenerStream::new(listener));
        let server = tokio::spawn(async move { serving.await.unwrap() });
        directory.put(PeerNode {
            node_id: id,
            address: link.address.clone(),
            store_uuid: format!("uuid-{id}"),
        });
        Self {
            id,
            store,
            live,
            peers,
            link,
            dir,
            _server: AbortOnDropHandle::new(server),
        }
    }

    /// Stops the node. Returns its data directory.
    pub(crate) fn die(self) -> TempDir {
        self.link.kill();
        self.dir
    }
}

/// A timeout for replication that is long enough for a busy machine.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(8);

/// Like [`nodes`], but with the default timeout for replication.
pub(crate) async fn impatient_nodes(count: u64) -> (Directory, Vec<TestNode>) {
    start_nodes(count, Duration::from_secs(1)).await
}

/// Starts nodes with the ids 1 to `count`, and a long timeout for replication.
pub(crate) async fn nodes(count: u64) -> (Directory, Vec<TestNode>) {
    start_nodes(count, LONG_TIMEOUT).await
}

async fn start_nodes(count: u64, replication_timeout: Duration) -> (Directory, Vec<TestNode>) {
    let directory = Directory::default();
    let mut nodes = Vec::new();
    for id in 1..=count {
        let dir = tempfile::tempdir().unwrap();
        nodes.push(TestNode::start_in(&directory, id, dir, replication_timeout).await);
    }
    (directory, nodes)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Flows,
    Frozen,
    Dead,
}

/// A proxy in front of a node's server.
pub(crate) struct Link {
    pub address: String,
    proxy: Arc<Proxy>,
    _task: AbortOnDropHandle<()>,
}

impl Link {
    async fn to(server: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let proxy = Arc::new(Proxy {
            state: watch::Sender::new(State::Flows),
            accepted: AtomicU64::new(0),
            sent: AtomicU64::new(0),
            dies_after: AtomicU64::new(u64::MAX),
        });
        let task = tokio::spawn(Arc::clone(&proxy).carry(listener, server));
        Self {
            address,
            proxy,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// Closes all connections and refuses new ones.
    pub(crate) fn kill(&self) {
        self.proxy.state.send_replace(State::Dead);
    }

    /// Closes all connections after the server has sent this many more bytes.
    pub(crate) fn die_after(&self, bytes: u64) {
        let at = self.sent() + bytes;
        self.proxy.dies_after.store(at, Ordering::SeqCst);
    }

    pub(crate) fn is_dead(&self) -> bool {
        *self.proxy.state.borrow() == State::Dead
    }

    /// `true` = stops all traffic in both directions, without closing connections. `false` = closes the connections
    /// and accepts new ones.
    pub(crate) fn freeze(&self, frozen: bool) {
        self.proxy
            .state
            .send_replace(if frozen { State::Frozen } else { State::Flows });
    }

    /// Closes all current connections. New ones are accepted.
    pub(crate) async fn break_off(&self) {
        self.proxy.state.send_replace(State::Dead);
        tokio::task::yield_now().await;
        self.proxy.state.send_replace(State::Flows);
    }

    /// Number of accepted connections.
    pub(crate) fn accepted(&self) -> u64 {
        self.proxy.accepted.load(Ordering::SeqCst)
    }

    /// Number of bytes that the server has sent.
    pub(crate) fn sent(&self) -> u64 {
        self.proxy.sent.load(Ordering::SeqCst)
    }
}

struct Proxy {
    state: watch::Sender<State>,
    accepted: AtomicU64,
    sent: AtomicU64,
    dies_after: AtomicU64,
}

impl Proxy {
    async fn carry(self: Arc<Self>, listener: TcpListener, server: String) {
        let mut state = self.state.subscribe();
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => {
                    let (client, _) = accepted.unwrap();
                    self.accepted.fetch_add(1, Ordering::SeqCst);
                    if *state.borrow() != State::Dead {
                        connections.spawn(self.clone().connection(client, server.clone()));
                    }
                }
                Ok(()) = state.changed() => {
                    // Closes the old connections, unless the link is only frozen. A change to `Flows` closes them,
                    // too, because connections from before an interruption must not continue.
                    if *state.borrow_and_update() != State::Frozen {
                        connections.abort_all();
                    }
                }
            }
        }
    }

    async fn connection(self: Arc<Self>, client: TcpStream, server: String) {
        let server = TcpStream::connect(server).await.unwrap();
        let (mut from_client, mut to_client) = client.into_split();
        let (mut from_server, mut to_server) = server.into_split();
        let there = self.clone();
        let there = async move {
            let mut bytes = vec![0; 16 << 10];
            while let Ok(length @ 1..) = from_client.read(&mut bytes).await {
                there.flows().await;
                to_server.write_all(&bytes[..length]).await.ok()?;
            }
            Some(())
        };
        let back = async move {
            let mut bytes = vec![0; 16 << 10];
            while let Ok(length @ 1..) = from_server.read(&mut bytes).await {
                self.flows().await;
                let sent = self.sent.fetch_add(length as u64, Ordering::SeqCst);
                if sent + length as u64 > self.dies_after.load(Ordering::SeqCst) {
                    self.state.send_replace(State::Dead);
                }
                to_client.write_all(&bytes[..length]).await.ok()?;
            }
            Some(())
        };
        tokio::select! { _ = there => {}, _ = back => {} }
    }

    async fn flows(&self) {
        let mut state = self.state.subscribe();
        let _ = state.wait_for(|state| *state != State::Frozen).await;
    }
}
