//! `/server-groups`.

use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use libra_api::PutServerGroupRequest;
use libra_proto::admin::{ListServerGroupsResponse, ReplaceServersResponse, ServerGroup};
use libra_service::OtherSettings;

use super::message::respond;
use super::{Head, NoQuery};
use crate::Api;
use crate::extract::{JsonBody, NoBody, ServerGroupPath};
use crate::problem::Problem;

/// Lists the server groups, with their servers.
#[utoipa::path(get, path = "/api/v1/server-groups", operation_id = "listServerGroups", tag = "server groups",
    responses((status = 200, description = "The server groups", body = ListServerGroupsResponse)))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let server_groups = api.services().servers.server_groups(&caller).await?;
    Ok(respond(ListServerGroupsResponse { server_groups }))
}

/// Shows a server group.
#[utoipa::path(get, path = "/api/v1/server-groups/{name}", operation_id = "getServerGroup", tag = "server groups",
    responses(
        (status = 200, description = "The server group", body = ServerGroup),
        (status = 404, description = "No such server group"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    ServerGroupPath(name): ServerGroupPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let group = api.services().servers.server_group(&caller, &name).await?;
    Ok(respond(group))
}

/// Creates a server group, or replaces all its settings.
///
/// Servers with another `config` are replaced. `source` and `sharing` stay unless the body has them.
#[utoipa::path(put, path = "/api/v1/server-groups/{name}", operation_id = "putServerGroup", tag = "server groups",
    request_body = PutServerGroupRequest,
    responses(
        (status = 200, description = "The server group as it is now", body = ServerGroup),
        (status = 201, description = "Created", body = ServerGroup,
            headers(("Location" = String, description = "Its URL"))),
    ))]
pub(crate) async fn put(
    State(api): State<Api>,
    ServerGroupPath(name): ServerGroupPath,
    head: Head,
    body: JsonBody<PutServerGroupRequest>,
) -> Result<Response, Problem> {
    head.query(&[]).finish()?;
    let (caller, given) = (head.caller(&api), body.value.0);
    let outcome = api
        .services()
        .servers
        .put_server_group(&caller, &name, &given, OtherSettings::Reset)
        .await?;
    let group = respond(outcome.server_group);
    if outcome.made {
        let location = [(header::LOCATION, format!("/api/v1/server-groups/{name}"))];
        Ok((StatusCode::CREATED, location, group).into_response())
    } else {
        Ok(group)
    }
}

/// Has the shared and spare servers of a group replaced. The answer does not wait for that.
#[utoipa::path(post, path = "/api/v1/server-groups/{name}/replace", operation_id = "replaceServers",
    tag = "server groups",
    params(
        ("force" = Option<bool>, Query, description =
            "Move sessions off the old servers even if they lose state, and cancel streaming queries"),
    ),
    responses(
        (status = 200, description = "Any shared and spare servers will be replaced", body = ReplaceServersResponse),
        (status = 404, description = "No such server group"),
    ))]
pub(crate) async fn replace(
    State(api): State<Api>,
    ServerGroupPath(name): ServerGroupPath,
    head: Head,
    _: NoBody,
) -> Result<Response, Problem> {
    let mut query = head.query(&["force"]);
    let force = query.flag("force");
    query.finish()?;
    let caller = head.caller(&api);
    let outcome = api
        .services()
        .servers
        .replace_servers(&caller, &name, force)
        .await?;
    Ok(respond(outcome))
}

/// Deletes a server group, closes its sessions and ends its servers.
///
/// `default` gets the settings of the node's file instead.
#[utoipa::path(delete, path = "/api/v1/server-groups/{name}", operation_id = "deleteServerGroup",
    tag = "server groups",
    responses(
        (status = 204, description = "Deleted"),
        (status = 404, description = "No such server group"),
        (status = 409, description = "A pool uses the group, or the group still has statements"),
    ))]
pub(crate) async fn delete(
    State(api): State<Api>,
    ServerGroupPath(name): ServerGroupPath,
    NoQuery(caller): NoQuery,
    _: NoBody,
) -> Result<Response, Problem> {
    api.services()
        .servers
        .remove_server_group(&caller, &name)
        .await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
