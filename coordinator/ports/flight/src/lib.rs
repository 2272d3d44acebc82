//! The Arrow Flight SQL port for ADBC, JDBC and other drivers.
//!
//! A query becomes a normal statement, with a pool and an entry in the history. Its result is stored on several nodes.
//! The response names all these nodes, and the client can read from any of them.
//!
//! - `call`: the caller and the session of a call. `service`: Flight's methods. `status`: errors.
//! - `statements`, `messages`: run queries and send their results. `updates`: statements that change data.
//! - `prepared`, `parameters`: prepared statements. `read_once`: results that are too large to be stored.
//! - `metadata`, `table_schema`: lists of catalogs, schemas and tables. `capabilities`: what Spark supports.
//! - `options`: the settings of a session. `months`: converts intervals of years and months, which PyArrow cannot
//!   read.
//!
//! **Invariant:** nothing is kept between two calls. Tickets and handles contain all that is needed, so any node can
//! answer the next call.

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
mod updates;

use std::convert::Infallible;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use arrow_flight::flight_service_server::FlightServiceServer;
use http::header;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::transport::Server;
use tower::Service as HttpService;

use call::Flight;
use libra_config::Port;
use libra_front::tls::Connections;
use libra_front::{Access, Front, PortServer, counted, serve_grpc, until_sent};
use libra_service::{
    AuthService, Core, Held, Limit, PoolService, ResultService, ServiceError, SessionService,
    StatementService,
};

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
    front: Front,
    services: Services,
    closing: CancellationToken,
) -> PortServer {
    let header_bytes = services.core.options().config.limits.header_bytes;
    let flight = Flight { services, front };
    let server =
        FlightServiceServer::new(flight.clone()).max_decoding_message_size(MAX_REQUEST_BYTES);
    let routes = Routes::new(AuthenticatedService { flight, server });
    let served = serve_grpc(
        Port::Flight,
        connections,
        Server::builder(),
        routes,
        header_bytes,
        closing.clone(),
    );
    PortServer::start(closing, SHUTDOWN_GRACE, served)
}

/// Counts a call against the node's limits. Returns its place among the requests or streams, and its request memory.
fn hold(access: &Access, path: &str) -> Result<(Held, Held), ServiceError> {
    let limit = if path.ends_with("/DoGet") {
        Limit::Streams
    } else {
        Limit::Requests
    };
    let holder = access.holder();
    Ok((holder.hold(limit, 1)?, holder.hold(Limit::RequestBytes, 0)?))
}

/// Authenticates each call, and passes it to the Flight service.
#[derive(Clone)]
struct AuthenticatedService {
    flight: Flight,
    server: FlightServiceServer<Flight>,
}

impl NamedService for AuthenticatedService {
    const NAME: &'static str = <FlightServiceServer<Flight> as NamedService>::NAME;
}

impl HttpService<http::Request<Body>> for AuthenticatedService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<http::Response<Body>, Infallible>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let Self { flight, mut server } = self.clone();
        Box::pin(async move {
            let (mut parts, body) = request.into_parts();
            let call = match flight.identify(&parts).await {
                Ok(call) => call,
                Err(status) => return Ok(status.into_http()),
            };
            let (access, cookie) = (call.access.clone(), call.new_cookie());
            let (held, memory) = match hold(&access, parts.uri.path()) {
                Ok((held, memory)) => (held, Arc::new(memory)),
                Err(error) => return Ok(access.driver_status(error.into()).into_http()),
            };
            parts.extensions.insert(call);
            let body = counted(body, Arc::clone(&memory), access.clone());
            let response = server.call(http::Request::from_parts(parts, body));
            let mut response = match access.run_while_valid(true, response).await {
                Ok(response) => until_sent(response?, held),
                Err(error) => return Ok(access.driver_status(error.into()).into_http()),
            };
            drop(memory);
            if let Some(cookie) = cookie {
                response.headers_mut().insert(header::SET_COOKIE, cookie);
            }
            Ok(response)
        })
    }
}
