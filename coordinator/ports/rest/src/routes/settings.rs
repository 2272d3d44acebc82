//! `/settings`.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use libra_api::{ChangeSettingsRequest, Setting, SettingList};
use libra_proto::admin;

use super::NoQuery;
use crate::Api;
use crate::extract::JsonBody;
use crate::problem::Problem;

/// Lists the settings of the cluster.
#[utoipa::path(get, path = "/api/v1/settings", operation_id = "listSettings", tag = "cluster",
    responses((status = 200, description = "The settings", body = SettingList)))]
pub(crate) async fn list(
    State(api): State<Api>,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    Ok(view(&api.services().cluster.settings(&caller).await?).into_response())
}

/// Changes settings of the cluster: all given settings, or none if one is not valid.
#[utoipa::path(patch, path = "/api/v1/settings", operation_id = "changeSettings", tag = "cluster",
    request_body = ChangeSettingsRequest,
    responses(
        (status = 200, description = "All settings, as they are now", body = SettingList),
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
    Ok(view(&settings).into_response())
}

fn view(settings: &[admin::Setting]) -> Json<SettingList> {
    let settings = settings.iter().map(Setting::from).collect();
    Json(SettingList { settings })
}
