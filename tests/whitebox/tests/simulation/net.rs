//! Adapts the simulated network to tonic and Libra.

use std::io;
use std::net::SocketAddr;

use futures::future::{BoxFuture, FutureExt};
use futures::stream;
use hyper_util::rt::TokioIo;
use libra_middleware::tls::Connections;
use libra_service::PortState;
use libra_tests::stub::net::Listener;
use tonic::transport::{Channel, Endpoint, Uri};
use turmoil::net::{TcpListener, TcpStream};

/// A channel over the simulated network, from the host that uses it.
pub(crate) fn channel(endpoint: &Endpoint) -> Channel {
    endpoint.connect_with_connector_lazy(tower::service_fn(connect))
}

async fn connect(uri: Uri) -> io::Result<TokioIo<TcpStream>> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidInput);
    let host = uri.host().ok_or_else(invalid)?.to_owned();
    let port = uri.port_u16().ok_or_else(invalid)?;
    Ok(TokioIo::new(TcpStream::connect((host, port)).await?))
}

/// Tries to connect to a port.
pub(crate) fn probe_port(host: String, port: u16) -> BoxFuture<'static, PortState> {
    async move { PortState::of(&TcpStream::connect((host, port)).await) }.boxed()
}

/// Listens on every address of this host.
pub(crate) async fn listen(port: u16) -> io::Result<Connections> {
    let listener = TcpListener::bind(("0.0.0.0", port)).await?;
    let sockets = stream::unfold(listener, |listener| async {
        let (socket, _) = listener.accept().await.ok()?;
        Some((socket, listener))
    });
    Ok(Connections::simulated(sockets))
}

/// The port of a Spark server.
pub(crate) struct SparkPort(TcpListener);

impl Listener for SparkPort {
    type Stream = TcpStream;

    async fn bind(address: SocketAddr) -> io::Result<Self> {
        TcpListener::bind(address).await.map(Self)
    }

    async fn accept(&self) -> io::Result<TcpStream> {
        Ok(self.0.accept().await?.0)
    }
}
