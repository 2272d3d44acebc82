//! The REST API, the actuator, the web console and MCP. Converts HTTP requests to calls of the [`Services`].
//!
//! [`router()`] creates the routes, [`start()`] runs the server.
//!
//! **Invariant:** no decisions about sessions or statements here. Errors are sent as `application/problem+json`, except
//! those that MCP defines.

mod actuator;
pub mod browser;
mod console;
mod drivers;
pub mod extract;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
mod issuer;
pub(crate) mod layers;
mod mcp;
pub mod metrics;
mod openapi;
mod options;
pub mod problem;
mod router;
pub(crate) mod routes;

use std::sync::Arc;
use std::time::Duration;

use tokio_util::sync::CancellationToken;

pub use metrics::Metrics;
pub use options::HttpOptions;
pub use router::router;
use router::router_with;

use libra_middleware::Middleware;
use libra_middleware::PortServer;
use libra_middleware::serve_http;
use libra_middleware::tls::Connections;
use libra_service::{
    AuthService, BatchService, Caller, ClusterService, Core, Held, Limit, PoolService,
    PrivilegeService, ResultService, ServerService, ServiceError, SessionService, StatementService,
    UserService,
};

/// Extra time for the server to stop, after the grace period of its requests.
const END_MARGIN: Duration = Duration::from_secs(5);

/// The services that this port uses.
#[derive(Clone)]
pub struct Services {
    pub core: Arc<Core>,
    pub auth: Arc<AuthService>,
    pub servers: Arc<ServerService>,
    pub privileges: Arc<PrivilegeService>,
    pub pools: Arc<PoolService>,
    pub users: Arc<UserService>,
    pub sessions: Arc<SessionService>,
    pub statements: Arc<StatementService>,
    pub results: Arc<ResultService>,
    pub batches: Arc<BatchService>,
    pub cluster: Arc<ClusterService>,
}

/// Starts the REST server.
pub fn start(
    connections: Connections,
    middleware: Middleware,
    services: Services,
    options: HttpOptions,
    metrics: Metrics,
) -> PortServer {
    let router = router_with(Api::new(middleware, services, options.clone(), metrics));
    let closing = CancellationToken::new();
    let served = serve_http(connections, router, options.server(), closing.clone());
    PortServer::start(closing, options.shutdown_grace + END_MARGIN, served)
}

/// The state that all handlers share. A handle, cheap to clone.
#[derive(Clone)]
pub struct Api {
    inner: Arc<Inner>,
}

struct Inner {
    middleware: Middleware,
    services: Services,
    options: HttpOptions,
    metrics: Metrics,
}

impl Api {
    fn new(
        middleware: Middleware,
        services: Services,
        options: HttpOptions,
        metrics: Metrics,
    ) -> Self {
        let inner = Inner {
            middleware,
            services,
            options,
            metrics,
        };
        Self {
            inner: Arc::new(inner),
        }
    }

    pub(crate) fn middleware(&self) -> &Middleware {
        &self.inner.middleware
    }

    pub fn services(&self) -> &Services {
        &self.inner.services
    }

    pub fn options(&self) -> &HttpOptions {
        &self.inner.options
    }

    pub fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    /// Counts an event stream or a download, until the returned value is dropped.
    ///
    /// # Errors
    /// When too many event streams and downloads are open, or too many of them belong to the caller.
    pub(crate) fn open_stream(&self, caller: &Caller) -> Result<OpenStream, ServiceError> {
        let holder = self.services().core.holder(caller.identity());
        Ok(OpenStream {
            _held: holder.hold(Limit::Streams, 1)?,
            _counted: self.metrics().count_open_stream(),
        })
    }
}

/// An open event stream or download.
pub(crate) struct OpenStream {
    _held: Held,
    _counted: metrics::GaugeGuard,
}
