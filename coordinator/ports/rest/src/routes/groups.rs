//! `/groups`.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use libra_api::{Group, GroupChange, GroupList};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{Head, OLD_NODE, mark_if_stale};
use crate::Api;
use crate::extract::{NoBody, TextPath};
use crate::problem::Problem;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get))
        .routes(routes!(add, remove))
}

/// Lists the groups, with their members.
#[utoipa::path(get, path = "/api/v1/groups", operation_id = "listGroups", tag = "users",
    params(
        ("stale" = Option<bool>, Query, description = super::STALE),
    ),
    responses(
        (status = 200, description = "The groups", body = GroupList),
        (status = 409, description = OLD_NODE),
    ))]
pub(crate) async fn list(State(api): State<Api>, head: Head) -> Result<Response, Problem> {
    let mut query = head.read_query(&[]);
    let stale = query.flag("stale");
    query.finish()?;
    let caller = head.caller(&api).with_stale_reads(stale);
    let groups = api.service().groups(&caller).await?;
    let answer = GroupList {
        groups: groups.into_iter().map(Into::into).collect(),
    };
    Ok(mark_if_stale(&api, stale, Json(answer).into_response()))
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
        (status = 409, description = OLD_NODE),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    TextPath(group): TextPath<String>,
    head: Head,
) -> Result<Response, Problem> {
    let mut query = head.read_query(&[]);
    let stale = query.flag("stale");
    query.finish()?;
    let caller = head.caller(&api).with_stale_reads(stale);
    let answer = Group::from(api.service().group(&caller, &group).await?);
    Ok(mark_if_stale(&api, stale, Json(answer).into_response()))
}

/// Adds a user to a group. Neither has to exist. It counts for the user's next statement.
#[utoipa::path(put, path = "/api/v1/groups/{group}/members/{user}", operation_id = "addMember", tag = "users",
    params(
        ("group" = String, Path, description = "The group's name", example = "analysts"),
        ("user" = String, Path, description = "The user's name", example = "ann", pattern = "^[A-Za-z0-9._@-]{1,128}$"),
    ),
    responses(
        (status = 200, description = "The user is a member", body = GroupChange),
        (status = 409, description = OLD_NODE),
    ))]
pub(crate) async fn add(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    head: Head,
    _: NoBody,
) -> Result<Json<GroupChange>, Problem> {
    head.query(&[]).finish()?;
    let outcome = api
        .service()
        .add_members(&head.caller(&api), &group, &[user])
        .await?;
    Ok(Json(outcome.into()))
}

/// Removes a user from a group. It counts for the user's next statement.
#[utoipa::path(delete, path = "/api/v1/groups/{group}/members/{user}", operation_id = "removeMember", tag = "users",
    params(
        ("group" = String, Path, description = "The group's name", example = "analysts"),
        ("user" = String, Path, description = "The user's name", example = "ann", pattern = "^[A-Za-z0-9._@-]{1,128}$"),
    ),
    responses(
        (status = 200, description = "The user is no member", body = GroupChange),
        (status = 409, description = "The group comes from elsewhere, the caller would be no admin, or a node is too old"),
    ))]
pub(crate) async fn remove(
    State(api): State<Api>,
    TextPath((group, user)): TextPath<(String, String)>,
    head: Head,
    _: NoBody,
) -> Result<Json<GroupChange>, Problem> {
    head.query(&[]).finish()?;
    let outcome = api
        .service()
        .remove_members(&head.caller(&api), &group, &[user])
        .await?;
    Ok(Json(outcome.into()))
}
