//! gRPC client. Sends a request to one coordinator after the other until one responds.
//!
//! **Invariant:** a call ends within its timeout, even if nodes are dead. The client tries the next node only if the
//! connection failed or the node reported that it is unavailable. This is safe, because every call may be repeated.

use std::error::Error;
use std::time::{Duration, Instant};

use libra_proto::admin::admin_client::AdminClient;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::metadata::AsciiMetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Code, Request, Response, Status, Streaming};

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

/// Short form of [`Client::call`]: `call!(client, "list pools", list_pools(request))`.
macro_rules! call {
    ($client:expr, $action:expr, $method:ident($request:expr)) => {
        $client
            .call($action, $request, async |admin, request| {
                admin.$method(request).await
            })
            .await
    };
}
pub(super) use call;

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
    connected: Option<(Address, Stub)>,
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
        action: &str,
        request: Q,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, AdminError> {
        self.try_each_node(action, request, TimeoutScope::WholeCall, rpc)
            .await
    }

    /// Opens a stream on the first node that responds. The timeout only limits the start of the stream.
    pub(super) async fn open<Q: Clone, A>(
        &mut self,
        action: &str,
        request: Q,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<Streaming<A>>, Status>,
    ) -> Result<Streaming<A>, AdminError> {
        self.try_each_node(action, request, TimeoutScope::StreamStart, rpc)
            .await
    }

    async fn try_each_node<Q: Clone, A>(
        &mut self,
        action: &str,
        request: Q,
        scope: TimeoutScope,
        rpc: impl AsyncFn(&mut Stub, Request<Q>) -> Result<Response<A>, Status>,
    ) -> Result<A, AdminError> {
        let mut attempts = Attempts::new(self, action);
        loop {
            let (endpoint, mut stub) = attempts.connect_next().await?;
            let (mut request, left) = (Request::new(request.clone()), attempts.time_left());
            if scope == TimeoutScope::WholeCall {
                request.set_timeout(left);
            }
            let result = timeout(left + DEADLINE_GRACE, rpc(&mut stub, request)).await;
            match result {
                Ok(Ok(response)) => {
                    self.prefer(endpoint, stub);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => attempts.record_failure(endpoint, status).await?,
                Err(_) => return Err(self.timed_out(action, &endpoint)),
            }
        }
    }

    /// Connects to the first node that accepts a connection, and returns its address and a stub. For calls that cannot
    /// be retried on another node.
    pub(super) async fn connected(&self, action: &str) -> Result<(Address, Stub), AdminError> {
        Attempts::new(self, action).connect_next().await
    }

    /// Converts the status of a failed call to `endpoint` to an error message for the user.
    pub(super) async fn error_of(
        &self,
        action: &str,
        endpoint: &Address,
        status: Status,
    ) -> AdminError {
        match self.node_error(action, endpoint, status).await {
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
        match &self.connected {
            Some((connected, stub)) if connected == endpoint => Ok(stub.clone()),
            Some(_) | None => connect(endpoint, left, &self.security).await,
        }
    }

    async fn node_error(&self, action: &str, endpoint: &Address, status: Status) -> NodeError {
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
            // The client itself creates this status after a timeout.
            Code::Cancelled if !is_from_server => NodeError::Call(self.timed_out(action, endpoint)),
            Code::Unavailable | Code::Unknown | Code::Internal if !is_from_server => {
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
    fn prefer(&mut self, endpoint: Address, stub: Stub) {
        if let Some(at) = self.endpoints.iter().position(|known| *known == endpoint) {
            self.endpoints[..=at].rotate_right(1);
        }
        self.connected = Some((endpoint, stub));
    }
}

/// The attempts of one call, one for each node. It has no type parameters, so it is not compiled for each call.
struct Attempts<'a> {
    client: &'a Client,
    action: &'a str,
    deadline: Instant,
    untried: std::slice::Iter<'a, Address>,
    failed_nodes: Vec<UnreachableNode>,
    /// The last answer of a node that is unavailable.
    last_error: Option<AdminError>,
}

impl<'a> Attempts<'a> {
    fn new(client: &'a Client, action: &'a str) -> Self {
        Self {
            client,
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
    async fn connect_next(&mut self) -> Result<(Address, Stub), AdminError> {
        while let Some(endpoint) = self.untried.next().cloned() {
            match self.client.stub(&endpoint, self.time_left()).await {
                Ok(stub) => return Ok((endpoint, stub)),
                Err(reason) => self.failed_nodes.push(UnreachableNode { endpoint, reason }),
            }
        }
        Err(self.last_error.take().unwrap_or(AdminError::Unreachable {
            action: self.action.to_owned(),
            failed_nodes: std::mem::take(&mut self.failed_nodes),
        }))
    }

    /// Records an error that allows a retry on the next node. Returns any other error.
    async fn record_failure(
        &mut self,
        endpoint: Address,
        status: Status,
    ) -> Result<(), AdminError> {
        match self.client.node_error(self.action, &endpoint, status).await {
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
async fn connect(endpoint: &Address, left: Duration, security: &Security) -> Result<Stub, String> {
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
    let channel = to.connect().await.map_err(|error| innermost(&error))?;
    let stub = AdminClient::with_interceptor(channel, security.bearer.clone());
    Ok(stub.max_decoding_message_size(MAX_RESPONSE_BYTES))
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
