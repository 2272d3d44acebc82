//! `/me`.

use axum::Json;
use axum::response::{IntoResponse, Response};
use libra_api::{Me, Timestamp};
use libra_service::Role;

use super::NoQuery;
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
