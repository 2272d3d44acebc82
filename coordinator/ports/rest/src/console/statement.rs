//! `/statements/{jobId}`: one statement with its result.

use axum::body::Bytes;
use axum::response::Response;
use libra_api::{Rows, StatementResult};
use libra_proto::admin::WaitReason;
use libra_proto::registry::{
    QueryContext, StatementError, StatementRecord, StatementState, Written,
};
use libra_proto::secrets;
use libra_proto::sql::KEYWORDS;
use libra_proto::types::{JobId, SessionId};
use libra_service::{Role, StatementSnapshot, client_of_statement};
use libra_storage::{MAX_SHEET_ROWS, RenderOptions};
use maud::{Markup, html};
use serde_json::value::RawValue;

use super::page::{Visit, redirect_to};
use super::parts::{
    SPARK_BUSY, SPARK_LOST, bar, duration, facts, job_link, percent, statement_state, tags, time,
    times, waiting,
};
use super::pools::running_summary;
use super::privileges::{missing_of, table_path};
use super::profile;
use super::query::statements_with;
use super::sessions::spark_page;
use super::statement_log;
use super::streams;
use super::usage::consumed;
use crate::extract::StatementPath;
use crate::problem::Problem;
use crate::routes::present::{RowOptions, statement_with_rows};

/// Number of rows on the page.
const DEFAULT_ROWS: u64 = 100;
const MAX_ROWS: u64 = 10_000;

pub(super) async fn show(path: StatementPath, visit: Visit) -> Result<Response, Problem> {
    let mut query = visit.head.query(&["rows"]);
    let rows = query.number("rows", &(1..=MAX_ROWS), DEFAULT_ROWS);
    query.finish()?;
    let (services, caller) = (visit.api.services(), &visit.caller);
    let statement = services
        .statements
        .statement(caller, path.job, None)
        .await?;
    let record = &*secrets::redact_statement(&statement.record);
    let row_options = RowOptions {
        rows,
        options: RenderOptions::FOR_PEOPLE,
    };
    let view = statement_with_rows(&visit.api, caller, &statement, row_options).await?;
    let may_change = caller.owns(&record.user);
    let is_own = caller.user().as_str() == record.user;
    let others = if record.state() == StatementState::Queued {
        running_summary(&services.pools.pools(caller).await?)
    } else {
        None
    };
    let profile = services.statements.kept_profile(&statement.record).await?;
    let sees_all = visit.role() != Role::User;
    let question = (!is_own).then(|| format!("Cancel a statement of {}?", record.user));
    // SQLSTATE class 42 has the errors of parser and analyzer. Such a statement has no plan.
    let is_invalid = record
        .error
        .as_ref()
        .is_some_and(|it| it.sql_state.starts_with("42"));
    let has_run = profile.is_some()
        || (record.started_at_ms != 0 && !record.waits_after_skip() && !is_invalid);
    let content = html! {
        div.title data-final[statement.has_ended()] {
            h1 aria-live="polite" { (job_link(statement.job())) " " (statement_state(&statement)) }
            @if may_change && !statement.has_ended() {
                @if record.cancel_requested_at_ms != 0 { span.muted { "is being cancelled" } } @else {
                    form method="post" action={ "/statements/" (statement.job()) "/cancel" } {
                        @if !is_own { input name="reason" placeholder="Reason, for its user" aria-label="Reason" maxlength="250"; " " }
                        button.danger data-confirm=[question] { "Cancel" }
                    }
                }
            }
            @if visit.role() != Role::Viewer {
                a.button.again href={ "/sql?job=" (statement.job()) } { "Open in the editor" }
            }
        }
        (text(&record.code, record.error.as_ref()))
        @if record.state() == StatementState::Cancelled && record.cancel_requested_at_ms != 0 {
            p #cancellation { "It " (record.cancellation()) }
        }
        @if let Some(sentence) = written_after_failure(record) { p #written { b { (sentence) } } }
        @if let Some(error) = &record.error { (failure(error)) }
        (missing_of(&visit, record).await)
        @if let Some(result) = &view.result {
            section #result {
                h2 { "Result " span.muted { (result.row_count) @if result.row_count == 1 { " row" } @else { " rows" } } }
                @if statement.is_past { p.muted { "The rows are no longer kept." } }
                @else if statement.streamed_rows().is_some() { p.muted { "The rows were too many to store. Their client has received them." } }
                @else if may_change { (table(statement.job(), result)) } @else { p.muted { "Only its user can read the result." } }
            }
        }
        (progress(&statement, others, sees_all))
        (sender(record))
        @if record.attempts > 1 { p #attempts { "Its first Spark server was lost. This is the second attempt." } }
        @if record.conflict_reruns > 0 {
            p #reruns { "The write has lost a conflict with another write. It has run " (record.runs()) " times." }
        }
        @if record.recovered {
            p #recovered { "Its Spark server was lost, but the table's log shows that the write was committed." }
        }
        (streams::section(&visit, &view.job_id, &view.streams).await?)
        @if view.cache.hit {
            p #cache {
                @if record.is_coordinator_hit() { "The coordinators answered this query without Spark." } @else { "Spark did not run this query." }
                " It got the result of "
                @if let Some(job) = &view.cache.source_job_id { (job_link(job)) } @else { "an identical query" }
                @if let Some(age) = view.cache.age_seconds { (format!(". The result was {age:.0} s old, which its pool allows.")) }
                @else { ", because its input data has not changed." }
                @if let Some(usage) = &statement.usage { " That saved " (duration(usage.saved_core_ms)) " of core time." }
            }
        } @else if has_run { (profile::section(statement.job(), profile.as_ref())) }
        @if may_change && record.started_at_ms != 0 && !view.cache.hit { (statement_log::section(statement.job())) }
        @if let Some(reason) = &view.cache.miss_reason {
            p.muted #cache-miss { @if view.cache.hit { "Coordinator cache miss: " } @else { "Cache miss: " } (reason) "." }
        }
        @if !statement.policies.is_empty() { (policies(&statement)) }
        @else if let Some(usage) = &statement.usage { (consumed(usage)) }
        (tables(&statement.record))
        (about(&visit, &statement).await)
    };
    Ok(visit.page(&statement.job().to_string(), "/statements", &content))
}

