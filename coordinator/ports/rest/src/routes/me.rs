//! `/me`.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::header;
use http::request::Parts;
use libra_api::{LoginToken, Me, Timestamp};
use libra_middleware::tls::Peer;
use libra_service::{ErrorCode, Role};

use super::NoQuery;
use crate::Api;
use crate::problem::Problem;

/// Shows who sends the request, and what they may do.
#[utoipa::path(get, path = "/api/v1/me", operation_id = "getMe", tag = "cluster",
    responses(
        (status = 200, description = "The caller", body = Me),
        (status = 401, description = "No valid credential"),
    ))]
pub(crate) async fn get(NoQuery(caller): NoQuery) -> Result<Response, Problem> {
    let identity = caller.identity();
    let role = identity.map_or(Role::Admin, |identity| identity.role);
    let me = Me {
        user: caller.user().to_string(),
        proxy: caller.proxy().map(ToString::to_string),
        groups: identity.map(|it| it.groups.clone()).unwrap_or_default(),
        roles: vec![role.label().into()],
        expires_at: Timestamp::if_set(identity.map_or(0, |it| it.expires_at_ms)),
    };
    Ok(Json(me).into_response())
}

/// Creates a token for a user who has logged in with Kerberos.
///
/// It is for clients that cannot send a ticket, such as PySpark. It ends no later than the ticket.
#[utoipa::path(post, path = "/api/v1/me/token", operation_id = "createLoginToken", tag = "cluster",
    responses(
        (status = 200, description = "The new token", body = LoginToken),
        (status = 401, description = "No valid credential"),
        (status = 403, description = "The credential is not a Kerberos ticket, or the request names another user"),
    ))]
pub(crate) async fn token(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
    parts: Parts,
) -> Result<Response, Problem> {
    let (peer, services) = (Peer::of(&parts), api.services());
    if peer.kerberos.is_none() {
        let detail = "only a login with Kerberos can get a token here; other tokens are created by an administrator";
        return Err(Problem::new(ErrorCode::Forbidden, detail));
    }
    let (token, ends_at_ms) = services.auth.login_token(&caller, "Kerberos login").await?;
    let user = caller.user().to_string();
    services
        .core
        .audit_login("login", &user, peer.address, "kerberos");
    let expires_at = Timestamp::if_set(ends_at_ms);
    let body = Json(LoginToken {
        user,
        token,
        expires_at,
    });
    Ok(([(header::CACHE_CONTROL, "no-store")], body).into_response())
}
