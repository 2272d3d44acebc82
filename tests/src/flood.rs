//! A hostile user exhausts their share of a node: unfinished requests, streams, sessions, and memory for plans.
//!
//! **Invariant:** the user tries again whenever the node has refused or closed something, but not before the time that
//! the node has named.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use libra_proto::spark::execute_plan_request::{RequestOption, request_option};
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_proto::spark::{
    ConfigRequest, ExecutePlanRequest, LocalRelation, Plan, ReattachOptions, Relation, UserContext,
    config_request, plan, relation,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use uuid::Uuid;

use crate::harness::{Api, Libra, Statement, libra, sleep_for};

/// The flood uses this pool. It must be paused, so that statements and plans wait.
const POOL: &str = "low-priority";

/// Pause before the next attempt if the node names no time.
const PAUSE: Duration = Duration::from_secs(1);
/// Pause between two attempts to store a plan or to open more sessions.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How much the user tries to hold at the same time.
#[derive(Debug, Clone)]
pub struct Size {
    /// Requests whose bodies never end.
    pub requests: usize,
    /// Event streams.
    pub streams: usize,
    /// Sessions of Spark Connect clients.
    pub sessions: usize,
    /// Queries that wait for a slot.
    pub plans: usize,
    /// Size of each query's plan, in MB.
    pub plan_mb: usize,
}

/// Pauses the pool of the flood, with the administrator's token.
///
/// # Errors
/// If the pool cannot be paused.
pub async fn pause_pool(node: &Libra, admin: &str) -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, admin)?;
    let endpoint = format!("127.0.0.1:{}", node.grpc());
    let file = file.path().display().to_string();
    let words = ["admin", "--endpoint", &endpoint, "--token-file", &file];
    let line = [&words[..], &["pools", "pause", POOL]].concat();
    libra(&line).await?.expect(0)?;
    Ok(())
}

/// Starts to flood the node as the user with this token. Dropping the returned value ends the flood.
///
/// # Errors
/// If the node refuses the statement that the streams follow.
pub async fn start(node: &Libra, token: &str, size: &Size) -> Result<JoinSet<()>> {
    let host: SocketAddr = node.api.base().trim_start_matches("http://").parse()?;
    let bearer = format!("Bearer {token}");
    let head = format!("HTTP/1.1\r\nHost: {host}\r\nAuthorization: {bearer}\r\n");
    let job = submit(&node.api, token).await?;
    let unfinished = format!(
        "POST /api/v1/sessions/default/statements {head}Content-Type: application/json\r\n\
         Content-Length: 1000000\r\n\r\n{{\"code\": \""
    );
    let stream = format!("GET /api/v1/statements/{job}/events {head}\r\n");
    let mut flood = JoinSet::new();
    for (count, text) in [(size.requests, unfinished), (size.streams, stream)] {
        for _ in 0..count {
            flood.spawn(hold_again(host, text.clone()));
        }
    }
    let endpoint = Endpoint::from_shared(format!("http://127.0.0.1:{}", node.connect()))?;
    let connect = Connect {
        rpc: SparkConnectServiceClient::new(endpoint.connect_lazy()),
        bearer: bearer.parse()?,
    };
    flood.spawn(connect.clone().open_sessions(size.sessions));
    let data = Bytes::from(vec![7; size.plan_mb * 1_000_000]);
    for _ in 0..size.plans {
        flood.spawn(connect.clone().queue_again(data.clone()));
    }
    Ok(flood)
}

/// Submits a statement that waits in the paused pool.
async fn submit(api: &Api, token: &str) -> Result<String> {
    let request = api
        .request(reqwest::Method::POST, "sessions/default/statements?wait=0")
        .bearer_auth(token)
        .json(&serde_json::json!({"code": "SELECT 1", "pool": POOL}));
    let queued: Statement = api.send(request).await?.json(&[202])?;
    Ok(queued.job_id)
}

async fn hold_again(address: SocketAddr, text: String) {
    loop {
        let pause = hold(address, &text).await.unwrap_or(PAUSE);
        sleep_for(pause).await;
    }
}

/// Sends `text` on a new connection, and reads until the node refuses the request or closes the connection. Returns the
/// pause before the next attempt.
async fn hold(address: SocketAddr, text: &str) -> Result<Duration> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(text.as_bytes()).await?;
    let mut bytes = vec![0; 2_048];
    loop {
        let read = stream.read(&mut bytes).await?;
        let received = String::from_utf8_lossy(bytes.get(..read).unwrap_or_default());
        if let Some(refusal) = received.strip_prefix("HTTP/1.1 4") {
            return Ok(retry_after(refusal).unwrap_or(PAUSE));
        }
        if read == 0 {
            return Ok(PAUSE);
        }
    }
}

fn retry_after(head: &str) -> Option<Duration> {
    let mut headers = head.lines().filter_map(|line| line.split_once(": "));
    let (_, seconds) = headers.find(|(name, _)| name.eq_ignore_ascii_case("retry-after"))?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// A Spark Connect client of the user.
#[derive(Clone)]
struct Connect {
    rpc: SparkConnectServiceClient<Channel>,
    bearer: MetadataValue<Ascii>,
}

impl Connect {
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let metadata = request.metadata_mut();
        metadata.insert("authorization", self.bearer.clone());
        metadata.insert("x-libra-pool", MetadataValue::from_static(POOL));
        request
    }

    /// Opens this many sessions, and then more from time to time.
    async fn open_sessions(mut self, count: usize) {
        loop {
            for _ in 0..count {
                let keys = vec!["spark.sql.session.timeZone".to_owned()];
                let get = config_request::operation::OpType::Get(config_request::Get { keys });
                let request = self.request(ConfigRequest {
                    session_id: Uuid::new_v4().to_string(),
                    user_context: Some(UserContext::default()),
                    operation: Some(config_request::Operation { op_type: Some(get) }),
                    ..ConfigRequest::default()
                });
                if self.rpc.config(request).await.is_err() {
                    break;
                }
            }
            sleep_for(RETRY_INTERVAL).await;
        }
    }

    async fn queue_again(mut self, data: Bytes) {
        loop {
            // The outcome does not matter: a refused plan is sent again, and so is one that has waited for long.
            let _ = self.queue(data.clone()).await;
            sleep_for(RETRY_INTERVAL).await;
        }
    }

    /// Sends a query with `data` in its plan, and waits until the node answers.
    async fn queue(&mut self, data: Bytes) -> Result<(), Status> {
        let local = LocalRelation {
            data: Some(data),
            schema: None,
        };
        let reattachable = ReattachOptions { reattachable: true };
        let request = self.request(ExecutePlanRequest {
            session_id: Uuid::new_v4().to_string(),
            user_context: Some(UserContext::default()),
            operation_id: Some(Uuid::new_v4().to_string()),
            plan: Some(Plan {
                op_type: Some(plan::OpType::Root(Relation {
                    rel_type: Some(relation::RelType::LocalRelation(local)),
                    common: None,
                })),
            }),
            request_options: vec![RequestOption {
                request_option: Some(request_option::RequestOption::ReattachOptions(reattachable)),
            }],
            ..ExecutePlanRequest::default()
        });
        let mut responses = self.rpc.execute_plan(request).await?.into_inner();
        while responses.message().await?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_is_parsed_from_the_retry_after_header() {
        let refusal = "29 Too Many Requests\r\nretry-after: 10\r\ncontent-length: 0\r\n\r\n";
        assert_eq!(retry_after(refusal), Some(Duration::from_secs(10)));
        assert_eq!(retry_after("00 Bad Request\r\n\r\n"), None);
    }
}