/// Whose statement it is, and what it is for.
fn sender(record: &StatementRecord) -> Markup {
    let link =
        |condition, name: &str| html! { a href=(statements_with(condition, name)) { (name) } };
    let mut known = vec![
        ("User", link("user", &record.user)),
        ("Pool", link("pool", &record.pool)),
        ("Client", html! { (client_of_statement(record)) }),
    ];
    known.extend((!record.proxy.is_empty()).then(|| ("Proxy", html! { (record.proxy) })));
    known.extend(
        record
            .description
            .iter()
            .map(|it| ("Description", html! { (it) })),
    );
    if !record.tags.is_empty() {
        known.push(("Tags", tags(&record.tags)));
    }
    html! { div.about.sender { (facts(&known)) } }
}

/// Lists the policies that applied, and the usage figures that reveal nothing about hidden rows.
fn policies(statement: &StatementSnapshot) -> Markup {
    let mut known = vec![(
        "Applied",
        html! { @for policy in &statement.policies { div { code { (policy) } } } },
    )];
    if let Some(usage) = &statement.usage {
        known.push(("Core time", html! { (duration(usage.core_ms)) }));
        known.push(("Waited for cores", html! { (duration(usage.core_wait_ms)) }));
    }
    html! {
        section.about #policies {
            h2 { "Policies" }
            (facts(&known))
            p.muted { "Libra does not show this statement's byte, task and step metrics, because they could reveal \
                information about hidden rows." }
        }
    }
}

/// Lists the tables that the statement has used.
fn tables(record: &StatementRecord) -> Markup {
    let links = |names: &[String]| {
        html! { @for name in names { a href=(table_path(name)) { code { (name) } } " " } }
    };
    // The record names the targets of a write also if the write has failed.
    let label_of_writes = match record.written() {
        Written::No => "Not changed",
        Written::Unknown => "Possibly changed",
        Written::Yes | Written::Unspecified => "Changed",
    };
    html! {
        @if !record.reads.is_empty() || !record.writes.is_empty() {
            section.about {
                h2 { "Tables" }
                dl {
                    @if !record.reads.is_empty() { dt { "Read" } dd { (links(&record.reads)) } }
                    @if !record.writes.is_empty() { dt { (label_of_writes) } dd { (links(&record.writes)) } }
                }
            }
        }
    }
}

