//! `/users`.

use axum::extract::State;
use axum::response::Response;
use libra_api::ReassignOwnedRequest;
use libra_proto::admin::{ChangeUserResponse, ListUsersResponse, ReassignOwnedResponse, User};

use super::message::respond;
use super::{Head, NoQuery};
use crate::Api;
use crate::extract::{JsonBody, NoBody, UserPath};
use crate::problem::Problem;

/// Lists the users.
#[utoipa::path(get, path = "/api/v1/users", operation_id = "listUsers", tag = "users",
    responses(
        (status = 200, description = "The users", body = ListUsersResponse),
    ))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let users = api.services().users.users(&caller).await?;
    let answer = ListUsersResponse { users };
    Ok(respond(answer))
}

/// Shows a user. Plain users see only themselves.
#[utoipa::path(get, path = "/api/v1/users/{user}", operation_id = "getUser", tag = "users",
    responses(
        (status = 200, description = "The user", body = User),
        (status = 404, description = "No such user"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    UserPath(user): UserPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let details = api.services().users.user(&caller, user.as_str()).await?;
    Ok(respond(details.user))
}

/// Locks a user out on all ports, and ends their sessions, statements and batches.
#[utoipa::path(post, path = "/api/v1/users/{user}/disable", operation_id = "disableUser", tag = "users",
    params(
        ("force" = Option<bool>, Query, description = "Also accept a user whom Libra has never seen"),
    ),
    responses(
        (status = 200, description = "The user is disabled", body = ChangeUserResponse),
        (status = 404, description = "No such user"),
        (status = 409, description = "The user is the caller"),
    ))]
pub(crate) async fn disable(
    State(api): State<Api>,
    UserPath(user): UserPath,
    head: Head,
    _: NoBody,
) -> Result<Response, Problem> {
    let mut query = head.query(&["force"]);
    let force = query.flag("force");
    query.finish()?;
    let outcome = api
        .services()
        .users
        .disable_user(&head.caller(&api), user.as_str(), force)
        .await?;
    Ok(respond(outcome))
}

/// Lets a disabled user in again, with the tokens that they had.
#[utoipa::path(post, path = "/api/v1/users/{user}/enable", operation_id = "enableUser", tag = "users",
    responses(
        (status = 200, description = "The user is enabled", body = ChangeUserResponse),
        (status = 404, description = "No such user"),
    ))]
pub(crate) async fn enable(
    State(api): State<Api>,
    UserPath(user): UserPath,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    let outcome = api
        .services()
        .users
        .enable_user(&caller, user.as_str())
        .await?;
    Ok(respond(outcome))
}

/// Gives all that a user owns to another one. After a timeout or after `failures`, repeat the request.
#[utoipa::path(post, path = "/api/v1/users/{user}/reassign-owned", operation_id = "reassignOwned", tag = "users",
    request_body = ReassignOwnedRequest,
    responses(
        (status = 200, description = "What was reassigned, and what was not", body = ReassignOwnedResponse),
    ))]
pub(crate) async fn reassign_owned(
    State(api): State<Api>,
    UserPath(user): UserPath,
    head: Head,
    body: JsonBody<ReassignOwnedRequest>,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let outcome = api
        .services()
        .privileges
        .reassign_owned(&head.patient_caller(&api), user.as_str(), &body.value.to)
        .await?;
    Ok(respond(outcome))
}
