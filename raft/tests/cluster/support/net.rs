//! The network between the nodes of a test. Every connection can be cut or throttled.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use libra_raft::Dial;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tonic::transport::{Endpoint, Uri};

/// How a link fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    /// Connections are reset, and new ones refused.
    Refused,
    /// Connections hang without an error.
    BlackHole,
}

type Cuts = BTreeMap<(u64, u64), Cut>;

/// The addresses of all nodes, and the links that are cut.
#[derive(Debug)]
pub(crate) struct Net {
    /// Names of the nodes, and where they listen now.
    places: Mutex<BTreeMap<String, (u64, SocketAddr)>>,
    cuts: watch::Sender<Cuts>,
    throttled: Mutex<BTreeSet<u64>>,
}

impl Net {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            places: Mutex::default(),
            cuts: watch::Sender::new(Cuts::new()),
            throttled: Mutex::default(),
        })
    }

    pub(crate) fn listens(&self, name: &str, node_id: u64, at: SocketAddr) {
        let mut places = self.places.lock().unwrap();
        places.insert(name.to_owned(), (node_id, at));
    }

    /// Cuts both directions between a node and all others.
    pub(crate) fn isolate(&self, node_id: u64, cut: Cut) {
        self.cuts.send_modify(|cuts| {
            for other in (1..=9).filter(|id| *id != node_id) {
                cuts.insert((node_id, other), cut);
                cuts.insert((other, node_id), cut);
            }
        });
    }

    /// Limits each new connection to this node to 250 kB/s.
    pub(crate) fn throttle(&self, node_id: u64) {
        self.throttled.lock().unwrap().insert(node_id);
    }

    pub(crate) fn heal(&self) {
        self.cuts.send_modify(Cuts::clear);
    }

    /// Opens the connections of the node `from`.
    pub(crate) fn dial(self: &Arc<Self>, from: u64) -> Dial {
        let net = Arc::clone(self);
        Arc::new(move |endpoint: &Endpoint| {
            let net = Arc::clone(&net);
            let name = endpoint.uri().authority().unwrap().to_string();
            let connect = move |_uri: Uri| dial(Arc::clone(&net), from, name.clone());
            endpoint.connect_with_connector_lazy(tower::service_fn(connect))
        })
    }
}

async fn dial(net: Arc<Net>, from: u64, name: String) -> io::Result<TokioIo<DuplexStream>> {
    let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
    let place = net.places.lock().unwrap().get(&name).copied();
    let (to, at) = place.ok_or_else(refused)?;
    let mut cuts = net.cuts.subscribe();
    let cut = cuts.borrow_and_update().get(&(from, to)).copied();
    match cut {
        None => {}
        Some(Cut::Refused) => return Err(refused()),
        Some(Cut::BlackHole) => {
            let _ = cuts.wait_for(|cuts| !cuts.contains_key(&(from, to))).await;
        }
    }
    let stream = TcpStream::connect(at).await?;
    stream.set_nodelay(true)?;
    let (near, far) = tokio::io::duplex(64 << 10);
    tokio::spawn(pump(far, stream, from, to, cuts));
    if !net.throttled.lock().unwrap().contains(&to) {
        return Ok(TokioIo::new(near));
    }
    // A ping waits behind the data in this buffer, as in the send buffer of a socket.
    let (buffered, far) = tokio::io::duplex(1 << 20);
    tokio::spawn(pump_slowly(far, near));
    Ok(TokioIo::new(buffered))
}

async fn pump_slowly(sender: DuplexStream, receiver: DuplexStream) -> io::Result<u64> {
    let (mut requests, mut to_sender) = tokio::io::split(sender);
    let (mut answers, mut to_receiver) = tokio::io::split(receiver);
    let send = async {
        let mut buffer = vec![0; 16 << 10];
        while let bytes @ 1.. = requests.read(&mut buffer).await? {
            tokio::time::sleep(Duration::from_micros(4 * bytes as u64)).await;
            to_receiver.write_all(&buffer[..bytes]).await?;
        }
        Ok(0)
    };
    tokio::select! {
        ended = send => ended,
        ended = tokio::io::copy(&mut answers, &mut to_sender) => ended,
    }
}

async fn pump(
    mut near: DuplexStream,
    mut stream: TcpStream,
    from: u64,
    to: u64,
    mut cuts: watch::Receiver<Cuts>,
) {
    let cut = async {
        let is_cut = |cuts: &Cuts| cuts.contains_key(&(from, to));
        // The channel closes when the test ends.
        let cuts = cuts.wait_for(is_cut).await.ok()?;
        cuts.get(&(from, to)).copied()
    };
    let cut = tokio::select! {
        _done = tokio::io::copy_bidirectional(&mut near, &mut stream) => return,
        cut = cut => cut,
    };
    if cut == Some(Cut::BlackHole) {
        // The connection stays open without data until the link is back. Then it is reset.
        let _ = cuts.wait_for(|cuts| !cuts.contains_key(&(from, to))).await;
    }
}
