//! The Spark Connect port for PySpark, JDBC, ADBC, dbt and other clients of Spark's own protocol.
//!
//! Calls are forwarded as bytes to the Spark server of their session. Libra decodes only the fields that it needs: the
//! session, the user, and the statement of an ExecutePlan. Any node can forward any call, because sessions and
//! operations are stored in the registry before Spark gets them.
//!
//! - `frames`, `wire`, `request`, `plan`, `reads`: decode requests. `status`: errors in Spark's format.
//! - `upstreams`: connections to the Spark servers. `operations`: the operations whose clients are connected here.
//! - `execute`: operations. `recorded`: other calls that may write. `call`: all remaining calls.
//! - `watched`: reads events of an operation from its response stream. `suspended`: calls that need no Spark server.
//!
//! **Invariant:** Spark gets each request in the name of the verified user. A request that may write is sent only
//! while the registry lists its statement as running.

mod call;
mod error_details;
mod execute;
mod frames;
mod lost_writes;
mod moved;
mod operations;
mod plan;
mod plan_names;
mod probes;
mod queries;
mod reads;
mod recorded;
mod request;
mod status;
mod suspended;
mod upstreams;
mod watched;
mod wire;

use std::sync::Arc;
use std::time::Duration;

use call::Connect;
use libra_actors::Dial;
use libra_actors::spark::ClientOptions;
use libra_config::Port;
use libra_middleware::tls::Connections;
use libra_middleware::{Middleware, PortServer, grpc_routes, serve_grpc};
use libra_service::{
    AuthService, Core, OperationService, PoolService, PrivilegeService, ServerService,
    SessionService,
};
use libra_storage::live::LiveStatuses;
use operations::Operations;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use upstreams::Upstreams;

/// Time for open calls to finish when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// Flow control window: the maximum number of bytes in transit to a client that does not read. Larger windows make
/// downloads faster.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// Maximum number of concurrent calls on one connection. High, because clients send an extra call for each response
/// that they have read.
const MAX_CONCURRENT_STREAMS: u32 = 10_000;

/// The services that this port uses.
#[derive(Clone)]
pub struct Services {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub servers: Arc<ServerService>,
    pub privileges: Arc<PrivilegeService>,
    pub pools: Arc<PoolService>,
    pub sessions: Arc<SessionService>,
    pub operations: Arc<OperationService>,
}

/// Serves clients until `closing` is cancelled.
pub fn start(
    connections: Connections,
    middleware: Middleware,
    services: Services,
    live: LiveStatuses,
    dial: Dial,
    closing: CancellationToken,
) -> PortServer {
    let options = ClientOptions {
        dial,
        ..ClientOptions::default()
    };
    let config = services.core.options().config.clone();
    let connect = Connect {
        upstreams: Upstreams::new(services.clone(), options),
        operations: Arc::new(Operations::new(services.clone(), live)),
        services,
        middleware,
    };
    let close_idle = connect.upstreams.clone().close_idle();
    let sync = connect.operations.clone().sync_with_registry();
    let server = Server::builder()
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(STREAM_WINDOW_BYTES * 4)
        .max_concurrent_streams(MAX_CONCURRENT_STREAMS);
    let routes = grpc_routes("spark.connect.SparkConnectService", move |request| {
        connect.clone().handle(request)
    });
    let served = serve_grpc(
        Port::Connect,
        connections,
        server,
        routes,
        &config,
        closing.clone(),
    );
    PortServer::start(closing, SHUTDOWN_GRACE, async move {
        tokio::select! {
            () = served => {}
            () = close_idle => {}
            () = sync => {}
        }
    })
}
