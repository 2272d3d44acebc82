//! `/statements/{jobId}/profile`: why a statement takes its time.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use libra_api::Profile;

use super::NoQuery;
use crate::Api;
use crate::extract::StatementPath;
use crate::problem::Problem;

/// Explains why a statement takes its time.
///
/// Needs Libra's plug-in in Spark. Spark keeps only its latest plans. Those of statements that ran for 1 s or longer are
/// kept as long as the statement.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/profile", operation_id = "getProfile", tag = "statements",
    responses(
        (status = 200, description = "The plan, the slowest step, and advice", body = Profile),
        (status = 404, description = "No such statement, or its plan is not known"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let session = path.session.as_ref();
    let profile = api
        .services()
        .statements
        .profile(&caller, path.job, session)
        .await?;
    Ok(Json(profile).into_response())
}
