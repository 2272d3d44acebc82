//! `/settings`.

use axum::extract::State;
use axum::response::Response;
use libra_api::ChangeSettingsRequest;
use libra_proto::admin::ListSettingsResponse;

use super::NoQuery;
use super::message::respond;
use crate::Api;
use crate::extract::JsonBody;
use crate::problem::Problem;

/// Lists the settings of the cluster.
#[utoipa::path(get, path = "/api/v1/settings", operation_id = "listSettings", tag = "cluster",
    responses((status = 200, description = "The settings", body = ListSettingsResponse)))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let settings = api.services().cluster.settings(&caller).await?;
    Ok(respond(ListSettingsResponse { settings }))
}

/// Changes settings of the cluster: all given settings, or none if one is not valid.
#[utoipa::path(patch, path = "/api/v1/settings", operation_id = "changeSettings", tag = "cluster",
    request_body = ChangeSettingsRequest,
    responses(
        (status = 200, description = "All settings, as they are now", body = ListSettingsResponse),
        (status = 400, description = "The request is not valid; nothing was changed"),
    ))]
pub(crate) async fn change(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
    body: JsonBody<ChangeSettingsRequest>,
) -> Result<Response, Problem> {
    let ChangeSettingsRequest(changes) = &body.value;
    let (settings, _) = api
        .services()
        .cluster
        .change_settings(&caller, changes)
        .await?;
    Ok(respond(ListSettingsResponse { settings }))
}
