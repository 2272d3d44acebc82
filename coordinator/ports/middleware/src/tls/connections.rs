//! Incoming connections of this node's ports.

use std::future::{pending, ready};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use libra_config::{Port, PortRow};
use libra_service::ErrorCode;
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use tokio_util::either::Either;
use tokio_util::sync::DropGuard;
use tonic::transport::server::Connected;

use super::unauthenticated::{ConnectionPermit, UnauthenticatedConnections};
use super::{Peer, Tls};

/// Delay after an error of `accept`, for example because of too many open files.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// The first byte of every TLS connection: RFC 8446, 5.1.
const HANDSHAKE_RECORD: u8 = 22;

/// A connection uses plain TCP or a boxed socket. TLS and simulations use the boxed one.
pub(super) type Stream = Either<TcpStream, Box<dyn Socket>>;

/// A stream of bytes in both directions.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Socket for S {}

/// The incoming connections of one port, after their TLS handshake.
pub struct Connections(BoxStream<'static, Connection>);

/// A connection to one of the node's ports.
pub struct Connection {
    stream: Stream,
    peer: Peer,
    /// Completes when this node must close the connection.
    until_closed: BoxFuture<'static, ()>,
    is_closed: bool,
    /// Cancels `peer.closed` when the connection is dropped.
    _closed: DropGuard,
}

impl Connection {
    fn new(stream: Stream, peer: Peer, until_closed: BoxFuture<'static, ()>) -> Self {
        Self {
            stream,
            until_closed,
            is_closed: false,
            _closed: peer.closed.clone().drop_guard(),
            peer,
        }
    }

    /// Returns the client's first `N` bytes without consuming them.
    ///
    /// # Errors
    /// When the connection ends before they arrive.
    pub async fn peek<const N: usize>(mut self) -> io::Result<(Self, [u8; N])> {
        let mut first = [0; N];
        self.read_exact(&mut first).await?;
        let (reader, writer) = tokio::io::split(self.stream);
        let stream = tokio::io::join(io::Cursor::new(first).chain(reader), writer);
        Ok((
            Self {
                stream: Either::Right(Box::new(stream)),
                ..self
            },
            first,
        ))
    }
}

impl From<BoxStream<'static, Connection>> for Connections {
    fn from(connections: BoxStream<'static, Connection>) -> Self {
        Self(connections)
    }
}

impl From<TcpListener> for Connections {
    /// Accepts connections without TLS.
    fn from(listener: TcpListener) -> Self {
        Self::without_tls(listener, UnauthenticatedConnections::default())
    }
}

impl Connections {
    /// Accepts connections with TLS, if the node has certificates. `port` determines which certificate the
    /// node shows, and which client certificates it accepts.
    pub fn new(
        listener: TcpListener,
        tls: Option<Tls>,
        port: &'static PortRow,
        unauthenticated: UnauthenticatedConnections,
    ) -> Self {
        let Some(tls) = tls else {
            return Self::without_tls(listener, unauthenticated);
        };
        let handshakes = accepted(listener).map(move |(stream, address)| {
            let permit = unauthenticated.add();
            let secured = handshake(tls.clone(), port, stream, address, Arc::clone(&permit));
            // Each handshake is a task of its own, because signatures need much CPU time.
            tokio::spawn(async move {
                let mut until_closed = permit.until_closed();
                let secured = tokio::select! {
                    secured = secured => secured,
                    () = &mut until_closed => return None,
                };
                let secured = secured
                    .inspect_err(|error| tracing::debug!(%error, "a client did not agree on TLS"));
                let (stream, peer) = secured.ok()??;
                Some(Connection::new(stream, peer, until_closed))
            })
        });
        let ended = handshakes.buffer_unordered(usize::MAX);
        Self(ended.filter_map(|it| ready(it.ok().flatten())).boxed())
    }

    /// Accepts connections from a simulated network, without TLS and without limits.
    pub fn simulated<S>(sockets: impl futures::Stream<Item = S> + Send + 'static) -> Self
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let connection = |socket: S| {
            let stream: Stream = Either::Right(Box::new(socket));
            Connection::new(stream, Peer::default(), pending().boxed())
        };
        Self(sockets.map(connection).boxed())
    }

    fn without_tls(listener: TcpListener, unauthenticated: UnauthenticatedConnections) -> Self {
        let plain = move |(stream, address)| {
            let permit = unauthenticated.add();
            let peer = Peer::new(address, None, None, &permit);
            Connection::new(Either::Left(stream), peer, permit.until_closed())
        };
        Self(accepted(listener).map(plain).boxed())
    }
}

fn accepted(listener: TcpListener) -> impl futures::Stream<Item = (TcpStream, SocketAddr)> + Send {
    stream::unfold(listener, |listener| async move {
        loop {
            match listener.accept().await {
                Ok((stream, address)) => {
                    // Send small responses without delay.
                    let _ = stream.set_nodelay(true);
                    return Some(((stream, address), listener));
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection was not accepted");
                    sleep(ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    })
}

/// Performs the TLS handshake. Returns `None` if the client does not use TLS and the port needs it.
async fn handshake(
    tls: Tls,
    port: &PortRow,
    mut stream: TcpStream,
    address: SocketAddr,
    permit: Arc<ConnectionPermit>,
) -> io::Result<Option<(Stream, Peer)>> {
    let mut first = [0];
    stream.peek(&mut first).await?;
    if first != [HANDSHAKE_RECORD] {
        if tls.is_optional {
            let peer = Peer::new(address, None, None, &permit);
            return Ok(Some((Either::Left(stream), peer)));
        }
        stream.write_all(tls_needed_response().as_bytes()).await?;
        stream.shutdown().await?;
        // Reads the rest of the request: the operating system would discard the response if unread bytes were left.
        tokio::io::copy(&mut (&mut stream).take(64 << 10), &mut tokio::io::sink()).await?;
        return Ok(None);
    }
    let certificates = tls.current();
    let config = if port.is_for_nodes {
        &certificates.internal
    } else {
        &certificates.public
    };
    let mut config = Arc::clone(config);
    if port.port == Port::Thrift {
        // The Thrift port must not offer HTTP/2.
        Arc::make_mut(&mut config).alpn_protocols.clear();
    }
    let stream = TlsAcceptor::from(config).accept(stream).await?;
    let chain = stream.get_ref().1.peer_certificates();
    let peer = Peer::new(address, Some(&tls), chain, &permit);
    Ok(Some((Either::Right(Box::new(stream)), peer)))
}

/// The response to a client that sends plain HTTP to a port with TLS.
fn tls_needed_response() -> String {
    let kind = ErrorCode::InvalidRequest.kind();
    let problem = json!({
        "type": format!("urn:libra:problem:{}", kind.name),
        "code": kind.name,
        "title": kind.title,
        "status": kind.status,
        "detail": "this port needs TLS: use https://",
        "instance": "/",
    });
    format!(
        "HTTP/1.1 400 Bad Request\r\nContent-Type: application/problem+json\r\nConnection: close\r\n\r\n{problem}"
    )
}

impl futures::Stream for Connections {
    type Item = io::Result<Connection>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(context).map(|next| next.map(Ok))
    }
}

impl Connected for Connection {
    type ConnectInfo = Peer;

    fn connect_info(&self) -> Peer {
        self.peer.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.stream).poll_read(context, buffer);
        if polled.is_ready() {
            return polled;
        }
        self.is_closed = self.is_closed || self.until_closed.poll_unpin(context).is_ready();
        if self.is_closed {
            // Reports the end of the input, as if the client had closed the connection.
            return Poll::Ready(Ok(()));
        }
        Poll::Pending
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
