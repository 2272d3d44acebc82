//! JSON-RPC, and what differs between the revisions of MCP.
//!
//! Older clients begin with `initialize`. From 2026-07-28 on, each request names its revision and its client itself.

use axum::response::{IntoResponse as _, Response};
use axum::{Extension, Json};
use http::{HeaderMap, HeaderValue, StatusCode};
use libra_config::shorten;
use libra_service::{ErrorCode, ServiceError};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::answer::Answer;
use crate::extract::headers::text_of;
use crate::layers::problems::KeepBody;

const STATELESS: &str = "2026-07-28";
const LAST_WITH_INITIALIZE: &str = "2025-11-25";
const OLDEST: &str = "2025-06-18";
const REVISIONS: [&str; 3] = [STATELESS, LAST_WITH_INITIALIZE, OLDEST];

const REVISION_HEADER: &str = "mcp-protocol-version";
/// Carries the name of an older client, which sends its name only in `initialize`, but echoes this header.
const SESSION_HEADER: &str = "mcp-session-id";
const MAX_NAME_CHARS: usize = 64;
/// The id of a request comes back in a header.
const MAX_ID_BYTES: usize = 256;
/// How long a client may keep the list of tools.
const CACHE_MS: u64 = 60_000;

const PARSE_ERROR: i32 = -32_700;
const INVALID_REQUEST: i32 = -32_600;
const METHOD_NOT_FOUND: i32 = -32_601;
const INTERNAL_ERROR: i32 = -32_603;
const HEADER_MISMATCH: i32 = -32_020;
const UNSUPPORTED_REVISION: i32 = -32_022;

#[derive(Debug, Clone, Copy)]
pub(super) enum Method {
    Initialize,
    Discover,
    Ping,
    ListTools,
    CallTool,
}

const METHODS: [(&str, Method); 5] = [
    ("initialize", Method::Initialize),
    ("server/discover", Method::Discover),
    ("ping", Method::Ping),
    ("tools/list", Method::ListTools),
    ("tools/call", Method::CallTool),
];

/// A request, or a notification, which has no id.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Message {
    jsonrpc: String,
    id: Value,
    method: String,
    pub(super) params: Value,
}

impl Message {
    /// Checks the message. The error is its whole response: a refusal, or 202 for a notification.
    pub(super) fn open(&self, headers: &HeaderMap) -> Result<(Envelope, Method), Box<Response>> {
        let refuse = |status, error| Box::new(refusal(status, &self.id, &error));
        let revision = self
            .check(headers)
            .map_err(|error| refuse(StatusCode::BAD_REQUEST, error))?;
        if self.id.is_null() {
            return Err(Box::new(StatusCode::ACCEPTED.into_response()));
        }
        let Some((_, method)) = METHODS.into_iter().find(|it| it.0 == self.method) else {
            // To an older client, 404 says that its session has ended.
            let status = if revision == STATELESS {
                StatusCode::NOT_FOUND
            } else {
                StatusCode::OK
            };
            let allowed = METHODS.map(|it| it.0).join(", ");
            return Err(refuse(
                status,
                invalid(METHOD_NOT_FOUND, "method", &self.method, &allowed),
            ));
        };
        Ok((
            Envelope {
                id: self.id.clone(),
                revision,
            },
            method,
        ))
    }

    /// Returns the revision, or an error of JSON-RPC.
    fn check(&self, headers: &HeaderMap) -> Result<&'static str, Value> {
        if self.jsonrpc != "2.0" {
            return Err(invalid(INVALID_REQUEST, "jsonrpc", &self.jsonrpc, "2.0"));
        }
        if !(self.id.is_null()
            || self.id.is_number()
            || self.id.as_str().is_some_and(|it| it.len() <= MAX_ID_BYTES))
        {
            let allowed = format!("a number, or a text of up to {MAX_ID_BYTES} bytes");
            return Err(invalid(
                INVALID_REQUEST,
                "id",
                &self.id.to_string(),
                &allowed,
            ));
        }
        if self.method == "initialize" {
            return Ok(if self.params["protocolVersion"] == OLDEST {
                OLDEST
            } else {
                LAST_WITH_INITIALIZE
            });
        }
        let in_body = self.params["_meta"]["io.modelcontextprotocol/protocolVersion"].as_str();
        let wanted = in_body
            .or(text_of(headers, REVISION_HEADER))
            .unwrap_or(OLDEST);
        // A gateway may authorize calls by these headers, so they must match the body.
        for (name, expected) in [
            (REVISION_HEADER, wanted),
            ("mcp-method", &self.method),
            ("mcp-name", self.tool()),
        ] {
            if let Some(value) =
                text_of(headers, name).filter(|it| !expected.is_empty() && *it != expected)
            {
                return Err(invalid(
                    HEADER_MISMATCH,
                    name,
                    value,
                    "the same as in the body",
                ));
            }
        }
        REVISIONS
            .into_iter()
            .find(|it| *it == wanted)
            .ok_or_else(|| {
                let mut error = invalid(
                    UNSUPPORTED_REVISION,
                    REVISION_HEADER,
                    wanted,
                    &REVISIONS.join(", "),
                );
                error["data"] = json!({"supported": REVISIONS, "requested": shorten(wanted)});
                error
            })
    }

    pub(super) fn tool(&self) -> &str {
        self.params["name"].as_str().unwrap_or_default()
    }

    pub(super) fn client_name(&self, headers: &HeaderMap) -> Option<String> {
        let in_body = self.params["_meta"]["io.modelcontextprotocol/clientInfo"]["name"].as_str();
        let in_header = || {
            Some(
                percent_decode_str(text_of(headers, SESSION_HEADER)?)
                    .decode_utf8_lossy()
                    .into_owned(),
            )
        };
        let of_program = || {
            Some(
                text_of(headers, "user-agent")?
                    .split('/')
                    .next()?
                    .to_owned(),
            )
        };
        in_body
            .map(str::to_owned)
            .or_else(in_header)
            .or_else(of_program)
    }
}

