//! `/groups`.

use axum::extract::State;
use axum::response::Response;
use libra_proto::admin::{ChangeGroupResponse, Group, ListGroupsResponse};

use super::message::respond;
use super::{Head, mark_if_stale};
use crate::Api;
use crate::extract::{NoBody, TextPath};
use crate::problem::Problem;

/// Lists the groups, with their members.
#[utoipa::path(get, path = "/api/v1/groups", operation_id = "listGroups", tag = "users",
    params(
        ("stale" = Option<bool>, Query, description = super::STALE),
    ),
    responses(
        (status = 200, description = "The groups", body = ListGroupsResponse),
    ))]
pub(crate) async fn list(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let (caller, stale) = head.reader(&api)?;
    let groups = api.services().users.groups(&caller).await?;
    let answer = ListGroupsResponse { groups };
    Ok(mark_if_stale(&api, stale, respond(answer)))
}

/// Shows a group.
#[utoipa::path(get, path = "/api/v1/groups/{group}", operation_id = "getGroup", tag = "users",
    params(
        ("group" = String, Path, description = "The group's name", example = "analysts"),
        ("stale" = Option<bool>, Query, description = super::STALE),
    ),
    responses(
        (status = 200, description = "The group", body = Group),
        (status = 404, description = "No such group"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    TextPath(group): TextPath<String>,
    head: Head,
) -> Result<Response, Problem> {
    let (caller, stale) = head.reader(&api)?;
    let answer = api.services().users.group(&caller, &group).await?;
    Ok(mark_if_stale(&api, stale, respond(answer)))
}

/// Adds a user to a group. Neither has to exist. It counts for the user's next statement.
#[utoipa::path(put, path = "/api/v1/groups/{group}/members/{user}", operation_id = "addMember", tag = "users",
    params(
        ("group" = String, Path, description = "The group's name", example = "analysts"),
        ("user" = String, Path, description = "The user's name", example = "ann", pattern = "^[A-Za-z0-9._@-]{1,128}$"),
    ),
    responses(
        (status = 200, description = "The user is a member", body = ChangeGroupResponse),
    ))]
pub(crate) async fn add(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    head: Head,
    _: NoBody,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let outcome = api
        .services()
        .users
        .add_members(&head.caller(&api), &group, &[user])
        .await?;
    Ok(respond(outcome))
}

/// Removes a user from a group. It counts for the user's next statement.
#[utoipa::path(delete, path = "/api/v1/groups/{group}/members/{user}", operation_id = "removeMember", tag = "users",
    params(
        ("group" = String, Path, description = "The group's name", example = "analysts"),
        ("user" = String, Path, description = "The user's name", example = "ann", pattern = "^[A-Za-z0-9._@-]{1,128}$"),
    ),
    responses(
        (status = 200, description = "The user is no member", body = ChangeGroupResponse),
        (status = 409, description = "The group comes from elsewhere, or the caller would be no admin"),
    ))]
pub(crate) async fn remove(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    head: Head,
    _: NoBody,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let outcome = api
        .services()
        .users
        .remove_members(&head.caller(&api), &group, &[user])
        .await?;
    Ok(respond(outcome))
}
