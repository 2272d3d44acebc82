//! The gRPC server, for other nodes and for operators. Operators may have a port of their own.
//!
//! **Invariant:** the server runs before this node is a member of a Raft group, because nodes need the server to form
//! the group.

use std::time::Duration;

use libra_admin::{AdminService, HOPS, report_not_ready, serve_health};
use libra_front::tls::Peer;
use libra_front::{Incoming, PortServer, with_header_checks};
use libra_raft::{RaftService, Sender};
use libra_results::PeerService;
use libra_results::peer::configure_server;
use libra_service::Service;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;
use tonic::transport::server::Router;
use tonic::{Request, Status};
use tonic_reflection::server::{v1, v1alpha};

use crate::leases::LeaseService;
use crate::telemetry::traces::TracedCalls;

/// When the node stops, open calls have this much time to end.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);

/// The services of the gRPC ports.
pub(crate) struct Services {
    pub(crate) raft: RaftService,
    pub(crate) peer: PeerService,
    pub(crate) leases: LeaseService,
    pub(crate) admin: AdminService,
    /// The service whose readiness the gRPC health check reports.
    pub(crate) service: Service,
    /// Whether other nodes must show a client certificate.
    pub(crate) requires_node_certificates: bool,
}

/// Serves the gRPC ports until `closing` is cancelled. `admin` has the connections to the separate port for operators,
/// if there is one.
pub(crate) fn start<I: Incoming>(
    grpc: I,
    admin: Option<I>,
    services: Services,
    closing: CancellationToken,
) -> PortServer {
    let (health, health_server) = tonic_health::server::health_reporter();
    let certified = services.requires_node_certificates;
    let nodes_only = move |request| nodes_only(certified, request);
    let operators = services.admin.into_server();
    let header_bytes = services.service.options().config.limits.header_bytes;
    let router =
        || with_header_checks(configure_server(Server::builder()), header_bytes).layer(TracedCalls);
    let internal = router()
        .add_service(InterceptedService::new(services.raft, nodes_only))
        .add_service(InterceptedService::new(
            services.peer.into_server(),
            nodes_only,
        ))
        .add_service(InterceptedService::new(
            services.leases.into_server(),
            nodes_only,
        ))
        .add_service(health_server.clone());
    let (internal, admin) = match admin {
        None => (with_reflection(internal.add_service(operators)), None),
        Some(incoming) => {
            let forwarded_only = move |request| forwarded_only(certified, request);
            let forwarded = InterceptedService::new(operators.clone(), forwarded_only);
            let admin = router().add_service(operators).add_service(health_server);
            (
                internal.add_service(forwarded),
                Some((with_reflection(admin), incoming)),
            )
        }
    };
    let closed = closing.clone();
    PortServer::start(closing, SHUTDOWN_GRACE, async move {
        report_not_ready(&health).await;
        let health_updates = serve_health(health, services.service);
        let served = async {
            let grpc = internal.serve_with_incoming_shutdown(grpc, closed.cancelled());
            match admin {
                None => grpc.await,
                Some((router, incoming)) => {
                    let admin = router.serve_with_incoming_shutdown(incoming, closed.cancelled());
                    tokio::try_join!(grpc, admin).map(|_| ())
                }
            }
        };
        tokio::select! {
            served = served => {
                if let Err(error) = served {
                    tracing::error!(%error, "the gRPC port is no longer served");
                }
            }
            () = health_updates => {}
        }
    })
}

/// Records the sending node in the request. If `certified` is true, refuses callers without a node certificate.
fn nodes_only(certified: bool, mut request: Request<()>) -> Result<Request<()>, Status> {
    let peer = request.extensions().get::<Peer>();
    let node = peer.and_then(Peer::node);
    if certified && node.is_none() {
        return Err(Status::unauthenticated(
            "only nodes of this cluster can call this service, with a certificate of libra.tls.node-ca",
        ));
    }
    if let Some(peer) = peer {
        peer.note_node();
    }
    request.extensions_mut().insert(Sender(node));
    Ok(request)
}

/// Accepts only operators' calls that another node has forwarded.
fn forwarded_only(certified: bool, request: Request<()>) -> Result<Request<()>, Status> {
    if request.metadata().get(HOPS).is_none() {
        return Err(Status::unauthenticated(
            "this port is for other nodes: use the address in libra.node.admin",
        ));
    }
    nodes_only(certified, request)
}

/// Adds server reflection, so that tools such as grpcurl can list the services of the port.
fn with_reflection<L>(router: Router<L>) -> Router<L> {
    match reflection() {
        Ok((v1, v1alpha)) => router.add_service(v1).add_service(v1alpha),
        Err(error) => {
            tracing::error!(%error, "no server reflection");
            router
        }
    }
}

/// Server reflection for the admin and health services, in both versions of the protocol.
fn reflection() -> Result<
    (
        v1::ServerReflectionServer<impl v1::ServerReflection>,
        v1alpha::ServerReflectionServer<impl v1alpha::ServerReflection>,
    ),
    tonic_reflection::server::Error,
> {
    let builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(libra_proto::admin::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    Ok((builder().build_v1()?, builder().build_v1alpha()?))
}