/// What a response must know of its request.
#[derive(Debug)]
pub(super) struct Envelope {
    pub(super) id: Value,
    revision: &'static str,
}

impl Envelope {
    pub(super) fn resumed(id: Value, headers: &HeaderMap) -> Self {
        let named = REVISIONS
            .into_iter()
            .find(|it| text_of(headers, REVISION_HEADER) == Some(it));
        Self {
            id,
            revision: named.unwrap_or(STATELESS),
        }
    }

    /// Whether the client stops a call by closing its connection.
    pub(super) fn cancels_on_disconnect(&self) -> bool {
        self.revision == STATELESS
    }

    /// Whether the client knows events whose data is empty.
    pub(super) fn takes_empty_events(&self) -> bool {
        self.revision != OLDEST
    }

    pub(super) fn initialized(&self, request: &Message) -> Response {
        let mut response = self.reply(json!({"protocolVersion": self.revision, "capabilities": {"tools": {}}, "serverInfo": server_info()}));
        let name = request.params["clientInfo"]["name"]
            .as_str()
            .unwrap_or_default();
        let name: String = name.chars().take(MAX_NAME_CHARS).collect();
        if let Ok(value) =
            HeaderValue::try_from(utf8_percent_encode(&name, NON_ALPHANUMERIC).to_string())
            && !value.is_empty()
        {
            response.headers_mut().insert(SESSION_HEADER, value);
        }
        response
    }

    pub(super) fn discovered(self) -> Response {
        Self {
            revision: STATELESS,
            ..self
        }
        .cacheable(json!({
            "supportedVersions": REVISIONS,
            "capabilities": {"tools": {}},
            "_meta": {"io.modelcontextprotocol/serverInfo": server_info()},
        }))
    }

    pub(super) fn pong(&self) -> Response {
        self.reply(json!({}))
    }

    pub(super) fn listed(&self, tools: &[Value]) -> Response {
        self.cacheable(json!({"tools": tools}))
    }

    pub(super) fn failed(&self, message: &str) -> Response {
        refusal(
            StatusCode::OK,
            &self.id,
            &json!({"code": INTERNAL_ERROR, "message": message}),
        )
    }

    pub(super) fn answered(&self, answer: &Answer) -> Response {
        Json(self.tool_result(answer)).into_response()
    }

    pub(super) fn tool_result(&self, answer: &Answer) -> Value {
        self.wrap(
            json!({"content": [{"type": "text", "text": answer.text}], "isError": answer.is_error}),
        )
    }

    fn cacheable(&self, mut result: Value) -> Response {
        if self.revision == STATELESS {
            result["ttlMs"] = CACHE_MS.into();
            result["cacheScope"] = "private".into();
        }
        self.reply(result)
    }

    fn reply(&self, result: Value) -> Response {
        Json(self.wrap(result)).into_response()
    }

    fn wrap(&self, mut result: Value) -> Value {
        if self.revision == STATELESS {
            result["resultType"] = "complete".into();
        }
        json!({"jsonrpc": "2.0", "id": self.id, "result": result})
    }
}

/// The response to a body that is too large, or is no message.
pub(super) fn unreadable(error: &ServiceError) -> Response {
    let status = StatusCode::from_u16(error.code.kind().status).unwrap_or(StatusCode::BAD_REQUEST);
    let code = if error.code == ErrorCode::InvalidRequest {
        PARSE_ERROR
    } else {
        INVALID_REQUEST
    };
    refusal(
        status,
        &Value::Null,
        &json!({"code": code, "message": error.message}),
    )
}

fn refusal(status: StatusCode, id: &Value, error: &Value) -> Response {
    (
        status,
        Extension(KeepBody),
        Json(json!({"jsonrpc": "2.0", "id": id, "error": error})),
    )
        .into_response()
}

fn invalid(code: i32, field: &str, value: &str, allowed: &str) -> Value {
    json!({"code": code, "message": ServiceError::invalid(field, value, allowed).message})
}

fn server_info() -> Value {
    json!({"name": "libra", "version": env!("CARGO_PKG_VERSION")})
}
