//! `/batches`: programs that users have submitted, and the page of one batch with its output.

use axum::response::Response;
use libra_api::{Batch, BatchState, Restart};
use libra_proto::registry::Usage;
use libra_proto::types::BatchId;
use libra_service::Role;
use libra_service::clock::now_ms;
use maud::{Markup, html};

use super::listing::PAGE_ROWS;
use super::page::{Visit, redirect_to};
use super::parts::{duration, facts, head, state, time};
use super::query::{of_form, with_parameters};
use super::streams;
use super::usage::consumed;
use crate::extract::BatchPath;
use crate::problem::Problem;

/// The page shows at most this many bytes from the end of a log.
const SHOWN_LOG_BYTES: u64 = 64 << 10;

pub(super) async fn list(visit: Visit) -> Result<Response, Problem> {
    let uri = visit.head.uri();
    let mut query = of_form(uri, &["state", "pool", "user", "after"]);
    let states = BatchState::ALL.map(|state| (state.label(), state));
    let filter = query.batch_filter();
    let after = query.parsed::<BatchId>("after", "a batch id, `batch-` and a number");
    query.finish()?;
    let services = visit.api.services();
    let page = services
        .batches
        .batches(&visit.caller, &filter, after, PAGE_ROWS)
        .await?;
    let content = html! {
        h1 { "Batches" }
        nav.views aria-label="States" {
            a href=(with_parameters(uri, &[("state", ""), ("after", "")])) aria-current=[filter.state.is_none().then_some("true")] { "All" }
            @for (name, value) in &states {
                a href=(with_parameters(uri, &[("state", name), ("after", "")])) aria-current=[(filter.state == Some(*value)).then_some("true")] { (name) }
            }
        }
        @if page.batches.is_empty() {
            p.empty { "No batches. " code { "libra submit job.py" } " starts one." }
        } @else {
            section { (table(&page.batches)) }
        }
        @if let Some(next) = &page.next {
            nav.pages aria-label="More" { a rel="next" href=(with_parameters(uri, &[("after", next)])) { "Next page" } }
        }
    };
    Ok(visit.page("Batches", "/batches", &content))
}

/// A table of batches.
pub(super) fn table(batches: &[Batch]) -> Markup {
    html! {
        table.statements.stacked {
            (head(&[
                ("Id, accepted", ""), ("State", ""), ("User", ""), ("Pool", ""), ("Duration", "number"),
                ("Core time", "number"), ("Program", ""),
            ]))
            tbody { @for batch in batches { (row(batch)) } }
        }
    }
}

fn row(batch: &Batch) -> Markup {
    let (waited_ms, ran_ms) = times(batch);
    html! {
        tr id=(batch.batch_id) {
            td.short { a href={ "/batches/" (batch.batch_id) } { (batch.batch_id) } " " small { (time(batch.submitted_at.millis())) } }
            td { (state(batch.state.label())) @if batch.attempts > 1 { " " small { "attempt " (batch.attempts) } } }
            td { (batch.user) }
            td.short data-label="Pool" { (batch.pool) }
            td.number title={ "waited " (duration(waited_ms)) ", ran " (duration(ran_ms)) } {
                @if batch.started_at.is_none() { span.muted { "waits " (duration(waited_ms)) } } @else { (duration(ran_ms)) }
            }
            td.number data-label="Core time" { @if batch.usage.tasks > 0 { (duration(Usage::from(batch.usage).core_ms)) } }
            td.text {
                a href={ "/batches/" (batch.batch_id) } { (batch.name.as_ref().unwrap_or(&batch.file)) }
                @if let Some(error) = &batch.error {
                    span.error { b { (error.error_class) } " " (error.message.lines().next().unwrap_or_default()) }
                }
                @if let Some(reason) = &batch.waits_for { span.muted { "Waits: " (reason) } }
            }
        }
    }
}

/// One line for the overview.
pub(super) fn brief_row(batch: &Batch) -> Markup {
    let (waited_ms, ran_ms) = times(batch);
    html! {
        tr id=(batch.batch_id) {
            td.text { a href={ "/batches/" (batch.batch_id) } { (batch.name.as_ref().unwrap_or(&batch.file)) } }
            td.word title=(batch.user) { (batch.user) }
            td title=[&batch.waits_for] { (state(batch.state.label())) }
            td.number { (duration(if batch.started_at.is_some() { ran_ms } else { waited_ms })) }
        }
    }
}

/// How long a batch has waited and how long it has run, both in ms.
fn times(batch: &Batch) -> (u64, u64) {
    let end_ms = batch.completed_at.map_or_else(now_ms, |at| at.millis());
    let start_ms = batch.started_at.map_or(end_ms, |at| at.millis());
    (
        start_ms.saturating_sub(batch.submitted_at.millis()),
        end_ms.saturating_sub(start_ms),
    )
}