/// Shows why a statement waits, its progress, and its waiting and execution time. `others`: summary of the running
/// statements in all pools. `sees_all`: whether the user may see the statements of all users.
fn progress(statement: &StatementSnapshot, others: Option<String>, sees_all: bool) -> Markup {
    let record = &statement.record;
    let (queued_ms, ran_ms) = times(record);
    let total_ms = queued_ms + ran_ms;
    let is_running = record.state() == StatementState::Running;
    let progress = statement
        .live
        .progress
        .filter(|it| is_running && it.total_tasks > 0);
    let shares = [
        ("queued", percent(queued_ms, total_ms)),
        ("running", percent(ran_ms, total_ms)),
    ];
    html! {
        section.progress {
            @if let Some(why) = waiting(statement) {
                p.waiting {
                    "Waits: " (why) ". "
                    @match statement.waiting_for.as_ref().map_or(0, |it| it.ahead) {
                        _ if is_running => {}
                        0 => "It is first in line in its pool.",
                        1 => "One statement of its pool starts before it.",
                        ahead => { (ahead) " statements of its pool start before it." }
                    }
                    @if let Some(others) = others { " Now " (others) ". " }
                    @if sees_all { a href="/statements?state=running" { "What runs now" } }
                    @if statement.waiting_for.as_ref().is_some_and(|it| it.reason() == WaitReason::Slot) {
                        small { "A Spark server has a fixed number of slots. Each running statement takes one slot." }
                    }
                }
            }
            @if statement.is_spark_busy { p.waiting { (SPARK_BUSY) } }
            @if statement.is_reconnecting() && !statement.has_ended() { p.waiting { (SPARK_LOST) } }
            @if let Some(progress) = progress {
                p {
                    progress max=(progress.total_tasks.max(1)) value=(progress.completed_tasks) aria-label="Tasks done" {}
                    " " (progress.completed_tasks) " of " (progress.total_tasks) " tasks"
                }
            }
            (bar(&format!("waited {}, ran {}", duration(queued_ms), duration(ran_ms)), &shares))
            p.legend {
                span.key data-key="queued" { "waited " (duration(queued_ms)) }
                span.key data-key="running" { "ran " (duration(ran_ms)) }
            }
        }
    }
}

/// Says what a statement that has not succeeded has written.
fn written_after_failure(record: &StatementRecord) -> Option<&'static str> {
    let has_succeeded = record.state() == StatementState::Succeeded;
    record.written().sentence().filter(|_| !has_succeeded)
}

