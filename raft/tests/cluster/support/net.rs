//! The network between the nodes of a test. Every connection can be cut.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use hyper_util::rt::TokioIo;
use libra_raft::Dial;
use tokio::io::DuplexStream;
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
}

impl Net {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            places: Mutex::default(),
            cuts: watch::Sender::new(Cuts::new()),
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
    Ok(TokioIo::new(near))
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