pub(super) async fn show(BatchPath(id): BatchPath, visit: Visit) -> Result<Response, Problem> {
    visit.head.query(&[]).finish()?;
    let (services, caller) = (visit.api.services(), &visit.caller);
    let batch = services
        .batches
        .batch(caller, id, tokio::time::Instant::now())
        .await?;
    let streams = streams::section(&visit, &batch.batch_id, &batch.streams).await?;
    let may_change = caller.owns(&batch.user);
    let log = if may_change {
        Some(
            services
                .batches
                .batch_log_end(caller, id, SHOWN_LOG_BYTES)
                .await,
        )
    } else {
        None
    };
    let is_own = caller.user().as_str() == batch.user;
    let question = (!is_own).then(|| format!("Cancel a batch of {}?", batch.user));
    let content = html! {
        div.title data-final[batch.state.has_ended()] {
            h1 aria-live="polite" { (batch.batch_id) " " (state(batch.state.label())) }
            @if may_change && !batch.state.has_ended() {
                @if batch.cancel_requested_at.is_some() { span.muted { "is being cancelled" } } @else {
                    form method="post" action={ "/batches/" (id) "/cancel" } {
                        button.danger data-confirm=[question] { "Cancel" }
                    }
                }
            }
        }
        @if let Some(reason) = &batch.waits_for { p.waiting { "Waits: " (reason) } }
        @if let Some(error) = &batch.error {
            section.failure { h2 { (error.error_class) } pre { (error.message) } }
        }
        @if let Some(at) = batch.restart_at { p.waiting { "Restarts in " (duration(at.millis().saturating_sub(now_ms()))) } }
        @if let Some(cause) = &batch.restart_cause {
            section.failure { h2 { "Cause of the last restart" } pre { (cause.message) } }
        }
        (streams)
        (about(&batch, visit.role() != Role::User))
        section.source {
            h2 { "Output" }
            @match log {
                None => p.muted { "Only its user can read the output." }
                Some(Err(error)) => p.muted { "The output cannot be read now: " (error.message) }
                Some(Ok((from, end))) => { (output(id, from, &end)) }
            }
        }
        @if batch.usage.tasks > 0 { (consumed(&batch.usage.into())) }
    };
    Ok(visit.page(&batch.batch_id, "/batches", &content))
}

/// Shows the last part of a log. `from` is the position in the log of the part's first byte.
fn output(id: BatchId, from: u64, end: &[u8]) -> Markup {
    let text = String::from_utf8_lossy(end);
    // The first line is not complete.
    let cut = if from > 0 {
        text.split_once('\n')
    } else {
        None
    };
    let text = cut.map_or(&*text, |(_, rest)| rest);
    html! {
        @if text.is_empty() { p.empty { "None yet." } } @else {
            @if from > 0 { p.muted { "Only the end of the output is shown. Download the file to see all of it." } }
            pre.sql tabindex="0" { (text) }
            p.actions {
                a.button download={ (id) ".log" } href={ "/api/v1/batches/" (id) "/log" } { "Download" }
            }
        }
    }
}

fn about(batch: &Batch, sees_address: bool) -> Markup {
    let text = |text: &str| html! { (text) };
    let mut known = vec![("Program", html! { code { (batch.file) } })];
    if let Some(class) = &batch.class_name {
        known.push(("Main class", html! { code { (class) } }));
    }
    if !batch.args.is_empty() {
        known.push(("Arguments", html! { code { (batch.args.join(" ")) } }));
    }
    known.push(("User", text(&batch.user)));
    known.push(("Pool", text(&batch.pool)));
    let (waited_ms, ran_ms) = times(batch);
    known.push(("Accepted", time(batch.submitted_at.millis())));
    known.push(("Waited", text(&duration(waited_ms))));
    if batch.started_at.is_some() {
        known.push(("Ran", text(&duration(ran_ms))));
    }
    if batch.restart == Restart::OnFailure {
        let limit = batch
            .max_restarts
            .map(|max| format!(", at most {max}"))
            .unwrap_or_default();
        known.push(("Restarts", text(&format!("on failure{limit}"))));
        known.push(("Attempts", html! { (batch.attempts) }));
    }
    if let Some(code) = batch.exit_code {
        known.push(("Exit code", html! { (code) }));
    }
    if let Some(id) = &batch.application_id {
        known.push(("Application", text(id)));
    }
    let url = batch.ui_url.as_ref().filter(|_| sees_address);
    if let Some(url) = url.filter(|url| url.starts_with("http")) {
        let link = html! { a href=(url) rel="noreferrer" target="_blank" { (url) } };
        known.push(("Spark's page", link));
    }
    for (key, value) in &batch.conf {
        known.push(("Setting", html! { code { (key) "=" (value) } }));
    }
    html! { section.about { h2 { "About" } (facts(&known)) } }
}

pub(super) async fn cancel(BatchPath(id): BatchPath, visit: Visit) -> Result<Response, Problem> {
    let services = visit.api.services();
    services.batches.cancel_batch(&visit.caller, id).await?;
    Ok(redirect_to(&format!("/batches/{id}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_output_starts_at_a_line_boundary() {
        let page = output(BatchId(1), 100, b"half a line\n<b>next</b>\n").into_string();
        assert!(page.contains("&lt;b&gt;next"), "{page}");
        assert!(!page.contains("half") && !page.contains("<b>"), "{page}");
        let page = output(BatchId(1), 0, b"only").into_string();
        assert!(page.contains("only"), "{page}");
    }
}
