//! gRPC client. Sends a request to one coordinator after the other until one responds.
//!
//! **Invariant:** a call ends within its timeout, even if nodes are dead. A change goes to the next node only if it
//! certainly had no effect: it was not sent, or the node has refused it as unavailable. A second attempt after a lost
//! answer could report "nothing to change" after a change, or create a second token.

use std::error::Error;
use std::iter;
use std::time::{Duration, Instant};

use libra_proto::admin::admin_client::AdminClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Request, Response, Status, Streaming, TimeoutExpired};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::error::{AdminError, UnreachableNode};
use crate::credential::{Certificates, Credential};
use crate::report::innermost;
use libra_proto::types::Address;

/// Timeout for connecting to one node. Short, so that there is time left for the next node.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Extra time after the deadline, in which the node can report the timeout itself.
const DEADLINE_GRACE: Duration = Duration::from_millis(500);
/// Timeout of the check whether a server speaks HTTP/1.1.
const HTTP1_PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a response. Lists can be long, because they contain the text of statements.
const MAX_RESPONSE_BYTES: usize = 64 << 20;

/// Short form of [`Client::call`]: `call!(client, effect, "apply the file", apply_setup(request))`.
macro_rules! call {
    ($client:expr, $effect:expr, $action:expr, $method:ident($request:expr)) => {
        $client
            .call($effect, $action, $request, async |admin, request| {
                admin.$method(request).await
            })
            .await
    };
}

/// A [`call`] that only reads: `read!(client, "list pools", list_pools(request))`.
macro_rules! read {
    ($client:expr, $($call:tt)+) => {
        $crate::admin::client::call!($client, $crate::admin::client::Effect::Reads, $($call)+)
    };
}

/// A [`call`] that can change the cluster.
macro_rules! change {
    ($client:expr, $($call:tt)+) => {
        $crate::admin::client::call!($client, $crate::admin::client::Effect::Changes, $($call)+)
    };
}
pub(super) use {call, change, read};

/// What a call can do to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Reads,
    Changes,
}

impl Effect {
    /// The effect of a change that has the option `--dry-run`.
    pub(super) fn unless_dry_run(dry_run: bool) -> Self {
        if dry_run { Self::Reads } else { Self::Changes }
    }
}

pub(super) type Stub = AdminClient<InterceptedService<Channel, Bearer>>;

/// Adds the user's token to every call.
#[derive(Debug, Clone, Default)]
pub(super) struct Bearer(Option<AsciiMetadataValue>);

/// Token and TLS settings of all calls.
#[derive(Debug, Clone, Default)]
pub(super) struct Security {
    bearer: Bearer,
    /// `None` = without TLS.
    tls: Option<ClientTlsConfig>,
}

impl Security {
    /// Uses TLS if a CA or a certificate is configured.
    pub(super) fn new(credential: &Credential) -> Self {
        let token = credential.token.as_ref();
        let bearer = token.and_then(|token| format!("Bearer {token}").parse().ok());
        let Certificates { ca, own } = &credential.certificates;
        let tls = (ca.is_some() || own.is_some()).then(|| {
            let tls = match ca {
                Some(ca) => ClientTlsConfig::new().ca_certificate(Certificate::from_pem(ca)),
                None => ClientTlsConfig::new().with_native_roots(),
            };
            match own {
                Some((certificate, key)) => tls.identity(Identity::from_pem(certificate, key)),
                None => tls,
            }
        });
        Self {
            bearer: Bearer(bearer.map(|mut bearer: AsciiMetadataValue| {
                bearer.set_sensitive(true);
                bearer
            })),
            tls,
        }
    }
}

impl Interceptor for Bearer {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(bearer) = &self.0 {
            let metadata = request.metadata_mut();
            metadata.insert("authorization", bearer.clone());
        }
        Ok(request)
    }
}

/// A gRPC client for the admin service of a cluster.
#[derive(Debug)]
pub(super) struct Client {
    /// Addresses of the nodes. The node that responded to the latest call comes first.
    endpoints: Vec<Address>,
    timeout: Duration,
    security: Security,
    connected: Option<(Address, Channel)>,
}

