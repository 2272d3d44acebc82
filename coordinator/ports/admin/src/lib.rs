//! The operators' gRPC service, `libra.admin.v1.Admin`, on every node. It only converts requests and responses.
//!
//! - `calls`: the gRPC service, with a table of its calls. `call`: caller and deadline of a call. `forward`: calls that
//!   another node must answer.
//! - `requests`, `users`: the calls that need more than one expression. `responses`: converts the results of the
//!   [`Services`] to messages.
//! - `health`: the standard gRPC health service.
//!
//! **Invariant:** no decisions here, and no access to the registry. No wait lasts longer than the call's deadline.

mod call;
mod calls;
mod forward;
mod health;
mod requests;
mod responses;
mod users;

pub use call::HOPS;
pub use health::{report_not_ready, serve_health};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll};

use libra_middleware::Middleware;
use libra_proto::admin::admin_server::{AdminServer, SERVICE_NAME};
use libra_service::{
    AuthService, BatchService, ClusterService, Core, PoolService, PrivilegeService, ResultService,
    ServerService, SessionService, StatementService, UserService,
};
use libra_storage::peer::Peers;
use tonic::body::Body;
use tonic::codegen::{BoxFuture, Service, http};
use tonic::server::NamedService;

/// Maximum size of a request. An `apply_setup` request contains all grants and policies.
const MAX_REQUEST_BYTES: usize = 8 << 20;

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

/// The operators' service of this node. Cheap to clone.
#[derive(Clone)]
pub struct AdminService {
    middleware: Middleware,
    services: Services,
    peers: Peers,
}

impl AdminService {
    pub fn new(middleware: Middleware, services: Services, peers: Peers) -> Self {
        Self {
            services,
            middleware,
            peers,
        }
    }

    /// The service in the form that tonic's server needs.
    pub fn into_server(self) -> GrpcService {
        GrpcService(AdminServer::new(self).max_decoding_message_size(MAX_REQUEST_BYTES))
    }
}

/// Wraps the generated server in a type without parameters. So its calls are compiled in this crate, in parallel with
/// the other ports, and not in the coordinator.
#[derive(Clone)]
pub struct GrpcService(AdminServer<AdminService>);

impl NamedService for GrpcService {
    const NAME: &'static str = SERVICE_NAME;
}

impl Service<http::Request<Body>> for GrpcService {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.0, context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.0.call(request)
    }
}
