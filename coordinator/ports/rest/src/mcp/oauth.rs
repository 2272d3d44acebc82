//! Tells clients which issuer has tokens for the endpoint (RFC 9728). Libra itself issues no OAuth tokens for it.

use axum::Json;
use axum::extract::State;
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderValue, header};
use libra_config::{Authentication, McpMode, Port};
use libra_middleware::tls::Peer;
use libra_service::{ErrorCode, ServiceError};
use serde_json::{Value, json};

use crate::Api;
use crate::extract::headers::text_of;
use crate::problem::Problem;

pub(super) const MCP_PATH: &str = "/mcp";
pub(super) const RESOURCE_METADATA_PATH: &str = "/.well-known/oauth-protected-resource/mcp";

pub(super) async fn document(State(api): State<Api>, parts: Parts) -> Result<Json<Value>, Problem> {
    let Some((issuer, resource)) = issuer(&api).zip(url(&parts, MCP_PATH)) else {
        let message = "OAuth is not available for /mcp: libra.mcp is off, or libra.security.authentication does not include jwt";
        return Err(Problem::new(ErrorCode::NotFound, message));
    };
    let mut document = json!({"resource": resource, "authorization_servers": [issuer], "bearer_methods_supported": ["header"]});
    if !scopes(&api).is_empty() {
        document["scopes_supported"] = scopes(&api).into();
    }
    Ok(Json(document))
}

fn scopes(api: &Api) -> &[String] {
    &api.services().core.options().config.security.jwt.scopes
}

/// The endpoint's URL, if tokens may name it as their audience. The client chooses the host, so only a configured host
/// is accepted. Otherwise a token for any other MCP server would be valid here.
pub(super) fn audience(api: &Api, parts: &Parts) -> Option<String> {
    let (called, options) = (authority(parts)?, api.services().core.options());
    let own = options
        .process
        .identity
        .address(Port::Http)
        .rsplit('/')
        .next()?;
    let is_own = called == own
        || own
            .strip_prefix("127.0.0.1:")
            .is_some_and(|port| called == format!("localhost:{port}"));
    let is_listed = options
        .config
        .http
        .hosts
        .iter()
        .any(|it| it.eq_ignore_ascii_case(called.host()));
    let has_known_port = called
        .port_u16()
        .is_none_or(|port| own.ends_with(&format!(":{port}")));
    url(parts, MCP_PATH).filter(|_| is_own || is_listed && has_known_port)
}

/// The error for a refused credential, with the URL of the resource metadata.
pub(super) fn challenge(api: &Api, parts: &Parts, mut error: ServiceError) -> Problem {
    let document = issuer(api)
        .and(url(parts, RESOURCE_METADATA_PATH))
        .filter(|_| error.code == ErrorCode::Unauthenticated);
    let scope = match scopes(api) {
        [] => String::new(),
        scopes => format!("scope=\"{}\", ", scopes.join(" ")),
    };
    let value = document.and_then(|it| {
        HeaderValue::try_from(format!(
            "Bearer realm=\"libra\", {scope}resource_metadata=\"{it}\""
        ))
        .ok()
    });
    let Some(value) = value else {
        return error.into();
    };
    if audience(api, parts).is_none() {
        error.message.push_str(
            ". This URL is not accepted as a token audience: its host must be in libra.http.hosts, and its port must \
             be the default port or this node's port",
        );
    }
    Problem::from(error).with_header(header::WWW_AUTHENTICATE, value)
}

fn issuer(api: &Api) -> Option<&str> {
    let config = &api.services().core.options().config;
    let takes_jwt = config
        .security
        .authentication
        .as_ref()?
        .contains(&Authentication::Jwt);
    (takes_jwt && config.mcp != McpMode::Off).then_some(config.security.jwt.issuer.as_str())
}

/// The URL of a path, as the client sees it.
fn url(parts: &Parts, path: &str) -> Option<String> {
    let has_tls = parts.extensions.get::<Peer>().is_some_and(|it| it.has_tls)
        || text_of(&parts.headers, "x-forwarded-proto") == Some("https");
    Some(format!(
        "{}://{}{path}",
        if has_tls { "https" } else { "http" },
        authority(parts)?
    ))
}

fn authority(parts: &Parts) -> Option<Authority> {
    // HTTP/2 has no header `Host`.
    let named = text_of(&parts.headers, "x-forwarded-host").or(text_of(&parts.headers, "host"));
    named
        .and_then(|it| it.parse().ok())
        .or_else(|| parts.uri.authority().cloned())
}
