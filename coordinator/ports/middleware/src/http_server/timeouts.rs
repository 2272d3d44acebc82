//! The timeouts of a connection: for the head of a request, for idle time, and for a client that does not read its response.
//!
//! Load balancers and connection pools keep idle connections for a minute or more, and expect the server to keep them
//! longer. But the head of a request must arrive soon, so that slow clients cannot use up all connections. hyper has
//! only one timeout for both cases.
//!
//! **Invariant:** no read timeout runs while a request is handled. Its body is covered by the request's deadline. Each write
//! that waits has a timeout. It ends the connection, which frees all that the response holds, such as its permit and open file.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Timeout for the head of a request, from its first byte to its last.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for connections without a request. Longer than the idle timeout of load balancers (Google: 600 s), so that
/// the load balancer closes the connection first. Otherwise it could send a request while the server closes the
/// connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(650);
/// The first bytes of an HTTP/2 connection. HTTP/2 has pings instead of these timeouts.
const HTTP2_PREFACE: &[u8] = b"PRI ";

/// Counts the requests of one connection. The counter grows at the start and at the end of each request, so it is odd
/// while a request is handled.
#[derive(Debug, Clone, Default)]
pub(super) struct Exchanges(Arc<AtomicU64>);

/// A request that is being handled. Dropped at its end.
#[derive(Debug)]
pub(super) struct Exchange(Arc<AtomicU64>);

impl Exchanges {
    /// Called when the head of a request is complete.
    pub(super) fn begin(&self) -> Exchange {
        self.0.fetch_add(1, Ordering::AcqRel);
        Exchange(Arc::clone(&self.0))
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::AcqRel);
    }
}

/// What the server waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Awaited {
    Request,
    RestOfHead,
}

#[derive(Debug)]
struct Clock {
    awaited: Awaited,
    /// The counter of [`Exchanges`] when the clock started.
    exchange: u64,
    sleep: Pin<Box<Sleep>>,
}

/// A connection with these timeouts.
#[derive(Debug)]
pub(super) struct TimedStream<S> {
    inner: S,
    exchanges: Exchanges,
    is_new: bool,
    is_http2: bool,
    clock: Option<Clock>,
    write_timeout: Duration,
    waiting_write: Option<Pin<Box<Sleep>>>,
}

impl<S> TimedStream<S> {
    pub(super) fn new(inner: S, exchanges: Exchanges, write_timeout: Duration) -> Self {
        Self {
            inner,
            exchanges,
            is_new: true,
            is_http2: false,
            clock: None,
            write_timeout,
            waiting_write: None,
        }
    }

    /// Returns the timer that limits the wait for `awaited`. If the running timer belongs to the same wait, it
    /// continues. Otherwise a new timer starts.
    fn start_clock(&mut self, awaited: Awaited, exchange: u64) -> &mut Clock {
        let runs = |clock: &Clock| {
            clock.exchange == exchange
                && (clock.awaited == awaited || clock.awaited == Awaited::RestOfHead)
        };
        let limit = match awaited {
            Awaited::Request => IDLE_TIMEOUT,
            Awaited::RestOfHead => HEAD_TIMEOUT,
        };
        let new = || Clock {
            awaited,
            exchange,
            sleep: Box::pin(sleep(limit)),
        };
        let running = self.clock.take().filter(runs);
        self.clock.insert(running.unwrap_or_else(new))
    }

