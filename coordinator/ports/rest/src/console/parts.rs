//! HTML elements that several pages use.

use std::borrow::Cow;
use std::fmt::Display;

use chrono::{DateTime, Utc};
pub(super) use libra_api::readable_duration as duration;
use libra_api::{Timestamp, readable_bytes};
use libra_proto::admin::WaitReason;
use libra_proto::registry::{StatementError, StatementRecord, StatementState, Written};
use libra_proto::secrets;
use libra_proto::text::truncated;
use libra_service::clock::now_ms;
use libra_service::{StatementSnapshot, client_of_statement, without_dbt_comment};
use maud::{Markup, html};
use serde::Serialize;
use serde_json::json;

use super::query::statements_with;

/// Lists show at most this many characters of a statement or an error.
const MAX_EXCERPT_CHARS: usize = 200;

/// The note that is shown for a statement that has ended but still keeps its slot.
pub(super) const SPARK_BUSY: &str =
    "Spark is still running this statement. Its slot stays in use until its tasks have ended.";

/// The note for a statement that clients see as running, although Spark is gone.
pub(super) const SPARK_LOST: &str =
    "The statement has lost its connection to Spark, and is waiting to reconnect.";

/// A point in time. `console.js` converts it to the browser's time zone.
pub(super) fn time(ms: u64) -> Markup {
    html! { time datetime=(Timestamp::at(ms)) { (utc(ms).format("%Y-%m-%d %H:%M:%S UTC")) } }
}

pub(super) fn utc(ms: u64) -> DateTime<Utc> {
    i64::try_from(ms)
        .ok()
        .and_then(DateTime::from_timestamp_millis)
        .unwrap_or_default()
}

/// The tags of a statement. Each links to all statements with it.
pub(super) fn tags(tags: &[String]) -> Markup {
    html! { @for tag in tags { a.tag href=(statements_with("tag", tag)) { (tag) } " " } }
}

/// How long a statement has waited and how long it has run, both in ms.
pub(super) fn times(record: &StatementRecord) -> (u64, u64) {
    let end_ms = match record.completed_at_ms {
        0 => now_ms(),
        completed_at_ms => completed_at_ms,
    };
    let start_ms = match record.started_at_ms {
        0 => end_ms,
        started_at_ms => started_at_ms,
    };
    (
        start_ms.saturating_sub(record.submitted_at_ms),
        end_ms.saturating_sub(start_ms),
    )
}

/// A hidden field of a form.
pub(super) fn hidden(name: &str, value: impl Display) -> Markup {
    html! { input type="hidden" name=(name) value=(value); }
}

/// A link to the page of a statement.
pub(super) fn job_link(job: impl Display) -> Markup {
    html! { a href={ "/statements/" (job) } { (job) } }
}

/// The word that the API has for the value of an enum.
pub(super) fn word(value: impl Serialize) -> String {
    json!(value).as_str().unwrap_or("unknown").to_owned()
}

/// A state, as a coloured word.
pub(super) fn state(label: &str) -> Markup {
    html! { span.state data-state=(label) { (label) } }
}

/// The beginning of a text, on one line.
pub(super) fn excerpt(text: &str) -> String {
    let words: Vec<_> = text.split_whitespace().take(MAX_EXCERPT_CHARS).collect();
    truncated(&words.join(" "), MAX_EXCERPT_CHARS)
}

/// The beginning of a statement's text, on one line.
pub(super) fn code_excerpt(record: &StatementRecord) -> String {
    excerpt(without_dbt_comment(&record.code))
}

/// The state of a statement. The API calls a started statement `running` even while it waits for a core or a lock.
pub(super) fn statement_state(statement: &StatementSnapshot) -> Markup {
    match statement.record.state() {
        StatementState::Running if statement.waiting_for.is_some() => state("waiting"),
        other => state(other.label()),
    }
}

/// The class of an error and the first line of its message.
pub(super) fn error_line(error: &StatementError) -> Markup {
    let first = error.message.lines().next().unwrap_or_default();
    // Spark's messages begin with the class, which is already shown.
    let class = format!("[{}]", error.error_class);
    let first = first.strip_prefix(&class).unwrap_or(first);
    html! { span.error { b { (error.error_class) } " " (excerpt(first)) } }
}

