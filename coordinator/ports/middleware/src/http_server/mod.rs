//! An HTTP server on the connections of a port. REST and Livy's API use it.

mod timeouts;

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::GracefulShutdown;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::transport::server::Connected as _;
use tower::ServiceExt as _;

use super::tls::{Connections, Peer};
use timeouts::{Exchange, Exchanges, TimedStream};

// Beyond this limit, hyper closes the connection without an explanation. The ports have a lower limit (`header_bytes`),
// and return an error message when a request exceeds that lower limit.
const HYPER_MAX_HEADER_BYTES: usize = 256 << 10;
const MAX_HEADERS: usize = 256;

/// Limits of an HTTP server.
#[derive(Debug, Clone, Copy)]
pub struct HttpServerOptions {
    /// Maximum size of all headers of a request together, in bytes. The port itself must refuse longer ones.
    pub header_bytes: usize,
    /// A connection is closed when its client has read nothing for this long.
    pub stalled_reader: Duration,
    /// Time for open requests to finish when the server shuts down.
    pub shutdown_grace: Duration,
}

/// Serves until `closing` is cancelled, then waits at most `shutdown_grace` for open requests. Each request gets the
/// [`Peer`] of its connection as an extension.
///
/// # Cancel safety
/// Dropping the future closes all connections at once.
pub fn serve_http(
    connections: Connections,
    router: Router,
    options: HttpServerOptions,
    closing: CancellationToken,
) -> BoxFuture<'static, ()> {
    serve(connections, router, options, closing).boxed()
}

async fn serve(
    mut connections: Connections,
    router: Router,
    options: HttpServerOptions,
    closing: CancellationToken,
) {
    let builder = builder(options.header_bytes);
    let graceful = GracefulShutdown::new();
    let mut tasks = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            () = closing.cancelled() => break,
            Some(_) = tasks.join_next() => {}
            Some(Ok(connection)) = connections.next() => {
                let exchanges = Exchanges::default();
                let (router, peer) = (router.clone(), connection.connect_info());
                let stream = TimedStream::new(connection, exchanges.clone(), options.stalled_reader);
                let service = service_fn(move |request| respond(router.clone(), peer.clone(), exchanges.begin(), request));
                let connection = builder.serve_connection(TokioIo::new(stream), service).into_owned();
                let connection = graceful.watch(connection);
                tasks.spawn(async move {
                    if let Err(error) = connection.await {
                        tracing::debug!(%error, "a connection ended early");
                    }
                });
            }
        }
    }
    drop(connections);
    if timeout(options.shutdown_grace, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("aborted the requests that did not finish within the shutdown grace period");
    }
    tasks.shutdown().await;
}

/// Answers a request of `peer`. The exchange ends when the response has been sent.
async fn respond(
    router: Router,
    peer: Peer,
    exchange: Exchange,
    mut request: Request<Incoming>,
) -> Result<Response<Body>, Infallible> {
    peer.record_request();
    request.extensions_mut().insert(peer);
    let response = router.oneshot(request).await?;
    // The body owns the exchange through this closure. `map_frame` would hide the body's length.
    let keep_open = move |error: axum::Error| {
        let _open = &exchange;
        error
    };
    Ok(response.map(|body| Body::new(body.map_err(keep_open))))
}

fn builder(header_bytes: usize) -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        // hyper's timeout also runs between requests. `TimedStream` replaces it.
        .header_read_timeout(None)
        .max_headers(MAX_HEADERS)
        .max_buf_size(HYPER_MAX_HEADER_BYTES.max(header_bytes * 2));
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_header_list_size(u32::try_from(HYPER_MAX_HEADER_BYTES).unwrap_or(u32::MAX))
        .keep_alive_interval(Some(Duration::from_secs(20)));
    builder
}

#[cfg(test)]
mod tests {
    use axum::routing::post;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::{Instant, sleep};

    use super::*;

    const OPTIONS: HttpServerOptions = HttpServerOptions {
        header_bytes: 32 << 10,
        stalled_reader: Duration::from_secs(300),
        shutdown_grace: Duration::from_secs(10),
    };

    async fn served() -> TcpStream {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let router = Router::new().route("/", post(|body: String| async move { body }));
        let connections = Connections::from(listener);
        tokio::spawn(serve_http(
            connections,
            router,
            OPTIONS,
            CancellationToken::new(),
        ));
        TcpStream::connect(address).await.unwrap()
    }

    async fn echo(stream: &mut TcpStream, body: &str) {
        let length = body.len();
        let request = format!("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n");
        // The head and the body in two parts.
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.write_all(body.as_bytes()).await.unwrap();
        let mut answer = String::new();
        while !answer.ends_with(&format!("\r\n\r\n{body}")) {
            let mut bytes = [0; 1024];
            let read = stream.read(&mut bytes).await.unwrap();
            assert_ne!(read, 0, "closed after {answer:?}");
            answer.push_str(std::str::from_utf8(&bytes[..read]).unwrap());
        }
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    #[tokio::test(start_paused = true)]
    async fn the_header_timeout_does_not_apply_between_requests() {
        let mut stream = served().await;
        for body in ["first", "", "third"] {
            echo(&mut stream, body).await;
            sleep(Duration::from_secs(600)).await;
        }
        echo(&mut stream, "last").await;

        let begin = Instant::now();
        stream.write_all(b"POST / HTTP/1.1\r\n").await.unwrap();
        let mut rest = Vec::new();
        // A connection reset is also fine.
        let _ = stream.read_to_end(&mut rest).await;
        assert!(begin.elapsed() < Duration::from_secs(12));
    }
}
