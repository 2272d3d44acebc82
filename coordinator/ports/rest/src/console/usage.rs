//! `/usage`: what statements have consumed in Spark, by user, pool or tag.

use std::time::SystemTime;

use axum::extract::State;
use axum::response::Response;
use chrono::{DateTime, Datelike as _, Months, NaiveDate, Utc};
use libra_api::readable_bytes;
use libra_proto::registry::Usage;
use libra_service::ReuseSummary;
use libra_storage::history::NamedUsage;
use maud::{Markup, html};

use super::page::Visit;
use super::parts::{bar, duration, facts, head, percent};
use super::query::{of_form, statements_with, with_parameters};
use crate::Api;
use crate::extract::accept::CSV;
use crate::problem::Problem;
use crate::routes::AnyHead;
use crate::routes::usage::{BY, PARAMETERS, in_format, selection};

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let uri = visit.head.uri();
    let mut query = of_form(uri, &PARAMETERS);
    let (by, period_ms) = selection(&mut query);
    query.finish()?;
    let (since, until) = (day(period_ms.start), day(period_ms.end));
    let word = BY.iter().find(|(_, it)| *it == by);
    let word = word.map_or("", |(word, _)| *word);
    let service = visit.api.service();
    let usage = service.usage(&visit.caller, by, period_ms).await?;
    let summary = service.reuse_summary(&visit.caller).await?;
    let today = DateTime::<Utc>::from(SystemTime::now()).date_naive();
    let content = html! {
        h1 { "Usage" }
        form.search method="get" action="/usage" {
            input type="hidden" name="by" value=(word);
            label { "From (UTC)" input type="date" name="since" value=[since]; }
            label { "Before" input type="date" name="until" value=[until]; }
            button { "Show" }
        }
        nav.views aria-label="Periods" {
            @for (name, since, until) in periods(today) {
                a href=(with_parameters(uri, &[("since", &since), ("until", &until)])) { (name) }
            }
        }
        nav.views aria-label="Views" {
            @for (name, it) in BY {
                @let is_this = (it == by).then_some("true");
                a href=(with_parameters(uri, &[("by", name)])) aria-current=[is_this] { "By " (name) }
            }
        }
        section { (table(word, &usage)) }
        p.muted {
            "A statement counts some seconds after its end. Libra's plug-in in Spark measures it. "
            a href={ "/usage.csv" (with_parameters(uri, &[])) } download="usage.csv" { "Download as CSV" }
        }
        (reuse(&summary))
    };
    Ok(visit.page("Usage", "/usage", &content))
}

pub(super) async fn csv(
    State(api): State<Api>,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    in_format(&api, &head, CSV).await
}

/// Shows the sums as a table. `by` names the search condition that finds the statements of a row.
fn table(by: &str, sums: &[NamedUsage]) -> Markup {
    let total_ms: u64 = sums.iter().map(|sum| sum.usage.core_ms).sum();
    html! {
        @if sums.is_empty() { p.empty { "No statements." } } @else {
            table {
                (head(&[
                    ("Name", ""), ("Share of the core time", "wide"), ("Core time", "number"), ("Read", "number"),
                    ("Written", "number"), ("Shuffled", "number"), ("Spilled", "number"), ("Tasks", "number"),
                    ("Failed tasks", "number"), ("Statements", "number"), ("Reused", "number"),
                ]))
                tbody {
                    @for NamedUsage { name, statements, usage } in sums {
                        @let share = percent(usage.core_ms, total_ms);
                        tr {
                            td { a href=(statements_with(by, name)) { (name) } }
                            td.wide { (bar(&format!("{share:.0} %"), &[("running", share)], &[])) }
                            td.number { (duration(usage.core_ms)) }
                            td.number { (readable_bytes(usage.read_bytes)) }
                            td.number { (readable_bytes(usage.written_bytes)) }
                            td.number { (readable_bytes(usage.shuffle_bytes)) }
                            td.number { (readable_bytes(usage.spill_bytes)) }
                            td.number { (usage.tasks) }
                            td.number { (usage.failed_tasks) }
                            td.number { (statements) }
                            td.number { (usage.reused_results) }
                        }
                    }
                }
            }
        }
    }
}

/// What the reuse of results has saved lately, and what prevents it most often.
fn reuse(summary: &ReuseSummary) -> Markup {
    let share = percent(summary.reused, summary.queries);
    html! {
        section.about #reuse {
            h2 { "Reuse of results " span.muted { "in the latest " (summary.queries) " queries" } }
            @if !summary.is_on { p { "Reuse is off. The setting " code { "results.reuse" } " switches it on." } }
            (facts(&[
                ("Got an earlier result", html! { (summary.reused) (format!(" ({share:.0} %)")) }),
                ("Core time saved", html! { (duration(summary.saved_core_ms)) }),
            ]))
            @if !summary.refusals.is_empty() {
                table {
                    (head(&[("Not reused, because", "wide"), ("Queries", "number")]))
                    tbody {
                        @for (reason, count) in summary.refusals.iter().take(10) {
                            tr { td.wide { (reason) } td.number { (count) } }
                        }
                    }
                }
            }
        }
    }
}

/// What a single statement has consumed.
pub(super) fn consumed(usage: &Usage) -> Markup {
    let size = |bytes| html! { (readable_bytes(bytes)) };
    html! {
        section.about {
            h2 { "Consumed in Spark" }
            (facts(&[
                ("Core time", html! { (duration(usage.core_ms)) }),
                ("Read", size(usage.read_bytes)),
                ("Written", size(usage.written_bytes)),
                ("Shuffled", size(usage.shuffle_bytes)),
                ("Spilled to disk", size(usage.spill_bytes)),
                ("Tasks", html! { (usage.tasks) @if usage.failed_tasks > 0 { ", " (usage.failed_tasks) " failed" } }),
                ("Waited for cores", html! { (duration(usage.core_wait_ms)) }),
                ("Preempted tasks", html! {
                    (usage.preempted_tasks)
                    @if usage.preempted_tasks > 0 { ", after " (duration(usage.preempted_core_ms)) " of core time" }
                }),
            ]))
        }
    }
}

/// The predefined periods: label, first day, and the day after the last one. An empty text means no limit.
fn periods(today: NaiveDate) -> [(&'static str, String, String); 4] {
    let month = today.with_day(1).unwrap_or(today);
    let last_month = month.checked_sub_months(Months::new(1)).unwrap_or(month);
    [
        ("Today", today.to_string(), String::new()),
        ("This month", month.to_string(), String::new()),
        ("Last month", last_month.to_string(), month.to_string()),
        ("Last 13 months", String::new(), String::new()),
    ]
}

/// Formats a time as a day, for a date field. Returns `None` if the time marks an open start or end of a period.
fn day(ms: u64) -> Option<String> {
    let ms = i64::try_from(ms).ok().filter(|ms| *ms != 0)?;
    let time = DateTime::<Utc>::from_timestamp_millis(ms)?;
    Some(time.date_naive().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_month_ends_where_this_one_begins() {
        let today = NaiveDate::from_ymd_opt(2027, 1, 31).unwrap();
        let [_, this_month, last_month, _] = periods(today);
        assert_eq!(this_month.1, "2027-01-01");
        assert_eq!(
            (&*last_month.1, &*last_month.2),
            ("2026-12-01", "2027-01-01")
        );
        assert_eq!(day(1_798_761_600_000).as_deref(), Some("2027-01-01"));
        assert_eq!((day(0), day(u64::MAX)), (None, None));
    }
}
