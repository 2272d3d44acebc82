//! `/statements/{jobId}/log`: the driver's warnings and errors. The statement's page loads them on request.

use axum::response::Response;
use libra_proto::types::JobId;
use libra_service::ErrorCode;
use maud::{Markup, html};

use super::page::Visit;
use super::parts::job_link;
use crate::extract::StatementPath;
use crate::problem::Problem;

pub(super) async fn show(path: StatementPath, visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let statements = &visit.api.services().statements;
    let statement = statements.statement(&visit.caller, path.job, None).await?;
    let lines = match statements
        .log(&visit.caller, &statement)
        .await
        .map(|it| it.texts())
    {
        Ok(lines) if lines.is_empty() => html! { p.muted { "Spark's driver has logged none." } },
        Ok(lines) => html! { pre.sql tabindex="0" { (lines.join("\n")) } },
        Err(error) if error.code == ErrorCode::LogNotFound => {
            html! { p.muted { (error.message) "." } }
        }
        Err(error) => return Err(error.into()),
    };
    let content = html! {
        h1 { "Log" }
        div data-final { h2 { "Warnings and errors of " (job_link(path.job)) } (lines) }
        @if !statement.has_ended() { p { a.more href=(address(path.job)) { "Update" } } }
    };
    Ok(visit.page(&path.job.to_string(), "/statements", &content))
}

/// The log section of a statement's page.
pub(super) fn section(job: JobId) -> Markup {
    let address = address(job);
    html! {
        section #driver-log data-own data-page=(address) {
            p data-final { a.more href=(address) { "Spark's warnings and errors" } }
        }
    }
}

fn address(job: JobId) -> String {
    format!("/statements/{job}/log")
}