/// Which part of a call the timeout applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TimeoutScope {
    WholeCall,
    /// Only the start of a stream, which may then run without a limit.
    StreamStart,
}

/// Why a call to one node failed.
enum NodeError {
    /// The connection failed or was lost. Contains the reason.
    Connection(String),
    /// The node returned an error, or did not respond in time.
    Call(AdminError),
}

impl Client {
    pub(super) fn new(endpoints: Vec<Address>, timeout: Duration, security: Security) -> Self {
        Self {
            endpoints,
            timeout,
            security,
            connected: None,
        }
    }

    /// The addresses of the nodes.
    pub(super) fn endpoints(&self) -> &[Address] {
        &self.endpoints
    }

    pub(super) fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Gives the following calls at least this much time.
    pub(super) fn extend_timeout(&mut self, least: Duration) {
        self.timeout = self.timeout.max(least);
    }

    /// Calls `rpc` on the first node that responds. `action` is a verb phrase for errors: "cannot {action}".
    pub(super) async fn call<Q: Clone, A>(
        &mut self,
        effect: Effect,
        action: &str,
        request: Q,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, AdminError> {
        self.try_each_node(effect, action, request, TimeoutScope::WholeCall, rpc)
            .await
    }

    /// Opens a stream on the first node that responds. The timeout only limits the start of the stream.
    pub(super) async fn open<Q: Clone, A>(
        &mut self,
        action: &str,
        request: Q,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<Streaming<A>>, Status>,
    ) -> Result<Streaming<A>, AdminError> {
        self.try_each_node(
            Effect::Reads,
            action,
            request,
            TimeoutScope::StreamStart,
            rpc,
        )
        .await
    }

    async fn try_each_node<Q: Clone, A>(
        &mut self,
        effect: Effect,
        action: &str,
        request: Q,
        scope: TimeoutScope,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, AdminError> {
        let mut attempts = Attempts::new(self, effect, action);
        loop {
            let (endpoint, channel) = attempts.connect_next().await?;
            let mut stub = self.stub_on(channel.clone());
            let (mut request, left) = (Request::new(request.clone()), attempts.time_left());
            if scope == TimeoutScope::WholeCall {
                request.set_timeout(left);
            }
            let result = timeout(left + DEADLINE_GRACE, rpc(&mut stub, request)).await;
            match result {
                Ok(Ok(response)) => {
                    self.prefer(endpoint, channel);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => attempts.record_failure(effect, endpoint, status).await?,
                Err(_) => return Err(self.timed_out(action, &endpoint)),
            }
        }
    }

    /// Connects to the first node that accepts a connection, and returns its address and a stub. For calls that cannot
    /// be retried on another node.
    pub(super) async fn connected(
        &self,
        effect: Effect,
        action: &str,
    ) -> Result<(Address, Stub), AdminError> {
        let (endpoint, channel) = Attempts::new(self, effect, action).connect_next().await?;
        Ok((endpoint, self.stub_on(channel)))
    }

    /// Converts the status of a failed call to `endpoint` to an error message for the user.
    pub(super) async fn error_of(
        &self,
        effect: Effect,
        action: &str,
        endpoint: &Address,
        status: Status,
    ) -> AdminError {
        match self.node_error(effect, action, endpoint, status).await {
            NodeError::Call(error) => error,
            NodeError::Connection(reason) => AdminError::Unreachable {
                action: action.to_owned(),
                failed_nodes: vec![UnreachableNode {
                    endpoint: endpoint.clone(),
                    reason,
                }],
            },
        }
    }

    pub(super) async fn stub(&self, endpoint: &Address, left: Duration) -> Result<Stub, String> {
        Ok(self.stub_on(self.channel(endpoint, left).await?))
    }

    async fn channel(&self, endpoint: &Address, left: Duration) -> Result<Channel, String> {
        match &self.connected {
            Some((connected, channel)) if connected == endpoint => Ok(channel.clone()),
            Some(_) | None => connect(endpoint, left, &self.security).await,
        }
    }

    fn stub_on(&self, channel: Channel) -> Stub {
        AdminClient::with_interceptor(channel, self.security.bearer.clone())
            .max_decoding_message_size(MAX_RESPONSE_BYTES)
    }

    async fn node_error(
        &self,
        effect: Effect,
        action: &str,
        endpoint: &Address,
        status: Status,
    ) -> NodeError {
        if effect == Effect::Changes && is_lost_answer(&status) {
            return NodeError::Call(AdminError::AnswerLost {
                action: action.to_owned(),
                endpoint: endpoint.clone(),
                reason: innermost(&status),
            });
        }
        let is_from_server = status.source().is_none();
        if !is_from_libra(&status)
            && self.security.tls.is_none()
            && let Some(response) = http1_response(endpoint).await
        {
            let (action, endpoint) = (action.to_owned(), endpoint.clone());
            return NodeError::Call(if response.contains("needs TLS") {
                AdminError::NeedsTls { action, endpoint }
            } else {
                AdminError::RestPort { action, endpoint }
            });
        }
        match status.code() {
            _ if is_timeout(&status) => NodeError::Call(self.timed_out(action, endpoint)),
            Code::Unavailable | Code::Unknown | Code::Internal | Code::Cancelled
                if !is_from_server =>
            {
                NodeError::Connection(innermost(&status))
            }
            _ => NodeError::Call(AdminError::refused(action, status)),
        }
    }

    fn timed_out(&self, action: &str, endpoint: &Address) -> AdminError {
        AdminError::TimedOut {
            action: action.to_owned(),
            endpoint: endpoint.clone(),
            timeout: self.timeout,
        }
    }

    /// Lets the next call begin with this node, on the same connection.
    fn prefer(&mut self, endpoint: Address, channel: Channel) {
        if let Some(at) = self.endpoints.iter().position(|known| *known == endpoint) {
            self.endpoints[..=at].rotate_right(1);
        }
        self.connected = Some((endpoint, channel));
    }
}

/// The attempts of one call, one for each node. It has no type parameters, so it is not compiled for each call.
struct Attempts<'a> {
    client: &'a Client,
    effect: Effect,
    action: &'a str,
    deadline: Instant,
    untried: std::slice::Iter<'a, Address>,
    failed_nodes: Vec<UnreachableNode>,
    /// The last answer of a node that is unavailable.
    last_error: Option<AdminError>,
}

impl<'a> Attempts<'a> {
    fn new(client: &'a Client, effect: Effect, action: &'a str) -> Self {
        Self {
            client,
            effect,
            action,
            deadline: Instant::now() + client.timeout,
            untried: client.endpoints.iter(),
            failed_nodes: Vec::new(),
            last_error: None,
        }
    }

    fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Connects to the next node that accepts a connection. Fails if no node is left.
    async fn connect_next(&mut self) -> Result<(Address, Channel), AdminError> {
        while let Some(endpoint) = self.untried.next().cloned() {
            match self.client.channel(&endpoint, self.time_left()).await {
                Ok(channel) => {
                    if self.effect == Effect::Reads || self.answers(&endpoint, &channel).await? {
                        return Ok((endpoint, channel));
                    }
                }
                Err(reason) => self.failed_nodes.push(UnreachableNode { endpoint, reason }),
            }
        }
        Err(self.last_error.take().unwrap_or(AdminError::Unreachable {
            action: self.action.to_owned(),
            failed_nodes: std::mem::take(&mut self.failed_nodes),
        }))
    }

    /// Whether a gRPC server answers on this connection. A proxy accepts connections even if its node is down. Without
    /// this check, each change through such a proxy would have an unknown outcome, and never reach the next node.
    async fn answers(&mut self, endpoint: &Address, channel: &Channel) -> Result<bool, AdminError> {
        let mut health = HealthClient::new(channel.clone());
        match timeout(
            self.time_left(),
            health.check(HealthCheckRequest::default()),
        )
        .await
        {
            Ok(Err(status)) if is_lost_answer(&status) => {
                self.record_failure(Effect::Reads, endpoint.clone(), status)
                    .await?;
                Ok(false)
            }
            Ok(_) => Ok(true),
            Err(_) => Err(self.client.timed_out(self.action, endpoint)),
        }
    }

    /// Records an error that allows a retry on the next node. Returns any other error.
    async fn record_failure(
        &mut self,
        effect: Effect,
        endpoint: Address,
        status: Status,
    ) -> Result<(), AdminError> {
        match self
            .client
            .node_error(effect, self.action, &endpoint, status)
            .await
        {
            NodeError::Connection(reason) => {
                self.failed_nodes.push(UnreachableNode { endpoint, reason })
            }
            NodeError::Call(error) if is_unavailable(&error) => self.last_error = Some(error),
            NodeError::Call(error) => return Err(error),
        }
        Ok(())
    }
}

/// Connects to one node. The error is the message of the operating system.
async fn connect(
    endpoint: &Address,
    left: Duration,
    security: &Security,
) -> Result<Channel, String> {
    let scheme = if security.tls.is_some() {
        "https"
    } else {
        "http"
    };
    let to = Endpoint::from_shared(format!("{scheme}://{endpoint}"));
    let to = to.and_then(|to| match &security.tls {
        Some(tls) => to.tls_config(tls.clone()),
        None => Ok(to),
    });
    let to = to.map_err(|error| innermost(&error))?;
    let to = to.connect_timeout(left.min(CONNECT_TIMEOUT));
    to.connect().await.map_err(|error| innermost(&error))
}

/// Whether a status stands for an answer that has not arrived, because a connection has broken. The client or a proxy
/// creates such a status. The errors of Libra itself have details.
fn is_lost_answer(status: &Status) -> bool {
    let is_transport_error = matches!(
        status.code(),
        Code::Unavailable | Code::Unknown | Code::Internal
    );
    (is_transport_error && status.details().is_empty())
        || (!is_timeout(status) && !is_from_libra(status))
}

/// Whether the client has created this status after its timeout. A closed connection gives the same code.
fn is_timeout(status: &Status) -> bool {
    let mut causes = iter::successors(status.source(), |error| (*error).source());
    causes.any(|error| error.is::<TimeoutExpired>())
}

fn is_unavailable(error: &AdminError) -> bool {
    matches!(error, AdminError::Refused { status, .. } if status.code() == Code::Unavailable)
}

/// Whether the server has sent this status. Otherwise the client created it, after a lost connection or an invalid
/// response.
fn is_from_libra(status: &Status) -> bool {
    let message = status.message();
    let is_invalid_response =
        message.contains("grpc-status header missing") || message.starts_with("protocol error");
    status.source().is_none() && !is_invalid_response
}

/// Sends an HTTP/1.1 request, and returns the response. `None` if the server does not speak HTTP/1.1, such as a gRPC
/// port without TLS.
async fn http1_response(endpoint: &Address) -> Option<String> {
    let exchange = async {
        let mut stream = TcpStream::connect((endpoint.host(), endpoint.port())).await?;
        stream
            .write_all(b"OPTIONS / HTTP/1.1\r\nHost: libra\r\nConnection: close\r\n\r\n")
            .await?;
        let mut response = Vec::new();
        stream.take(1 << 10).read_to_end(&mut response).await?;
        Ok::<_, std::io::Error>(String::from_utf8_lossy(&response).into_owned())
    };
    let response = timeout(HTTP1_PROBE_TIMEOUT, exchange).await.ok()?.ok()?;
    response.starts_with("HTTP/1.").then_some(response)
}

/// Maximum number of list entries that the server returns per request.
const MAX_PAGE_SIZE: usize = 1_000;

/// Number of list entries to ask for in the next request; `None` if no further request is needed. `limit` is the total
/// that the user wants (0 = all). `have` is the number of entries received so far.
pub(super) fn page_size(limit: usize, have: usize) -> Option<u32> {
    let left = match limit {
        0 => MAX_PAGE_SIZE,
        limit => limit.saturating_sub(have).min(MAX_PAGE_SIZE),
    };
    u32::try_from(left).ok().filter(|left| *left > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_size_is_the_remaining_limit_capped_at_1000() {
        for (limit, have, expected) in [
            (100, 0, Some(100)),
            (100, 100, None),
            (2_500, 0, Some(1_000)),
            (2_500, 2_000, Some(500)),
            (0, 0, Some(1_000)),
            (0, 1_000_000, Some(1_000)),
        ] {
            assert_eq!(page_size(limit, have), expected, "{limit} {have}");
        }
    }
}
