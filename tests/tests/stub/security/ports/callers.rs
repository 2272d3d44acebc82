//! The callers, the objects that they access, and how they send requests.

use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, Result};
use libra_proto::admin::admin_client::AdminClient;
use libra_proto::admin::{CreateTokenRequest, RevokeTokenRequest};
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_tests::harness::{Api, Certificates, Libra, until};
use libra_tests::scene::TIME_LIMIT;
use reqwest::Method;
use tonic::client::Grpc;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::{Request, thrift};
use crate::support::{Bytes, Client, execute_request};

/// 20 KiB, as long as the tokens of some identity providers. All ports must accept it.
pub(crate) static BOOTSTRAP: LazyLock<String> = LazyLock::new(|| "x".repeat(20 << 10));
/// Alice's session and operation on the Spark Connect port.
pub(crate) const CLIENT_SESSION: &str = "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c11";
pub(crate) const CLIENT_OPERATION: &str = "0b1f8a9c-6f5e-4d1c-9a57-2f6f2f0d4c12";
/// Prefix of paths on the port for Livy's clients.
pub(crate) const LIVY: &str = "livy:";
/// Long enough to start some statements, even on a busy machine.
const SHORT_TOKEN_LIFETIME: Duration = Duration::from_secs(10);
/// A stream that may be read can be silent. After this time without an error, it counts as allowed.
const SILENCE: Duration = Duration::from_secs(3);

/// A caller. All statements and sessions in the table are Alice's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Sends no credential.
    Nobody,
    /// Sends an invalid token.
    Guesser,
    /// Sends the expired token that started Alice's statements.
    Expired,
    /// Sends a revoked token of Alice.
    Revoked,
    Viewer,
    /// Another user.
    Bob,
    Alice,
    Admin,
    /// Uses the certificate of a node, and no token.
    Node,
}

impl Caller {
    pub(crate) const ALL: [Self; 9] = [
        Self::Nobody,
        Self::Guesser,
        Self::Expired,
        Self::Revoked,
        Self::Viewer,
        Self::Bob,
        Self::Alice,
        Self::Admin,
        Self::Node,
    ];

    /// Name of the caller, and of its user.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Whether the caller has a valid credential and is not an administrator.
    pub(crate) fn is_user(self) -> bool {
        matches!(self, Self::Viewer | Self::Bob | Self::Alice)
    }
}

/// Result of a request, as in a cell of the table.
pub(crate) struct Answer {
    pub(crate) kind: char,
    /// The status, as the test prints it.
    pub(crate) text: String,
}

/// A node with Alice's session `alice` and a statement in it, her batch `batch-1`, and the tokens of all callers.
pub(crate) struct World {
    api: Api,
    node_api: Api,
    channels: [Channel; 3],
    node_channels: [Channel; 3],
    tokens: Vec<(Caller, String)>,
    /// Id of the statement that Alice's expired token started over REST.
    pub(crate) job: String,
    livy_port: u16,
    /// Numbers of the session and the statement that the same token started over Livy's API.
    pub(crate) livy_session: u64,
    pub(crate) livy_statement: u64,
    thrift_port: u16,
    /// The same for the Thrift port.
    pub(crate) thrift_handles: [Vec<u8>; 2],
}

impl World {
    pub(crate) async fn new(node: &Libra, certificates: &Certificates) -> Result<Self> {
        let ports = [node.grpc(), node.connect(), node.flight()];
        let plain = |port| Channel::from_shared(format!("http://127.0.0.1:{port}"));
        let channels = ports.map(|port| plain(port).map(|it| it.connect_lazy()));
        let [admin, connect, flight] = channels;
        let as_node = |port| certificates.channel(port, Some("node-2"));
        let mut world = Self {
            api: node.api.clone(),
            node_api: node.api.with("https", certificates.client(Some("node-2"))?),
            channels: [admin?, connect?, flight?],
            node_channels: [as_node(ports[0])?, as_node(ports[1])?, as_node(ports[2])?],
            tokens: vec![
                (Caller::Guesser, "libra_0123456789ab_guessed".to_owned()),
                (Caller::Admin, BOOTSTRAP.clone()),
            ],
            job: String::new(),
            livy_port: node.livy(),
            livy_session: 0,
            livy_statement: 0,
            thrift_port: node.thrift(),
            thrift_handles: Default::default(),
        };
        for caller in [Caller::Alice, Caller::Bob, Caller::Viewer] {
            let (token, _) = world.create_token(&caller.name(), Duration::ZERO).await?;
            world.tokens.push((caller, token));
        }
        let (revoked, id) = world.create_token("alice", Duration::ZERO).await?;
        world.tokens.push((Caller::Revoked, revoked));
        let revoke = world.authorized(Caller::Admin, RevokeTokenRequest { id })?;
        world.admin().revoke_token(revoke).await?;
        world
            .client(Caller::Admin)
            .json("PUT groups/analysts/members/alice")
            .await?;

        Ok(world)
    }

    fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channels[0].clone())
    }

    async fn create_token(&self, user: &str, lifetime: Duration) -> Result<(String, String)> {
        let new = CreateTokenRequest {
            user: user.to_owned(),

            lifetime_ms: lifetime.as_millis().try_into()?,
            ..CreateTokenRequest::default()
        };
        let new = self.authorized(Caller::Admin, new)?;
        let created = self.admin().create_token(new).await?.into_inner();
        let id = created.token.context("no token")?.id;
        Ok((created.secret, id))
    }

    /// Starts a batch and statements over several ports with the same token, and waits until the token has
    /// expired.
    pub(crate) async fn begin_statements(&mut self) -> Result<()> {
        // The documented requests have closed her session.
        let alice = self.client(Caller::Alice);
        until("the session to be closed", TIME_LIMIT, || async {
            Ok(alice.get("sessions/alice").await?["state"] == "closed")
        })
        .await?;
        alice
            .json(r#"POST sessions {"sessionId": "alice"}"#)
            .await?;

        let (token, _) = self.create_token("alice", SHORT_TOKEN_LIFETIME).await?;
        self.tokens.push((Caller::Expired, token));
        let (alice, code) = (self.client(Caller::Expired), r#"{"code": "SELECT 1"}"#);
        let statement = alice
            .json(&format!("POST sessions/alice/statements?wait=30 {code}"))
            .await?;
        anyhow::ensure!(statement["state"] == "succeeded", "{statement}");
        self.job = statement["jobId"].as_str().context("no job")?.to_owned();
        alice
            .answers(r#"POST batches {"file": "/a.py"}"#, 201, "batch-1")
            .await?;

        let create = format!("POST http://127.0.0.1:{}/sessions", self.livy_port);
        self.livy_session = alice.json(&format!("{create} {{}}")).await?["id"]
            .as_u64()
            .context("no id")?;
        let create = format!("{create}/{}/statements {code}", self.livy_session);
        self.livy_statement = alice.json(&create).await?["id"].as_u64().context("no id")?;

        let session = thrift::identifier(
            &self
                .ask_thrift(Caller::Expired, "OpenSession", &[])
                .await?
                .bytes()
                .await?,
        )?;
        let operation = self
            .ask_thrift(Caller::Expired, "ExecuteStatement", &session)
            .await?
            .bytes()
            .await?;
        self.thrift_handles = [session, thrift::identifier(&operation)?];

        let mut spark = SparkConnectServiceClient::new(self.channels[1].clone());
        let execute = self.authorized(
            Caller::Expired,
            execute_request(CLIENT_SESSION, CLIENT_OPERATION),
        )?;
        let mut responses = spark.execute_plan(execute).await?.into_inner();
        while responses.message().await?.is_some() {}
        until("the token to expire", TIME_LIMIT, || async {
            Ok(alice.status("GET me").await? == 401)
        })
        .await
    }

    fn token(&self, caller: Caller) -> Option<&str> {
        let mut tokens = self.tokens.iter();
        let found = tokens.find(|(of, _)| *of == caller);
        found.map(|(_, token)| token.as_str())
    }

    /// A client of REST without TLS.
    pub(crate) fn client(&self, caller: Caller) -> Client {
        match self.token(caller) {
            Some(token) => Client::with_token(&self.api, token),
            None => Client::new(&self.api),
        }
    }

    fn authorized<T>(&self, caller: Caller, message: T) -> Result<tonic::Request<T>> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = self.token(caller) {
            let authorization = format!("Bearer {token}").parse()?;
            request
                .metadata_mut()
                .insert("authorization", authorization);
        }
        Ok(request)
    }

    fn rest(&self, caller: Caller, method: Method, path: &str) -> reqwest::RequestBuilder {
        let api = if caller == Caller::Node {
            &self.node_api
        } else {
            &self.api
        };
        let request = match path.strip_prefix(LIVY) {
            Some(path) => {
                let scheme = api.base().split("://").next().unwrap_or_default();
                let url = format!("{scheme}://127.0.0.1:{}{path}", self.livy_port);
                api.request(method, &url)
            }
            None => api.request(method, path),
        };
        match self.token(caller) {
            Some(token) => request.bearer_auth(token),
            None => request,
        }
    }

    /// Creates a session and a statement for Alice as the administrator, and ends both.
    pub(crate) async fn act_for_alice(&self) -> Result<()> {
        for (request, body) in [
            ("POST sessions", r#"{"sessionId": "for-alice"}"#),
            (
                "POST sessions/for-alice/statements?wait=0",
                r#"{"code": "/* stub: delay_ms=60000 */ SELECT 1"}"#,
            ),
            ("DELETE sessions/for-alice", ""),
        ] {
            let line = format!("{request} x-libra-user:alice {body}");
            self.client(Caller::Admin)
                .send(&line)
                .await?
                .expect(&[201, 202, 204])?;
        }
        Ok(())
    }

    pub(crate) async fn ask(
        &self,
        caller: Caller,
        request: &Request,
        expected: char,
    ) -> Result<Answer> {
        match request {
            Request::Rest(line, body) => self.ask_rest(caller, line, body).await,
            Request::Thrift(method, identifier) => {
                let response = self.ask_thrift(caller, method, identifier).await?;
                let text = format!(
                    "{} {}",
                    response.status(),
                    response.bytes().await?.escape_ascii()
                );
                let signs = [
                    ("401 Unauthorized", '?'),
                    ("(unauthenticated)", '?'),
                    ("(forbidden)", '-'),
                    ("not-found)", '0'),
                ];
                let kind = signs
                    .iter()
                    .find(|it| text.contains(it.0))
                    .map_or('+', |it| it.1);
                Ok(Answer { kind, text })
            }
            Request::Grpc(port, path, message) => {
                let channels = if caller == Caller::Node {
                    &self.node_channels
                } else {
                    &self.channels
                };
                let channel = channels[*port as usize].clone();
                let request = self.authorized(caller, message.clone())?;
                let asked = ask_grpc(channel, path, request);
                let limit = if expected == '+' { SILENCE } else { TIME_LIMIT };
                let asked = tokio::time::timeout(limit, asked).await;
                Ok(answer_of(&asked.unwrap_or(Ok(()))))
            }
        }
    }

    async fn ask_thrift(
        &self,
        caller: Caller,
        method: &str,
        identifier: &[u8],
    ) -> Result<reqwest::Response> {
        let scheme = if caller == Caller::Node {
            "https"
        } else {
            "http"
        };
        let url = format!("{scheme}://127.0.0.1:{}/", self.thrift_port);
        Ok(self
            .rest(caller, Method::POST, &url)
            .body(thrift::call(method, identifier))
            .send()
            .await?)
    }

    async fn ask_rest(&self, caller: Caller, line: &str, body: &str) -> Result<Answer> {
        let name = &caller.name();
        let (method, path) = line.split_once(' ').context("no method")?;
        let body = body.replace("{caller}", name);
        let mut request = self.rest(caller, method.parse()?, &path.replace("{caller}", name));
        let form = if body.starts_with(['{', '[']) {
            "application/json"
        } else {
            "application/x-www-form-urlencoded"
        };
        if method != "GET" && !(body.is_empty() && path.starts_with("/api/")) {
            request = request.header("content-type", form).body(body);
        }
        // Same headers as from a page of the console. Without a valid credential, the response is a redirect to the
        // login.
        let request = request.header("sec-fetch-site", "same-origin");
        let request = request.header("accept", "text/html, */*;q=0.1");
        let response = request.send().await?;
        let location = response.headers().get("location");
        let is_sent_to_login = location.is_some_and(|it| it.as_bytes().starts_with(b"/login?"));
        let kind = match response.status().as_u16() {
            _ if is_sent_to_login => '?',
            401 => '?',
            403 => '-',
            404 => '0',
            _ => '+',
        };
        // The status is enough. The body may be an endless stream.
        let text = response.status().to_string();
        Ok(Answer { kind, text })
    }
}

/// Calls any method with one message, and waits for the first response message.
async fn ask_grpc(
    channel: Channel,
    path: &str,
    request: tonic::Request<Vec<u8>>,
) -> Result<(), Status> {
    let mut grpc = Grpc::new(channel);
    let ready = grpc.ready().await;
    ready.map_err(|error| Status::unknown(error.to_string()))?;
    let path = path.parse().map_err(|_| Status::internal("no path"))?;
    let answers = grpc.server_streaming(request, path, Bytes).await?;
    answers.into_inner().message().await.map(drop)
}

fn answer_of(asked: &Result<(), Status>) -> Answer {
    let Err(status) = asked else {
        let text = String::new();
        return Answer { kind: '+', text };
    };
    // For an unknown operation, Spark has its own error.
    let message = status.message();
    let is_unknown = message.contains("[INVALID_HANDLE.") && message.contains("NOT_FOUND]");
    let kind = match status.code() {
        Code::Unauthenticated => '?',
        Code::PermissionDenied => '-',
        Code::NotFound => '0',
        _ if is_unknown => '0',
        _ => '+',
    };
    let text = format!("{:?}: {}", status.code(), status.message());
    Answer { kind, text }
}
