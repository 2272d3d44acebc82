//! The Arrow Flight SQL port for ADBC, JDBC and other drivers.
//!
//! A query becomes a normal statement, with a pool and an entry in the history. Its result is stored on several nodes.
//! The response names all these nodes, and the client can read from any of them.
//!
//! - `call`: the caller and the session of a call. `service`: Flight's methods. `status`: errors.
//! - `statements`, `messages`: run queries and send their results. `updates`: statements that change data.
//! - `prepared`, `parameters`: prepared statements. `read_once`: results that are too large to be stored.
//! - `metadata`, `table_schema`: lists of catalogs, schemas and tables.
//! - `capabilities`, `vocabulary`: what Spark supports. `types`: Spark's types, and the metadata of columns.
//! - `options`: the settings of a session. `months`: converts intervals of years and months, which PyArrow cannot
//!   read.
//!
//! **Invariant:** nothing about a client is kept between two calls. Tickets and handles contain all that is needed, so
//! any node can answer the next call.

mod call;
mod capabilities;
mod messages;
mod metadata;
mod months;
mod options;
mod parameters;
mod prepared;
mod read_once;
mod service;
mod statements;
mod status;
mod table_schema;
mod types;
mod updates;
mod vocabulary;

use std::sync::Arc;
use std::time::Duration;

use arrow_flight::flight_service_server::FlightServiceServer;
use http::request::Parts;
use http::{Request, Response, header};
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::server::NamedService as _;
use tonic::transport::Server;
use tower::Service as _;

use call::Call;
use libra_config::Port;
use libra_middleware::tls::Connections;
use libra_middleware::{
    Access, CountedResponse, Middleware, PortServer, counted, grpc_routes, serve_grpc, until_sent,
};
use libra_service::{
    AuthService, Core, Limit, PoolService, ResultService, ServiceError, SessionService,
    StatementService,
};
use vocabulary::Vocabulary;

/// Time for open calls to finish when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// Maximum size of a request: the text of a statement with its parameters.
const MAX_REQUEST_BYTES: usize = 32 << 20;

/// The services that this port uses.
#[derive(Clone)]
pub struct Services {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub pools: Arc<PoolService>,
    pub sessions: Arc<SessionService>,
    pub statements: Arc<StatementService>,
    pub results: Arc<ResultService>,
}

/// Starts the Flight SQL server, and returns at once. The server runs until `closing` is cancelled.
pub fn start(
    connections: Connections,
    middleware: Middleware,
    services: Services,
    closing: CancellationToken,
) -> PortServer {
    let config = services.core.options().config.clone();
    let vocabulary = Vocabulary::default();
    let routes = grpc_routes(FlightServiceServer::<Call>::NAME, move |request| {
        handle(
            middleware.clone(),
            services.clone(),
            vocabulary.clone(),
            request,
        )
    });
    let served = serve_grpc(
        Port::Flight,
        connections,
        Server::builder(),
        routes,
        &config,
        closing.clone(),
    );
    PortServer::start(closing, SHUTDOWN_GRACE, served)
}

/// Authenticates a call, and answers it.
async fn handle(
    middleware: Middleware,
    services: Services,
    vocabulary: Vocabulary,
    request: Request<Body>,
) -> Response<Body> {
    let (parts, body) = request.into_parts();
    let access = middleware.driver_access(&parts).await;
    let response = try_handle(services, vocabulary, &access, parts, body).await;
    response.unwrap_or_else(|error| access.driver_status(error.into()).into_http())
}

/// Counts a call against the node's limits, and passes it to the Flight service.
async fn try_handle(
    services: Services,
    vocabulary: Vocabulary,
    access: &Access,
    parts: Parts,
    body: Body,
) -> Result<Response<Body>, ServiceError> {
    let call = Call::new(services, vocabulary, access, &parts)?;
    let limit = if parts.uri.path().ends_with("/DoGet") {
        Limit::Streams
    } else {
        Limit::Requests
    };
    let held = access.holder().hold(limit, 1)?;
    let memory = Arc::new(access.holder().hold(Limit::RequestBytes, 0)?);
    let body = counted(body, Arc::clone(&memory), access.clone());
    let cookie = call.new_cookie();
    let mut server = FlightServiceServer::new(call).max_decoding_message_size(MAX_REQUEST_BYTES);
    let response = server.call(Request::from_parts(parts, body));
    let Ok(mut response) = access.run_while_valid(true, response).await?;
    if let Some(cookie) = cookie {
        response.headers_mut().insert(header::SET_COOKIE, cookie);
    }
    let holder = access.holder();
    let response = response.map(|body| Body::new(CountedResponse { body, holder }));
    Ok(until_sent(response, held))
}