/// Why a statement waits. `None` if it does not wait.
pub(crate) fn waiting(statement: &StatementSnapshot) -> Option<Cow<'static, str>> {
    let waiting_for = statement.waiting_for.as_ref()?;
    let with_message = |why: &str| {
        let text = format!("{why}: {}", waiting_for.message);
        Some(text.trim_end_matches(": ").to_owned().into())
    };
    let in_use = |subject: &str| {
        let users = match &waiting_for.job_ids[..] {
            [] => "others".to_owned(),
            jobs => jobs.join(", "),
        };
        with_message(&format!("{subject} in use by {users}"))
    };
    let why = match waiting_for.reason() {
        WaitReason::SparkBusy => {
            let jobs = waiting_for.job_ids.join(", ");
            return Some(
                format!("Spark is still running tasks of {jobs} (already ended in Libra)").into(),
            );
        }
        WaitReason::Table => return in_use(&format!("table {} is", waiting_for.table)),
        WaitReason::Core => return in_use("the cores are"),
        WaitReason::SharedWork => {
            return in_use("work that it shares, such as a table's log or a cache, is");
        }
        WaitReason::ServerStarting => return with_message("it needs a new Spark server"),
        WaitReason::GroupAtMax => {
            return with_message("its server group is not allowed to start more servers");
        }
        WaitReason::Recovery => return with_message("its Spark server was lost during the commit"),
        WaitReason::NoCapacity => {
            return with_message("Spark's cluster has no capacity for a server");
        }
        WaitReason::Slot | WaitReason::SparkUnreachable if !waiting_for.message.is_empty() => {
            return Some(waiting_for.message.clone().into());
        }
        WaitReason::Unspecified | WaitReason::Slot => "all slots are taken",
        WaitReason::PoolLimit => "its pool has reached its limit of running statements",
        WaitReason::EarlierStatement => "an earlier statement of its session has not ended",
        WaitReason::EqualQuery => {
            "it will get the result of an identical query that is still running"
        }
        WaitReason::PoolPaused => "an administrator has paused its pool",
        WaitReason::SessionStarting => "its session is starting",
        WaitReason::SparkUnreachable => "Spark does not answer; Libra keeps retrying",
    };
    Some(why.into())
}

/// The head of a table. Each column has a name and a CSS class, which can be empty.
pub(super) fn head(columns: &[(&str, &str)]) -> Markup {
    html! {
        thead { tr {
            @for (name, class) in columns {
                th scope="col" class=[(!class.is_empty()).then_some(class)] { (name) }
            }
        } }
    }
}

/// A table of statements.
pub(super) fn statements(statements: &[StatementSnapshot]) -> Markup {
    if statements.is_empty() {
        return html! { p.empty { "No statements." } };
    }
    html! {
        table.statements.stacked {
            (head(&[
                ("Id", ""), ("Accepted", ""), ("State", ""), ("User, client", ""), ("Pool", ""), ("Duration", "number"),
                ("Core time", "number"), ("Statement", ""),
            ]))
            tbody { @for statement in statements { (row(statement)) } }
        }
    }
}

fn row(statement: &StatementSnapshot) -> Markup {
    let record = &*secrets::redact_statement(&statement.record);
    let job = statement.job();
    let (queued_ms, ran_ms) = times(record);
    let is_queued = record.state() == StatementState::Queued;
    let text = code_excerpt(record);
    let progress = statement
        .live
        .progress
        .filter(|it| record.state() == StatementState::Running && it.total_tasks > 0);
    html! {
        tr id=(job) {
            td.short { (job_link(job)) }
            td { small { (time(record.submitted_at_ms)) } }
            td.short { (statement_state(statement)) }
            td.sent-by { (record.user) " " small { (client_of_statement(record)) } }
            td.short data-label="Pool" { (record.pool) }
            td.number title={ "waited " (duration(queued_ms)) ", ran " (duration(ran_ms)) } {
                @if is_queued { span.muted { "waits " (duration(queued_ms)) } } @else { (duration(ran_ms)) }
            }
            td.number data-label="Core time" title=[statement.usage.as_ref().map(|it| format!("{} read", readable_bytes(it.read_bytes)))] {
                @if record.cache_source().is_some() { span.muted { "cached" } }
                @else if let Some(usage) = &statement.usage { (duration(usage.core_ms)) }
            }
            td.text {
                div {
                    @if let Some(description) = &record.description { (excerpt(description)) " " }
                    (tags(&record.tags))
                    @if !text.is_empty() { a href={ "/statements/" (job) } { code { (text) } } }
                }
                @if let Some(error) = &record.error { (error_line(error)) }
                @if record.written() == Written::Unknown { span.error { "It may have changed data." } }
                @if let Some(why) = waiting(statement) { span.muted { "Waits: " (why) } }
                @if statement.is_reconnecting() && !statement.has_ended() { span.error { (SPARK_LOST) } }
                @if statement.is_spark_busy { span.muted { (SPARK_BUSY) } }
                @if let Some(progress) = progress {
                    span.muted { (progress.completed_tasks) " of " (progress.total_tasks) " tasks" }
                }
            }
        }
    }
}

/// A horizontal bar. Each part has a CSS class, and a width in percent.
pub(super) fn bar(label: &str, parts: &[(&str, f64)]) -> Markup {
    let mut left = 0.0;
    let placed = parts.iter().map(|(class, width)| {
        let from = left;
        left = (from + width).min(100.0);
        (*class, from, left - from)
    });
    let placed: Vec<_> = placed.collect();
    html! {
        svg.bar role="img" aria-label=(label) viewBox="0 0 100 10" preserveAspectRatio="none" {
            rect.track width="100" height="10" {}
            @for (class, from, width) in placed {
                rect class=(class) x=(format!("{from:.2}")) width=(format!("{width:.2}")) height="10" {}
            }
        }
    }
}

/// A list of names and values.
pub(super) fn facts(facts: &[(&str, Markup)]) -> Markup {
    html! {
        dl.facts { @for (name, value) in facts { div { dt { (name) } dd { (value) } } } }
    }
}

/// `part` of `whole` in percent.
pub(super) fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 {
        0.0
    } else {
        part as f64 * 100.0 / whole as f64
    }
}
