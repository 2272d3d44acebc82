//! A listener that can refuse, reset or silence connections.
//!
//! **Invariant:** this module transports bytes without parsing them.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, StreamExt};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::transport::server::Connected;

/// Maximum number of accepted connections that the server has not taken.
const BACKLOG: usize = 64;
/// Pause before the next attempt to bind the port.
const REBIND: Duration = Duration::from_millis(5);

/// A listener of the stub: a TCP port, or one of a simulation.
pub trait Listener: Sized + Send + Sync + 'static {
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    fn bind(address: SocketAddr) -> impl Future<Output = io::Result<Self>> + Send;

    fn accept(&self) -> impl Future<Output = io::Result<Self::Stream>> + Send;

    /// The client sees a reset, and not an end, when this connection is dropped.
    fn will_reset(_connection: &Self::Stream) {}
}

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn bind(address: SocketAddr) -> io::Result<Self> {
        Self::bind(address).await
    }

    async fn accept(&self) -> io::Result<TcpStream> {
        let (stream, _) = self.accept().await?;
        // Otherwise each small response would wait for the acknowledgement of the previous one.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }

    fn will_reset(connection: &TcpStream) {
        let _ = connection.set_zero_linger();
    }
}

/// State of the network.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// No fault.
    Open,
    /// New connections are refused. Existing ones continue.
    Refuse,
    /// No bytes go in or out, on existing and new connections. They arrive once the network is open
    /// again. Looks like a stopped process.
    BlackHole,
}

#[derive(Debug, Clone, Copy)]
struct State {
    mode: Mode,
    /// Connections older than this are reset.
    generation: u64,
}

/// Controls the network of a stub.
#[derive(Debug, Clone)]
pub struct Net {
    state: watch::Sender<State>,
}

impl Net {
    /// Sets the state of the network.
    pub fn set_mode(&self, mode: Mode) {
        self.state.send_modify(|state| state.mode = mode);
    }

    /// Resets every connection.
    pub fn reset_connections(&self) {
        self.state.send_modify(|state| state.generation += 1);
    }
}

/// Puts the control in front of a listener.
pub(super) fn with_control<L: Listener>(
    listener: L,
    address: SocketAddr,
) -> (Net, impl Stream<Item = io::Result<Connection<L>>>) {
    let (state, changes) = watch::channel(State {
        mode: Mode::Open,
        generation: 0,
    });
    let (accepted, incoming) = mpsc::channel(BACKLOG);
    tokio::spawn(accept(listener, address, changes, accepted));
    (Net { state }, ReceiverStream::new(incoming))
}

async fn accept<L: Listener>(
    listener: L,
    address: SocketAddr,
    mut state: watch::Receiver<State>,
    accepted: mpsc::Sender<io::Result<Connection<L>>>,
) {
    let mut listener = Some(listener);
    loop {
        let refused = state.borrow_and_update().mode == Mode::Refuse;
        if refused {
            listener = None;
        } else if listener.is_none() {
            listener = L::bind(address).await.ok();
        }
        tokio::select! {
            changed = state.changed() => if changed.is_err() { return },
            () = accepted.closed() => return,
            next = next(listener.as_ref(), refused) => if let Some(Ok(stream)) = next {
                // The mode may have changed while this connection was being accepted.
                if state.borrow().mode == Mode::Refuse {
                    L::will_reset(&stream);
                    continue;
                }
                let connection = Connection::new(stream, state.clone());
                if accepted.send(Ok(connection)).await.is_err() {
                    return;
                }
            },
        }
    }
}

/// The next connection. `None` = try to bind the port again.
async fn next<L: Listener>(listener: Option<&L>, refused: bool) -> Option<io::Result<L::Stream>> {
    match listener {
        Some(listener) => Some(listener.accept().await),
        None if refused => std::future::pending().await,
        None => {
            tokio::time::sleep(REBIND).await;
            None
        }
    }
}

/// A connection under control of [`Net`].
pub(super) struct Connection<L: Listener> {
    stream: L::Stream,
    changes: WatchStream<State>,
    state: State,
    born: u64,
}

impl<L: Listener> Connection<L> {
    fn new(stream: L::Stream, state: watch::Receiver<State>) -> Self {
        let now = *state.borrow();
        Self {
            stream,
            changes: WatchStream::new(state),
            state: now,
            born: now.generation,
        }
    }

    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Poll::Ready(Some(state)) = self.changes.poll_next_unpin(context) {
            self.state = state;
        }
        if self.state.generation > self.born {
            L::will_reset(&self.stream);
            return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
        }
        match self.state.mode {
            Mode::Open | Mode::Refuse => Poll::Ready(Ok(())),
            Mode::BlackHole => Poll::Pending,
        }
    }
}

impl<L: Listener> AsyncRead for Connection<L> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        std::task::ready!(self.poll_open(context))?;
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<L: Listener> AsyncWrite for Connection<L> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        std::task::ready!(self.poll_open(context))?;
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        std::task::ready!(self.poll_open(context))?;
        Pin::new(&mut self.stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        std::task::ready!(self.poll_open(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl<L: Listener> Connected for Connection<L> {
    type ConnectInfo = ();

    fn connect_info(&self) -> Self::ConnectInfo {}
}
