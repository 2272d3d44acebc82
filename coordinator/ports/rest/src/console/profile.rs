//! `/statements/{jobId}/profile`: why a statement is slow. The statement's page also shows the profile as a section.

use axum::response::Response;
use libra_api::{PlanStep, Profile, SparkStage, StageTask, readable_bytes, readable_count};
use libra_proto::types::JobId;
use libra_service::ErrorCode;
use maud::{Markup, html};

use super::page::Visit;
use super::parts::{bar, duration, head, job_link, percent};
use crate::extract::StatementPath;
use crate::problem::Problem;

pub(super) async fn show(path: StatementPath, visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let profile = visit
        .api
        .services()
        .statements
        .profile(&visit.caller, path.job, None);
    let content = match profile.await {
        Ok(profile) => html! {
            (explanation(path.job, &profile))
            p { a.more href=(address(path.job)) { "Update" } }
        },
        Err(error) if error.code == ErrorCode::ProfileNotFound => html! {
            div data-final { (title(path.job)) p.muted { (error.message) "." } }
        },
        Err(error) => return Err(error.into()),
    };
    let content = html! { h1 { "Plan" } (content) };
    Ok(visit.page(&path.job.to_string(), "/statements", &content))
}

/// The profile section of a statement's page. If this node has no profile yet, the user can request it from Spark.
pub(super) fn section(job: JobId, profile: Option<&Profile>) -> Markup {
    let address = address(job);
    html! {
        section #profile data-own data-page=(address) {
            @if let Some(profile) = profile { (explanation(job, profile)) } @else {
                p data-final { a.more href=(address) { "Why is it slow?" } }
            }
        }
    }
}

fn address(job: JobId) -> String {
    format!("/statements/{job}/profile")
}

fn title(job: JobId) -> Markup {
    html! { h2 { "Why is " (job_link(job)) " slow?" } }
}

fn explanation(job: JobId, profile: &Profile) -> Markup {
    let times = profile.plan.iter().map(|step| step.time_ms);
    let slowest_ms = times.max().filter(|ms| *ms > 0);
    html! {
        div data-final {
            (title(job))
            p.verdict { (with_names(&profile.slowest_step)) }
            @if let Some(path) = &profile.path { p.muted #path { (with_names(&path.in_words())) } }
            @for insight in &profile.insights {
                div.insight {
                    h3 { (insight.kind.replace('-', " ")) }
                    p { (with_names(&insight.message)) }
                    p { b { "Advice: " } (with_names(&insight.advice)) }
                }
            }
            table.plan {
                (head(&[
                    ("Step, the last one first", ""), ("Rows", "number"), ("Time", "number"), ("Share", "share"),
                    ("Tasks", "number"), ("Longest task", "number"), ("Typical task", "number"),
                    ("Spilled to disk", "number"),
                ]))
                @for step in &profile.plan {
                    (rows(step, profile, Some(step.time_ms) == slowest_ms))
                }
            }
            p.muted {
                "Spark fuses some steps and measures only their combined time. Steps can also run in parallel."
            }
        }
    }
}

/// Renders a table row for each operator of a step. The first row also shows the numbers of the whole step.
fn rows(step: &PlanStep, profile: &Profile, is_slowest: bool) -> Markup {
    let stages = profile.stages.iter();
    let stages = stages.filter(|stage| step.stage_ids.contains(&stage.stage_id));
    let longest = stages.max_by_key(|stage| stage.time_ms);
    let share = percent(step.time_ms, profile.time_ms);
    let colour = if is_slowest { "queued" } else { "running" };
    let mut remarks = step.remarks.clone();
    remarks.retain(|remark| !profile.slowest_step.contains(remark));
    html! {
        tbody data-slowest[is_slowest] {
            @for (index, operator) in step.operators.iter().enumerate() {
                tr {
                    td {
                        div.step {
                            @for _ in 0..step.depth { i {} }
                            div {
                                div.what title=[operator.name.as_ref()] { (with_names(&operator.what)) }
                                @if let Some(detail) = &operator.detail { div.muted { (with_names(detail)) } }
                                @if index == 0 { @for remark in &remarks { div.remark { (with_names(remark)) } } }
                            }
                        }
                    }
                    td.number { @if let Some(rows) = operator.rows { (readable_count(rows)) } }
                    @if index == 0 {
                        @let height = step.operators.len();
                        td.number rowspan=(height) { @if !profile.stages.is_empty() { (duration(step.time_ms)) } }
                        td.share rowspan=(height) { (bar(&format!("{share:.0} %"), &[(colour, share)])) }
                        (tasks(longest, height))
                    }
                }
            }
        }
    }
}

fn tasks(stage: Option<&SparkStage>, height: usize) -> Markup {
    let time = |task: Option<StageTask>| task.map(|task| duration(task.time_ms));
    let values = stage.map(|stage| {
        let spilled = (stage.spill_bytes > 0).then(|| readable_bytes(stage.spill_bytes));
        [
            Some(readable_count(stage.tasks)),
            time(stage.longest_task),
            time(stage.typical_task),
            spilled,
        ]
    });
    html! {
        @for value in values.unwrap_or_default() { td.number rowspan=(height) { (value.unwrap_or_default()) } }
    }
}

/// Renders a text, and formats the names in backticks as code.
fn with_names(text: &str) -> Markup {
    html! {
        @for (index, part) in text.split('`').enumerate() {
            @if index % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}
