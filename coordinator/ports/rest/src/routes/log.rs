//! `/statements/{jobId}/log`: the driver's warnings and errors for a statement.

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use libra_api::StatementLog;

use super::NoQuery;
use crate::Api;
use crate::extract::StatementPath;
use crate::problem::Problem;

/// Reads the warnings and errors that Spark's driver has logged for a statement.
///
/// Needs Libra's plug-in in Spark. Lines can quote data, so only those who may read the result get them. The logs of
/// statements that failed, or ran for 1 s or longer, are kept as long as the statement.
#[utoipa::path(get, path = "/api/v1/sessions/{sessionId}/statements/{jobId}/log", operation_id = "getStatementLog", tag = "statements",
    responses(
        (status = 200, description = "The last 100 lines, at most", body = StatementLog),
        (status = 404, description = "No such statement, or its log is not known"),
    ))]
pub(crate) async fn get(
    State(api): State<Api>,
    path: StatementPath,
    NoQuery(caller): NoQuery,
) -> Result<Response, Problem> {
    let (statements, session) = (&api.services().statements, path.session.as_ref());
    let statement = statements.statement(&caller, path.job, session).await?;
    Ok(Json(statements.log(&caller, &statement).await?).into_response())
}