    fn with_write_timeout<T>(
        &mut self,
        context: &mut Context<'_>,
        polled: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if polled.is_ready() {
            self.waiting_write = None;
            return polled;
        }
        let limit = self.write_timeout;
        let waiting = self
            .waiting_write
            .get_or_insert_with(|| Box::pin(sleep(limit)));
        waiting.as_mut().poll(context).map(|()| {
            let what = format!("the client read nothing for {limit:?}");
            Err(io::Error::new(io::ErrorKind::TimedOut, what))
        })
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for TimedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        let received = buffer.filled().get(before..).unwrap_or_default();
        if self.is_new && !received.is_empty() {
            self.is_new = false;
            self.is_http2 = received.starts_with(HTTP2_PREFACE);
        }
        let exchange = self.exchanges.0.load(Ordering::Acquire);
        if self.is_http2 || !exchange.is_multiple_of(2) {
            self.clock = None;
            return polled;
        }
        if polled.is_ready() {
            if !received.is_empty() {
                self.start_clock(Awaited::RestOfHead, exchange);
            }
            return polled;
        }
        let clock = self.start_clock(Awaited::Request, exchange);
        let awaited = clock.awaited;
        match (clock.sleep.as_mut().poll(context), awaited) {
            (Poll::Pending, _) => Poll::Pending,
            // No request has arrived in time. Reports the end of the input, as if the client had closed the
            // connection.
            (Poll::Ready(()), Awaited::Request) => Poll::Ready(Ok(())),
            (Poll::Ready(()), Awaited::RestOfHead) => {
                let reason =
                    format!("the headers of a request were not complete after {HEAD_TIMEOUT:?}");
                Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, reason)))
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TimedStream<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write(context, bytes);
        self.with_write_timeout(context, polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.inner).poll_write_vectored(context, slices);
        self.with_write_timeout(context, polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let polled = Pin::new(&mut self.inner).poll_flush(context);
        self.with_write_timeout(context, polled)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
    use tokio::time::{Instant, timeout};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(10);
    const SOON: Duration = Duration::from_millis(1);

    fn connection() -> (DuplexStream, TimedStream<DuplexStream>, Exchanges) {
        let (client, server) = duplex(64);
        let exchanges = Exchanges::default();
        (
            client,
            TimedStream::new(server, exchanges.clone(), LIMIT),
            exchanges,
        )
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_closes_only_at_the_idle_timeout() {
        let (mut client, mut server, exchanges) = connection();
        let mut bytes = [0; 64];
        for _ in 0..3 {
            let idle = timeout(Duration::from_secs(600), server.read(&mut bytes)).await;
            assert!(idle.is_err(), "closed after {:?}", idle);
            client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
            assert_ne!(server.read(&mut bytes).await.unwrap(), 0);
            drop(exchanges.begin());
        }
        let begin = Instant::now();
        assert_eq!(server.read(&mut bytes).await.unwrap(), 0);
        assert_eq!(begin.elapsed().as_secs(), IDLE_TIMEOUT.as_secs());
    }

    #[tokio::test(start_paused = true)]
    async fn headers_sent_byte_by_byte_time_out() {
        let (mut client, mut server, exchanges) = connection();
        drop(exchanges.begin());
        let slow = tokio::spawn(async move {
            for byte in b"GET / HTTP/1.1".iter().cycle() {
                if client.write_all(&[*byte]).await.is_err() {
                    return;
                }
                sleep(Duration::from_secs(1)).await;
            }
        });
        let begin = Instant::now();
        let error = loop {
            if let Err(error) = server.read(&mut [0]).await {
                break error;
            }
        };
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(begin.elapsed() < HEAD_TIMEOUT + Duration::from_secs(1));
        drop(server);
        slow.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn reads_do_not_time_out_while_a_response_is_in_progress() {
        let (mut client, mut server, exchanges) = connection();
        client.write_all(b"POST").await.unwrap();
        let mut bytes = [0; 64];
        assert_ne!(server.read(&mut bytes).await.unwrap(), 0);
        let exchange = exchanges.begin();
        let long = Duration::from_secs(3600);
        assert!(timeout(long, server.read(&mut bytes)).await.is_err());
        drop(exchange);
        assert!(timeout(SOON, server.read(&mut bytes)).await.is_err());

        let (mut client, mut server, _) = connection();
        client.write_all(b"PRI * HTTP/2.0\r\n").await.unwrap();
        assert_ne!(server.read(&mut bytes).await.unwrap(), 0);
        assert!(timeout(long, server.read(&mut bytes)).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_reader_times_out_but_a_slow_reader_does_not() {
        let (client, server) = duplex(8);
        let mut server = TimedStream::new(server, Exchanges::default(), LIMIT);
        let slow = tokio::spawn(async move {
            let (mut client, mut byte) = (client, [0]);
            for _ in 0..20 {
                sleep(LIMIT * 9 / 10).await;
                client.read_exact(&mut byte).await.unwrap();
            }
            client
        });
        server.write_all(&[7; 28]).await.unwrap();
        let _stalled = slow.await.unwrap();
        let error = server.write_all(&[7; 28]).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut, "{error}");
    }
}
