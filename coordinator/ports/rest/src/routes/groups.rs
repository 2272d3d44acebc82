//! `/groups`.

use axum::extract::State;
use axum::response::Response;
use libra_proto::admin::{ChangeGroupResponse, Group, ListGroupsResponse};

use super::NoQuery;
use super::message::respond;
use crate::Api;
use crate::extract::{NoBody, TextPath};
use crate::problem::Problem;

/// Lists the groups, with their members.
#[utoipa::path(get, path = "/api/v1/groups", operation_id = "listGroups", tag = "users",
    responses(
        (status = 200, description = "The groups", body = ListGroupsResponse),
    ))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let groups = api.services().users.groups(&caller).await?;
    let answer = ListGroupsResponse { groups };
    Ok(respond(answer))
}

/// Shows a group.
#[utoipa::path(get, path = "/api/v1/groups/{group}", operation_id = "getGroup", tag = "users",
    responses(
        (status = 200, description = "The group", body = Group),
        (status = 404, description = "No such group"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    TextPath(group): TextPath<String>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let answer = api.services().users.group(&caller, &group).await?;
    Ok(respond(answer))
}

/// Adds a user to a group. Neither has to exist. It counts for the user's next statement.
#[utoipa::path(put, path = "/api/v1/groups/{group}/members/{user}", operation_id = "addMember", tag = "users",
    responses(
        (status = 200, description = "The user is a member", body = ChangeGroupResponse),
    ))]
pub(crate) async fn add(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    let outcome = api
        .services()
        .users
        .add_members(&caller, &group, &[user])
        .await?;
    Ok(respond(outcome))
}

/// Removes a user from a group. It counts for the user's next statement.
#[utoipa::path(delete, path = "/api/v1/groups/{group}/members/{user}", operation_id = "removeMember", tag = "users",
    responses(
        (status = 200, description = "The user is no longer a member", body = ChangeGroupResponse),
        (status = 409, description = "The membership is managed externally, or the caller would lose the admin role"),
    ))]
pub(crate) async fn remove(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    let outcome = api
        .services()
        .users
        .remove_members(&caller, &group, &[user])
        .await?;
    Ok(respond(outcome))
}
