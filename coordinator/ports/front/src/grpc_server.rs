//! Serves gRPC calls on the connections of a port.

use futures::FutureExt as _;
use futures::future::BoxFuture;
use libra_config::Port;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;

use super::header_checks::HeaderChecks;
use super::tls::Connections;

/// Maximum size of a call's headers in the HTTP/2 layer, which refuses larger ones without an error message. REST has
/// the same limit.
const HTTP2_MAX_HEADER_BYTES: u32 = 256 << 10;

/// Serves `routes` until `closing` is cancelled, then waits for the open calls. `server` has the port's settings for
/// HTTP/2. Each call gets the [`Peer`](super::tls::Peer) of its connection as an extension.
///
/// The server refuses a call if its headers have more than `header_bytes` bytes.
pub fn serve_grpc(
    port: Port,
    connections: Connections,
    server: Server,
    routes: Routes,
    header_bytes: usize,
    closing: CancellationToken,
) -> BoxFuture<'static, ()> {
    let router = server
        .http2_max_header_list_size(HTTP2_MAX_HEADER_BYTES)
        .layer(HeaderChecks::new(header_bytes))
        .add_routes(routes);
    async move {
        let served = router.serve_with_incoming_shutdown(connections, closing.cancelled());
        if let Err(error) = served.await {
            tracing::error!(%error, ?port, "a port is no longer served");
        }
    }
    .boxed()
}
