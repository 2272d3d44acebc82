//! Authentication, audit, limits, errors and TLS for all ports: REST with the console, the operators' API, Spark
//! Connect and Flight SQL.
//!
//! For each request, a port passes the operation's name and the credentials to [`Middleware::access_for`]. This function
//! returns an [`Access`], from which the port gets the [`Caller`] for the service, or an error.
//! The port passes every error to this [`Access`], which counts how often limits were reached, and writes refusals to
//! the audit log.
//!
//! - `access`: one request: its sender, how long the credential stays valid, and error responses.
//! - `status`: errors as gRPC statuses. The HTTP statuses are in the table of [`ErrorCode`].
//! - `kerberos`: tickets, and the cookie that follows them.
//! - `pages`: protection against pages of other web sites. `proxies`: against reverse proxies before a node without logins.
//! - `http_server`, `grpc_server`: the servers of the ports. They are not generic, so the compiler builds each of them
//!   only once, here. `port_server`: starts and stops a server.
//! - `headers`: Libra's request headers and user names. `bodies`: limits for bodies.
//! - `gateway_keys`: what Libra does with the settings of Kyuubi, HiveServer2, Spark's Thrift Server and Livy.
//!
//! **Invariant:** this crate depends on no port.

mod access;
mod bodies;
pub mod gateway_keys;
mod grpc_server;
mod headers;
mod http_server;
pub mod kerberos;
mod pages;
mod port_server;
mod proxies;
mod status;
pub mod tls;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use libra_identity::kerberos::Acceptor;
use libra_proto::types::UserName;
use prometheus::{IntCounterVec, Opts, Registry};
use tokio::time::{Instant, sleep};

pub use access::Access;
pub use bodies::{CountedResponse, counted, counted_until_sent, read_body, until_sent};
pub use grpc_server::{grpc_routes, serve_grpc};
pub use headers::{
    DO_AS, ForeignUsers, POOL, SESSION, USER, authorization, boolean_header, check_header_size,
    check_query, claimed_user, login_name, named_pool, named_user, parse_header, parse_user,
    proxied_user, statement_tags, wants_cache,
};
pub use http_server::{HttpServerOptions, serve_http};
pub use port_server::PortServer;
pub use status::{Failure, status_code};

use libra_service::{
    AuthService, Caller, Core, Credentials, ErrorCode, Limit, Purpose, ServiceError,
};
use tls::Peer;

/// How long a request waits for a leader if its client does not repeat it after an error, like those of Livy and Thrift.
pub const LEADER_WAIT: Duration = Duration::from_secs(30);
/// Pause between two attempts during that time.
pub const RETRY_EVERY: Duration = Duration::from_millis(50);

/// The same caller, who waits for a leader for [`LEADER_WAIT`] from now on.
pub fn with_leader_wait(caller: Caller) -> Caller {
    caller.with_leader_deadline(Instant::now() + LEADER_WAIT)
}

/// Authenticates the requests to all ports of this node. A handle, cheap to clone.
#[derive(Clone)]
pub struct Middleware {
    core: Arc<Core>,
    auth: Arc<AuthService>,
    /// `None` if Kerberos is off.
    kerberos: Option<Arc<Acceptor>>,
    // Counts how often each limit was reached. `None` if this metric could not be registered.
    limit_rejections: Option<IntCounterVec>,
}

impl Middleware {
    /// Also registers the metric `libra_limit_rejections_total`.
    pub fn new(core: Arc<Core>, auth: Arc<AuthService>, metrics: &Registry) -> Self {
        let limit_rejections = limit_rejections(metrics).inspect_err(|error| {
            tracing::error!(%error, "cannot register the metric libra_limit_rejections_total");
        });
        Self {
            core,
            auth,
            kerberos: None,
            limit_rejections: limit_rejections.ok(),
        }
    }

    /// Authenticates a request, and counts its connection for the sender. The audit log shows `operation`, for example
    /// `GET /api/v1/statements`.
    pub async fn access_for(
        &self,
        purpose: Purpose,
        operation: impl Into<String>,
        peer: &Peer,
        credentials: Credentials<'_>,
    ) -> Access {
        let ticket = match peer.kerberos.as_deref().cloned().transpose() {
            Ok(ticket) => ticket,
            Err(error) => return self.no_access(operation, peer.address, error),
        };
        let sender = self
            .auth
            .identify(credentials, ticket, peer.address, purpose)
            .await;
        let sender = sender.and_then(|identity| {
            let holder = || self.core.holder(identity.as_ref());
            peer.count_connection(|| holder().hold(Limit::Connections, 1).map(Some))?;
            Ok(identity)
        });
        Access::new(self.clone(), operation.into(), peer.address, sender)
    }

