//! Simulates network faults between nodes. Each node's gRPC port has a TCP proxy that the other
//! nodes connect to, with rules for each direction between two nodes.
//!
//! All nodes connect to the same port of a node, so the port does not show which node opened a
//! connection. The kernel does: see [`source`].
//!
//! **Invariant:** a proxy buffers a limited number of bytes in each direction and never changes
//! them. Connections that no node opened (the test's own calls) always pass.

mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Result;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Size of a buffer in bytes.
const BUFFER_SIZE: usize = 16 << 10;

/// State of one direction between two nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flow {
    /// No fault.
    Open,
    /// Bytes are held back silently. They arrive once the flow is open again.
    Held,
}

/// Sender and receiver.
type Direction = (u64, u64);

#[derive(Debug, Clone, Default)]
struct Rules(BTreeMap<Direction, Flow>);

impl Rules {
    fn of(&self, direction: Direction) -> Flow {
        self.0.get(&direction).copied().unwrap_or(Flow::Open)
    }
}

/// The network between the nodes of one cluster. Without rules, there are no faults.
#[derive(Debug, Default)]
pub struct Links {
    rules: watch::Sender<Rules>,
    nodes: Arc<Mutex<BTreeMap<u64, u32>>>,
    known: BTreeSet<u64>,
    proxies: JoinSet<()>,
}

impl Links {
    /// Opens a proxy on `port` for a node that listens on `target`.
    ///
    /// # Errors
    /// If `port` cannot be bound.
    pub(super) async fn open(&mut self, node: u64, target: u16, port: u16) -> Result<()> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
        let proxy = Proxy {
            node,
            target: (Ipv4Addr::LOCALHOST, target).into(),
            port,
            rules: self.rules.subscribe(),
            nodes: Arc::clone(&self.nodes),
        };
        self.known.insert(node);
        self.proxies.spawn(proxy.serve(listener));
        Ok(())
    }

    /// Sets the process id of a node, by which its connections are identified.
    pub(super) fn is_process(&self, node: u64, pid: Option<u32>) {
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        match pid {
            Some(pid) => nodes.insert(node, pid),
            None => nodes.remove(&node),
        };
    }

    /// Sets the flow from one node to another, no matter which of them opened the connection.
    pub fn one_way(&self, from: u64, to: u64, flow: Flow) {
        self.rules.send_modify(|rules| {
            rules.0.insert((from, to), flow);
        });
    }

    /// Sets the flow in both directions between two nodes.
    pub fn between(&self, one: u64, other: u64, flow: Flow) {
        self.rules.send_modify(|rules| {
            rules.0.insert((one, other), flow);
            rules.0.insert((other, one), flow);
        });
    }

    /// Sets the flow between a node and all others, in both directions.
    pub fn around(&self, node: u64, flow: Flow) {
        for other in self.known.iter().filter(|other| **other != node) {
            self.between(node, *other, flow);
        }
    }

    /// Removes all faults.
    pub fn heal(&self) {
        self.rules.send_modify(|rules| rules.0.clear());
    }
}

/// The proxy in front of one node.
struct Proxy {
    node: u64,
    target: SocketAddr,
    port: u16,
    rules: watch::Receiver<Rules>,
    nodes: Arc<Mutex<BTreeMap<u64, u32>>>,
}

impl Proxy {
    async fn serve(self, listener: TcpListener) {
        // Dropping this set closes all connections of the proxy.
        let mut connections = JoinSet::new();
        loop {
            tokio::select! {
                accepted = listener.accept() => if let Ok((stream, from)) = accepted {
                    let direction = (self.source(from).await, self.node);
                    connections.spawn(connection(stream, self.target, direction, self.rules.clone()));
                },
                Some(_) = connections.join_next() => {}
            }
        }
    }

    /// The node that opened a connection. 0 if it was no node; there are no rules for 0.
    async fn source(&self, from: SocketAddr) -> u64 {
        let nodes = self
            .nodes
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone();
        let port = self.port;
        let found = tokio::task::spawn_blocking(move || {
            let pids: Vec<_> = nodes.values().copied().collect();
            let pid = source::process_of(from.port(), port, &pids).ok()??;
            nodes
                .iter()
                .find(|(_, known)| **known == pid)
                .map(|(id, _)| *id)
        });
        found.await.ok().flatten().unwrap_or(0)
    }
}

/// Forwards a connection that the node `source` has opened to `node`.
async fn connection(
    mut client: TcpStream,
    target: SocketAddr,
    (source, node): Direction,
    rules: watch::Receiver<Rules>,
) {
    if let Ok(mut server) = TcpStream::connect(target).await {
        for stream in [&client, &server] {
            // Otherwise small messages would wait for acknowledgements.
            let _ = stream.set_nodelay(true);
        }
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = server.split();
        let forward = carry(from_client, to_server, (source, node), &rules);
        let back = carry(from_server, to_client, (node, source), &rules);
        // `carry` itself passes on the end of a stream.
        let _ = tokio::join!(forward, back);
    }
    // The client must see a reset if the node is down.
    let _ = client.set_zero_linger();
}

/// Forwards one direction until it ends. Each buffer is sent when the flow allows it.
async fn carry(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    direction: Direction,
    rules: &watch::Receiver<Rules>,
) -> Result<()> {
    let (mut rules, mut buffer) = (rules.clone(), vec![0; BUFFER_SIZE]);
    loop {
        let length = from.read(&mut buffer).await?;
        if length == 0 {
            return Ok(to.shutdown().await?);
        }
        rules.wait_for(|it| it.of(direction) == Flow::Open).await?;
        to.write_all(&buffer[..length]).await?;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::harness::free_port;

    const NOTHING_FOR: Duration = Duration::from_millis(150);
    const TIME_LIMIT: Duration = Duration::from_secs(10);

    /// Starts an echo server behind the proxy of node 2. This process counts as node 1.
    async fn echo() -> (Links, u16) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let target = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.into_split();
                    tokio::io::copy(&mut from, &mut to).await
                });
            }
        });
        let (mut links, port) = (Links::default(), free_port().unwrap());
        links.known.insert(1);
        links.is_process(1, Some(std::process::id()));
        links.open(2, target, port).await.unwrap();
        (links, port)
    }

    async fn answered(stream: &mut TcpStream, limit: Duration) -> Option<u8> {
        let read = tokio::time::timeout(limit, stream.read_u8()).await;
        read.ok().map(Result::unwrap)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_blocked_link_delivers_its_bytes_only_after_it_heals() {
        let (links, port) = echo().await;
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))
            .await
            .unwrap();
        stream.write_u8(1).await.unwrap();
        assert_eq!(answered(&mut stream, TIME_LIMIT).await, Some(1));
        for (from, to) in [(1, 2), (2, 1)] {
            links.one_way(from, to, Flow::Held);
            stream.write_u8(7).await.unwrap();
            assert_eq!(answered(&mut stream, NOTHING_FOR).await, None);
            links.heal();
            assert_eq!(answered(&mut stream, TIME_LIMIT).await, Some(7));
        }
    }
}
