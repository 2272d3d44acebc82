//! `/usage`: what statements have consumed in Spark, by user, group, pool or tag.

use std::ops::Range;

use axum::extract::State;
use axum::response::Response;
use chrono::{Datelike as _, Days, Months, NaiveDate};
use http::Uri;
use libra_api::readable_bytes;
use libra_proto::registry::Usage;
use libra_service::{CacheSummary, DailyUsage, Grouping};
use libra_storage::history::{NamedUsage, UsageBy};
use maud::{Markup, html};

use super::chart::{Chart, Series, Shape, Unit};
use super::page::Visit;
use super::parts::{bar, duration, facts, head, hidden, percent, utc};
use super::query::{of_form, statements_with, with_parameters};
use crate::Api;
use crate::extract::accept::CSV;
use crate::problem::Problem;
use crate::routes::AnyHead;
use crate::routes::usage::{BY, BY_POOL_AND_USER, PARAMETERS, in_format, selection};

const DAY_MS: u64 = 86_400_000;
/// Without a period, the page shows this many days. They always include all of last week.
const DEFAULT_DAYS: u64 = 14;
/// The history keeps the sums of this many days, today included.
const MAX_DAYS: u64 = 398;
/// The chart has a colour for this many names, and one for all others.
const NAMED_IN_CHART: usize = 7;
const MAX_ROWS: usize = 100;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let (uri, services) = (visit.head.uri(), visit.api.services());
    let mut query = of_form(uri, &PARAMETERS);
    let (by, mut period_ms) = selection(&mut query);
    query.finish()?;
    let now_ms = services.core.now_ms();
    if period_ms == (0..u64::MAX) {
        period_ms.start = now_ms.saturating_sub((DEFAULT_DAYS - 1) * DAY_MS);
    }
    let [since, until] = [period_ms.start, period_ms.end].map(|ms| day(ms).unwrap_or_default());
    let word = BY.iter().find(|(_, it)| *it == by);
    let word = word.map_or("", |(word, _)| *word);
    let edges_ms = midnights(&period_ms, now_ms);
    let usage = services
        .statements
        .daily_usage(&visit.caller, by, period_ms, NAMED_IN_CHART)
        .await?;
    let summary = services.statements.cache_summary(&visit.caller).await?;
    let content = html! {
        h1 { "Usage" }
        form.search method="get" action="/usage" {
            (hidden("by", word))
            label { "From (UTC)" input type="date" name="since" value=(since); }
            label { "Before" input type="date" name="until" value=(until); }
            button { "Show" }
        }
        nav.views aria-label="Periods" {
            @for (name, from, before) in periods(utc(now_ms).date_naive()) {
                @let is_this = (from == since && before == until).then_some("true");
                a href=(with_parameters(uri, &[("since", &from), ("until", &before)])) aria-current=[is_this] { (name) }
            }
        }
        nav.views aria-label="Views" {
            @for (name, it) in BY {
                @let is_this = (it == by).then_some("true");
                a href=(with_parameters(uri, &[("by", name)])) aria-current=[is_this] { "By " (title(name)) }
            }
        }
        section { (chart(&usage, &edges_ms)) }
        section #sums { (table(word, by, &usage.sums)) }
        p.muted {
            @if usage.sums.len() > MAX_ROWS { "These are the first " (MAX_ROWS) " of " (usage.sums.len()) ". The download has all. " }
            @if by == Grouping::UserGroup { "A user's usage is counted in each group that the user belongs to today. " }
            @if by == Grouping::Stored(UsageBy::Tag) { "A statement with several tags is counted under each tag. " }
            "Usage appears a few seconds after a statement ends. Libra's Spark plug-in measures it. "
            a href={ "/usage.csv" (with_parameters(uri, &[("since", &since)])) } download="usage.csv" { "Download as CSV" }
        }
        (result_cache(&summary))
    };
    Ok(visit.page("Usage", "/usage", &content))
}

/// The day boundaries of a period, limited to the days for which the history can have sums.
fn midnights(period_ms: &Range<u64>, now_ms: u64) -> Vec<u64> {
    let end = period_ms.end.min(now_ms).div_ceil(DAY_MS);
    let start = (period_ms.start / DAY_MS).max(end.saturating_sub(MAX_DAYS));
    (start..=end).map(|day| day * DAY_MS).collect()
}

fn chart(usage: &DailyUsage, edges_ms: &[u64]) -> Markup {
    let names = usage
        .sums
        .iter()
        .take(NAMED_IN_CHART)
        .map(|it| it.name.as_str());
    let series = names
        .chain(["all others"])
        .enumerate()
        .map(|(index, name)| {
            let core_ms = |day: &[u64]| usage.days.get(&day[0]).map_or(0.0, |it| it[index] as f64);
            Series {
                name: name.to_owned(),
                colour: index,
                values: edges_ms.windows(2).map(core_ms).collect(),
            }
        });
    Chart {
        title: "Core time by day",
        note: "how long Spark's processor cores have worked",
        shape: Shape::DailyBars,
        unit: Unit::Milliseconds,
        edges_ms,
        series: series.collect(),
    }
    .draw()
}

pub(super) async fn csv(
    State(api): State<Api>,
    AnyHead(head): AnyHead,
) -> Result<Response, Problem> {
    in_format(&api, &head, CSV).await
}

/// A value of the parameter `by`, for people.
fn title(word: &str) -> String {
    word.replace(',', " and ")
}

