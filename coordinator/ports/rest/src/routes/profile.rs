//! `/statements/{jobId}/profile`: why a statement takes its time.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use libra_api::Profile;

use super::{Head, mark_if_stale};
use crate::Api;
use crate::extract::StatementPath;
use crate::problem::Problem;

/// Explains why a statement takes its time.
///
/// Needs Libra's plug-in in Spark. Spark keeps only its latest plans. Those of statements that ran for 1 s or longer are
/// kept as long as the statement.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/profile", operation_id = "getProfile", tag = "statements",
    params(
        ("sessionId" = String, Path, description = "The session's id", example = "default"),
        ("jobId" = String, Path, description = "The statement's id", example = "job-17"),
        ("stale" = Option<bool>, Query, description = super::STALE),
    ),
    responses(
        (status = 200, description = "The plan, and the slowest step", body = Profile),
        (status = 404, description = "No such statement, or its plan is not known"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    head: Head,
) -> Result<Response, Problem> {
    let (caller, stale) = head.reader(&api)?;
    let session = path.session.as_ref();
    let profile = api
        .services()
        .statements
        .profile(&caller, path.job, session)
        .await?;
    Ok(mark_if_stale(&api, stale, Json(profile).into_response()))
}