    /// Authenticates the gRPC call of a database driver, for the user whom it names.
    pub async fn driver_access(&self, request: &http::request::Parts) -> Access {
        let (peer, headers, uri) = (Peer::of(request), &request.headers, &request.uri);
        let credentials = Credentials {
            authorization: authorization(headers),
            certificate: peer.user(),
            resource: None,
        };
        let access = self
            .access_for(Purpose::Work, uri.path(), &peer, credentials)
            .await;
        let access = access.acting_for(named_user(headers, uri)).await;
        access.refusing(&ForeignUsers::of(headers, uri))
    }

    /// Authenticates a request for the user `named`, and waits up to [`LEADER_WAIT`] for a leader. With
    /// `waits_for_provider`, also waits for the identity provider, because a client takes a failed poll for a failed
    /// statement.
    pub async fn access_with_retries(
        &self,
        operation: &str,
        peer: &Peer,
        credentials: Credentials<'_>,
        named: Result<Option<UserName>, ServiceError>,
        waits_for_provider: bool,
    ) -> Access {
        let until = Instant::now() + LEADER_WAIT;
        loop {
            let access = self
                .access_for(Purpose::Work, operation, peer, credentials.clone())
                .await;
            let access = access.acting_for(named.clone()).await;
            let is_outage = access.caller_for_statement().is_err_and(|it| {
                it.code == ErrorCode::NoLeader
                    || it.code == ErrorCode::NoIdentityProvider && waits_for_provider
            });
            // A failed Kerberos login is not retried, because its check has already waited for a leader.
            let is_final = peer.kerberos.as_deref().is_some_and(Result::is_err);
            if !is_outage || is_final || Instant::now() >= until {
                return access;
            }
            sleep(RETRY_EVERY).await;
        }
    }

    /// Returns the [`Access`] of a request whose credentials the port itself has rejected with `error`.
    pub fn no_access(
        &self,
        operation: impl Into<String>,
        address: Option<SocketAddr>,
        error: ServiceError,
    ) -> Access {
        Access::new(self.clone(), operation.into(), address, Err(error))
    }

    /// Refuses requests that the page of another web site may have sent through the user's browser. Not needed with
    /// authentication, because such a page does not have the credential. Includes [`Self::check_proxy`].
    ///
    /// # Errors
    /// 403 with the header, its value, and the allowed values.
    pub fn check_page<B>(&self, request: &http::Request<B>) -> Result<(), ServiceError> {
        if self.auth.requires_authentication() {
            return Ok(());
        }
        self.check_proxy(request)?;
        pages::check(request, &self.core.options().config)
    }

    /// Refuses the HTTP requests of a reverse proxy if authentication is off only by default. This includes health checks,
    /// so that a load balancer also stops sending connections whose bytes it passes on unchanged.
    ///
    /// # Errors
    /// 403 with the trace of the proxy, and the remedy.
    pub fn check_proxy<B>(&self, request: &http::Request<B>) -> Result<(), ServiceError> {
        if !proxies::are_refused(&self.core.options().config) {
            return Ok(());
        }
        proxies::check(request.headers(), request.version())
    }

    fn count_limit_rejection(&self, limit: Limit) {
        if let Some(limit_rejections) = &self.limit_rejections {
            limit_rejections.with_label_values(&[limit.setting()]).inc();
        }
    }
}

fn limit_rejections(metrics: &Registry) -> Result<IntCounterVec, prometheus::Error> {
    let options = Opts::new(
        "libra_limit_rejections_total",
        "Requests refused by a limit",
    );
    let limit_rejections = IntCounterVec::new(options, &["limit"])?;
    for limit in Limit::ALL {
        let _ = limit_rejections.with_label_values(&[limit.setting()]);
    }
    metrics.register(Box::new(limit_rejections.clone()))?;
    Ok(limit_rejections)
}