/// The URL that lists the statements behind a sum. `None` for a user group, which the search cannot filter by.
fn statements_of(word: &str, by: Grouping, sum: &NamedUsage) -> Option<String> {
    match by {
        Grouping::UserGroup => None,
        BY_POOL_AND_USER => sum.pool_and_user().map(|(pool, user)| {
            let query = with_parameters(&Uri::default(), &[("pool", pool), ("user", user)]);
            format!("/statements{query}")
        }),
        Grouping::Stored(_) => Some(statements_with(word, &sum.name)),
    }
}

/// Shows the sums as a table. `word` is the value of the parameter `by`.
fn table(word: &str, by: Grouping, sums: &[NamedUsage]) -> Markup {
    let total_ms: u64 = sums.iter().map(|sum| sum.usage.core_ms).sum();
    html! {
        @if sums.is_empty() { p.empty { "No statements." } } @else {
            table.stacked {
                (head(&[
                    (title(word).as_str(), "capital"), ("Share of the core time", ""), ("Core time", "number"), ("Read", "number"),
                    ("Written", "number"), ("Files written", "number"), ("Shuffled", "number"), ("Spilled", "number"),
                    ("Tasks", "number"), ("Failed tasks", "number"), ("Statements", "number"), ("Cache hits", "number"),
                ]))
                tbody {
                    @for sum in sums.iter().take(MAX_ROWS) {
                        @let NamedUsage { name, statements, usage } = sum;
                        @let share = percent(usage.core_ms, total_ms);
                        tr {
                            th scope="row" { @if let Some(path) = statements_of(word, by, sum) { a href=(path) { (name) } } @else { (name) } }
                            @let text = format!("{share:.0} %");
                            td { span.meter { (bar(&text, &[("running", share)])) (text) } }
                            td.number data-label="Core time" { (duration(usage.core_ms)) }
                            td.number data-label="Read" { (readable_bytes(usage.read_bytes)) }
                            td.number data-label="Written" { (readable_bytes(usage.written_bytes)) }
                            td.number data-label="Files written" { (usage.written_files) }
                            td.number data-label="Shuffled" { (readable_bytes(usage.shuffle_bytes)) }
                            td.number data-label="Spilled" { (readable_bytes(usage.spill_bytes)) }
                            td.number data-label="Tasks" { (usage.tasks) }
                            td.number data-label="Failed tasks" { (usage.failed_tasks) }
                            td.number data-label="Statements" { (statements) }
                            td.number data-label="Cache hits" { (usage.cache_hits) }
                        }
                    }
                }
            }
        }
    }
}

/// What the result cache has saved lately, and the most frequent miss reasons.
fn result_cache(summary: &CacheSummary) -> Markup {
    let share = percent(summary.hits, summary.queries);
    html! {
        section.about #cache {
            h2 { "Result cache " span.muted { "in the latest " (summary.queries) " queries" } }
            @if !summary.is_on { p { "The result cache is off. The setting " code { "results.cache" } " switches it on." } }
            (facts(&[
                ("Cache hits", html! { (summary.hits) (format!(" ({share:.0} %)")) }),
                ("Answered without Spark", html! { (summary.coordinator_hits) }),
                ("Core time saved", html! { (duration(summary.saved_core_ms)) }),
            ]))
            @if !summary.blockers.is_empty() {
                p { "These writers suspend the coordinator cache now: " (summary.blockers.join(", ")) ". A pool with " code { "maxStalenessSeconds" } " tolerates them." }
            }
            @if !summary.refusals.is_empty() {
                table {
                    (head(&[("Miss reason", "wide"), ("Queries", "number")]))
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
                ("Files written", html! { (usage.written_files) }),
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
fn periods(today: NaiveDate) -> [(&'static str, String, String); 6] {
    let month = today.with_day(1).unwrap_or(today);
    let last_month = month.checked_sub_months(Months::new(1)).unwrap_or(month);
    let days_ago = |days: u64| (today - Days::new(days)).to_string();
    let since_monday = u64::from(today.weekday().num_days_from_monday());
    [
        ("Today", today.to_string(), String::new()),
        (
            "Last week",
            days_ago(since_monday + 7),
            days_ago(since_monday),
        ),
        ("Last 14 days", days_ago(DEFAULT_DAYS - 1), String::new()),
        ("This month", month.to_string(), String::new()),
        ("Last month", last_month.to_string(), month.to_string()),
        ("Last 13 months", days_ago(MAX_DAYS - 1), String::new()),
    ]
}

/// Formats a time as a day, for a date field. Returns `None` if the time marks an open start or end of a period.
fn day(ms: u64) -> Option<String> {
    (ms != 0 && ms != u64::MAX).then(|| utc(ms).date_naive().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_periods_align_with_calendar_weeks_and_months() {
        let today = NaiveDate::from_ymd_opt(2027, 1, 31).unwrap();
        let [_, last_week, _, this_month, last_month, _] = periods(today);
        assert_eq!([last_week.1, last_week.2], ["2027-01-18", "2027-01-25"]);
        assert_eq!(this_month.1, "2027-01-01");
        assert_eq!(
            (&*last_month.1, &*last_month.2),
            ("2026-12-01", "2027-01-01")
        );
        assert_eq!(day(1_798_761_600_000).as_deref(), Some("2027-01-01"));
        assert_eq!((day(0), day(u64::MAX)), (None, None));
    }
}
