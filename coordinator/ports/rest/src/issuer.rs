//! Routes of Libra as the issuer of tokens for catalogs. They need no user's credential: the keys are public, and Spark
//! sends a ticket. Bodies and errors follow OAuth 2 (RFC 6749), so that stock clients understand them.

use axum::extract::rejection::FormRejection;
use axum::extract::{DefaultBodyLimit, State};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Form, Json};
use http::{HeaderMap, StatusCode, header};
use libra_doctor::TRIAL_USER;
use libra_middleware::tls::Peer;
use libra_service::ErrorCode;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::time::Instant;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::extract::headers::text_of;
use crate::layers::problems::KeepBody;
use crate::problem::Problem;

/// Enough for any ticket, which must fit into Spark's 8 KiB of headers.
const MAX_BODY_BYTES: usize = 16 << 10;
const GRANT_TYPE: &str = "client_credentials";

pub(crate) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(discovery))
        .routes(routes!(public_keys))
        .routes(routes!(token))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
}

/// A request for a token.
#[derive(Deserialize, ToSchema)]
struct CatalogTokenRequest {
    /// Always `client_credentials`.
    grant_type: String,
    /// The name of the catalog.
    client_id: String,
    /// The ticket that Libra has sent to Spark.
    client_secret: String,
}

/// A token for one user and one catalog.
#[derive(Serialize, ToSchema)]
struct CatalogToken {
    /// The token.
    access_token: String,
    /// Always `Bearer`.
    token_type: &'static str,
    /// Its lifetime in seconds.
    expires_in: u64,
}

/// Why there is no token.
#[derive(Serialize, ToSchema)]
struct OAuthError {
    /// `invalid_grant` is final. After `invalid_client` or `temporarily_unavailable`, try another node.
    error: &'static str,
    /// The reason, for people.
    error_description: String,
}

/// Describes the issuer of tokens for catalogs (OpenID Connect Discovery).
#[utoipa::path(get, path = "/.well-known/openid-configuration", operation_id = "getIssuer", tag = "issuer", security(()), responses(
    (status = 200, description = "The issuer and its endpoints", body = Object)
))]
async fn discovery(State(api): State<Api>) -> Result<Json<Value>, Problem> {
    let url = api.services().auth.issuer_url()?;
    Ok(Json(json!({
        "issuer": url,
        "jwks_uri": format!("{url}/oauth/jwks"),
        "token_endpoint": format!("{url}/oauth/token"),
        "token_endpoint_auth_methods_supported": ["client_secret_post"],
        "grant_types_supported": [GRANT_TYPE],
        "response_types_supported": ["id_token"],
        "subject_types_supported": ["public"],
        "id_token_signing_alg_values_supported": ["ES256"],
    })))
}

/// Lists the public keys with which catalogs verify tokens.
#[utoipa::path(get, path = "/oauth/jwks", operation_id = "getIssuerKeys", tag = "issuer", security(()), responses(
    (status = 200, description = "A JSON Web Key Set", body = Object)
))]
async fn public_keys(State(api): State<Api>, headers: HeaderMap) -> Result<Response, Problem> {
    let is_trial = text_of(&headers, header::USER_AGENT) == Some(TRIAL_USER);
    let keys = api.services().auth.public_keys(is_trial)?;
    Ok(([(header::CACHE_CONTROL, "no-cache")], Json(keys)).into_response())
}

/// Trades a ticket for a token. Only Spark has tickets.
#[utoipa::path(post, path = "/oauth/token", operation_id = "createCatalogToken", tag = "issuer", security(()),
    request_body(content = CatalogTokenRequest, content_type = "application/x-www-form-urlencoded"),
    responses(
        (status = 200, description = "The token", body = CatalogToken),
        (status = 400, description = "The request or the ticket is refused", body = OAuthError),
        (status = 503, description = "No leader, no identity provider, or too many requests", body = OAuthError)
    )
)]
async fn token(
    State(api): State<Api>,
    peer: Option<Extension<Peer>>,
    form: Result<Form<CatalogTokenRequest>, FormRejection>,
) -> Result<Response, Problem> {
    let services = api.services();
    services.auth.issuer_url()?;
    let Ok(Form(request)) = form else {
        let allowed = format!(
            "allowed: a form of at most {MAX_BODY_BYTES} bytes with one grant_type, client_id and client_secret"
        );
        return Ok(refusal("invalid_request", allowed));
    };
    if request.grant_type != GRANT_TYPE {
        return Ok(refusal(
            "unsupported_grant_type",
            format!("allowed: {GRANT_TYPE}"),
        ));
    }
    let caller = services
        .core
        .caller(Instant::now())
        .with_address(peer.and_then(|it| it.address));
    let issuing = services
        .auth
        .catalog_token(&caller, &request.client_secret, &request.client_id);
    Ok(match issuing.await {
        Ok(issued) => {
            let body = CatalogToken {
                access_token: issued.token.reveal().to_owned(),
                token_type: "Bearer",
                expires_in: issued.expires_in,
            };
            ([(header::CACHE_CONTROL, "no-store")], Json(body)).into_response()
        }
        Err(error) => match error.code {
            ErrorCode::Unauthenticated => refusal("invalid_client", error.message),
            ErrorCode::Forbidden | ErrorCode::UserDisabled => {
                refusal("invalid_grant", error.message)
            }
            _ => {
                let body = refusal("temporarily_unavailable", error.message);
                (
                    StatusCode::SERVICE_UNAVAILABLE,
                    [(header::RETRY_AFTER, "1")],
                    body,
                )
                    .into_response()
            }
        },
    })
}

fn refusal(error: &'static str, error_description: String) -> Response {
    let body = Json(OAuthError {
        error,
        error_description,
    });
    (StatusCode::BAD_REQUEST, Extension(KeepBody), body).into_response()
}