fn failure(error: &StatementError) -> Markup {
    html! {
        section.failure {
            h2 { (error.error_class) " " span.muted { "SQLSTATE " (error.sql_state) } }
            pre { (error.message) }
            @for cause in &error.causes {
                pre { b { "Caused by " (cause.r#type) } "\n" (cause.message) }
            }
        }
    }
}

/// The SQL text, with the position of the error marked. `console.js` adds syntax colours.
fn text(code: &str, error: Option<&StatementError>) -> Markup {
    let parts = error.and_then(|error| {
        let mut contexts = error.query_context.iter();
        let named = contexts.find_map(|context| split_at_error(code, context));
        named.or_else(|| split_at_error(code, &error_position(code, &error.message)?))
    });
    let (before, marked, after) = parts.unwrap_or((code, "", ""));
    html! {
        section.source {
            h2 { "Text" }
            pre.sql tabindex="0" { code data-keywords=(KEYWORDS) { (before) @if !marked.is_empty() { mark { (marked) } } (after) } }
        }
    }
}

/// The position of a syntax error. Spark's parser reports it only in the message, as `(line 1, pos 14)`. The first
/// `pos` is 0.
fn error_position(code: &str, message: &str) -> Option<QueryContext> {
    let (_, place) = message.split_once("(line ")?;
    let (line, place) = place.split_once(", pos ")?;
    let (column, _) = place.split_once(')')?;
    let (line, column) = (line.parse::<usize>().ok()?, column.parse::<usize>().ok()?);
    let before = code.split_inclusive('\n').take(line.checked_sub(1)?);
    let start = before
        .map(|line| line.encode_utf16().count())
        .sum::<usize>()
        + column;
    let rest = code.encode_utf16().skip(start);
    let is_word =
        |unit: &u16| u8::try_from(*unit).is_ok_and(|it| it.is_ascii_alphanumeric() || it == b'_');
    let length = rest.take_while(is_word).count().max(1);
    Some(QueryContext {
        start_index: start.try_into().ok()?,
        stop_index: (start + length - 1).try_into().ok()?,
        ..QueryContext::default()
    })
}

/// Splits a text into the parts before, at and after the position of an error. Spark counts in UTF-16 code units.
fn split_at_error<'a>(
    code: &'a str,
    context: &QueryContext,
) -> Option<(&'a str, &'a str, &'a str)> {
    let start = usize::try_from(context.start_index).ok()?;
    let stop = usize::try_from(context.stop_index).ok()?;
    let mut units = 0;
    let (mut from, mut until) = (None, None);
    for (at, letter) in code.char_indices() {
        if units == start {
            from = Some(at);
        }
        units += letter.len_utf16();
        if units == stop + 1 {
            until = Some(at + letter.len_utf8());
            break;
        }
    }
    let (from, until) = (from?, until?);
    Some((&code[..from], &code[from..until], &code[until..]))
}

fn table(job: JobId, result: &StatementResult) -> Markup {
    let cells = result.rows.as_ref().map(Rows::cells).unwrap_or_default();
    let shown = cells.len() as u64;
    html! {
        @if result.truncated { p.muted { "The query has more rows than its client has asked for. To download all, open it in the editor." } }
        @if let Some(text) = single_text(result, &cells) {
            pre.alone tabindex="0" { (text) }
        } @else if !result.schema.is_empty() {
            div.scroll tabindex="0" role="region" aria-label="First rows" {
                table.result {
                    thead {
                        tr { @for column in &result.schema { th class=[class(&column.kind)] scope="col" title=(column.kind) { (column.name) } } }
                    }
                    tbody {
                        @for row in &cells {
                            tr { @for (cell, column) in row.iter().zip(&result.schema) { (value(cell, &column.kind)) } }
                        }
                    }
                }
            }
            @if shown == 0 && result.row_count > 0 { p.muted { "The stored result cannot be read now." } }
            @if shown > 0 && shown < result.row_count {
                p.muted {
                    "The first " (shown) " rows. " @if !result.truncated { "Downloads have all. " }
                    @if shown < MAX_ROWS {
                        a.more href={ "/statements/" (job) "?rows=" ((shown * 10).min(MAX_ROWS)) "#result" } { "More rows" }
                    }
                }
            }
        }
        @if !result.truncated { p.actions {
            "Download "
            @let formats = ["xlsx", "csv", "arrow", "json"];
            // Excel cannot show more rows.
            @let skipped = usize::from(result.row_count > MAX_SHEET_ROWS);
            @for form in &formats[skipped..] {
                a.button download={ (job) "." (form) } href={ "/statements/" (job) "/result." (form) } { (form) }
            }
        } }
    }
}

/// The CSS class of cells with this data type.
fn class(kind: &str) -> Option<&'static str> {
    let names = ["tinyint", "smallint", "int", "bigint", "float", "double"];
    (names.contains(&kind) || kind.starts_with("decimal")).then_some("number")
}

fn value(cell: &RawValue, kind: &str) -> Markup {
    let json = cell.get();
    if json == "null" {
        return html! { td.null { "null" } };
    }
    let text = serde_json::from_str::<String>(json);
    let text = text.as_deref().unwrap_or(json);
    let class = if has_lines(text) {
        Some("lines")
    } else {
        class(kind)
    };
    html! { td class=[class] { (text) } }
}

fn has_lines(text: &str) -> bool {
    text.trim_end().contains('\n')
}

/// The only value of a result, if it is a text with several lines, such as a query plan.
fn single_text(result: &StatementResult, cells: &[Vec<&RawValue>]) -> Option<String> {
    let ([_], [row], 1) = (&result.schema[..], cells, result.row_count) else {
        return None;
    };
    let text = serde_json::from_str::<String>(row.first()?.get()).ok()?;
    has_lines(&text).then(|| text.trim_end().to_owned())
}

async fn about(visit: &Visit, statement: &StatementSnapshot) -> Markup {
    let record = &statement.record;
    let when = |ms: u64| html! { @if ms == 0 { "–" } @else { (time(ms)) } };
    let node = match record.ended_on_node {
        0 => statement.owner.0,
        ended_on => ended_on,
    };
    let mut known = vec![
        (
            "Session",
            html! { a href={ "/sessions/" (record.session_id) } { (record.session_id) } },
        ),
        ("Node", html! { (node) }),
        ("Accepted", when(record.submitted_at_ms)),
        ("Started", when(record.started_at_ms)),
        ("Ended", when(record.completed_at_ms)),
        (
            "Operation in Spark",
            html! { code { (record.operation_id) } },
        ),
    ];
    if !record.parameters.is_empty() {
        known.push(("Parameters", html! { code { (record.parameters) } }));
    }
    if visit.is_admin()
        && let Ok(session) = record.session_id.parse::<SessionId>()
        && let Ok(session) = visit
            .api
            .services()
            .sessions
            .session(&visit.caller, &session)
            .await
        && let Some(link) = spark_page(&session)
    {
        known.push(("Spark's page", link));
    }
    html! { section.about { h2 { "Details" } (facts(&known)) } }
}

pub(super) async fn cancel(
    path: StatementPath,
    visit: Visit,
    form: Bytes,
) -> Result<Response, Problem> {
    let reason = form_urlencoded::parse(&form).find(|(name, _)| name == "reason");
    let reason = reason.map(|(_, value)| value).unwrap_or_default();
    visit
        .api
        .services()
        .statements
        .cancel_with_reason(&visit.caller, path.job, None, &reason)
        .await?;
    Ok(redirect_to(&format!("/statements/{}", path.job)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_plan_is_shown_as_preformatted_text() {
        let result = |rows: &str, row_count: u64| {
            let json = format!(
                r#"{{"schema": [{{"name": "plan", "type": "string", "nullable": false}}], "truncated": false,
                    "rowCount": {row_count}, "rows": {rows}}}"#
            );
            let result: StatementResult = serde_json::from_str(&json).unwrap();
            table(JobId(1), &result).into_string()
        };
        let plan = result(r#"[["== Plan ==\n*(1) <b>"]]"#, 1);
        assert!(
            plan.contains("<pre class=\"alone\" tabindex=\"0\">== Plan ==\n*(1) &lt;b&gt;</pre>"),
            "{plan}"
        );
        let two = result(r#"[["a\nb"], ["c"]]"#, 2);
        assert!(two.contains("<td class=\"lines\">a\nb</td>"), "{two}");
        assert!(result(r#"[["one line\n"]]"#, 1).contains("<td>"));
    }

    #[test]
    fn a_parse_error_is_highlighted_at_its_line_and_position() {
        let code = "SELECT '𝄞'\nFROM t WEHRE x";
        let marked =
            |message: &str| split_at_error(code, &error_position(code, message)?).map(|it| it.1);
        assert_eq!(
            marked("at or near 'WEHRE' (line 2, pos 7)\n\n== SQL =="),
            Some("WEHRE")
        );
        assert_eq!(marked("(line 1, pos 7)"), Some("'"));
        for message in [
            "",
            "(line 0, pos 1)",
            "(line 9, pos 9)",
            "(line x, pos 1)",
            "(line 1, pos 1",
        ] {
            assert_eq!(marked(message), None, "{message}");
        }
    }

    #[test]
    fn error_ranges_are_counted_in_utf16_code_units() {
        let context = |start_index, stop_index| QueryContext {
            start_index,
            stop_index,
            ..QueryContext::default()
        };
        // The letter 𝄞 has two UTF-16 code units.
        let code = "SELECT '𝄞', xyz";
        assert_eq!(
            split_at_error(code, &context(13, 15)),
            Some(("SELECT '𝄞', ", "xyz", ""))
        );
        for (start, stop) in [(-1, 3), (8, 20), (9, 9), (20, 22), (5, 2)] {
            assert_eq!(
                split_at_error(code, &context(start, stop)),
                None,
                "{start} {stop}"
            );
        }
    }
}
