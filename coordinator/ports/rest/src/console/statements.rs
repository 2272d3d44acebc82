//! `/statements`: search, and execution time by user.

use axum::response::Response;
use http::Uri;
use libra_api::Timestamp;
use libra_proto::registry::StatementState;
use libra_proto::types::JobId;
use libra_service::clock::now_ms;
use libra_service::{Role, ServiceError, StatementFilter, StatementSnapshot};
use libra_storage::history::{CONDITIONS, RunTime, STATES};
use maud::{Markup, html};

use super::faults::is_fault;
use super::listing::PAGE_ROWS;
use super::page::Visit;
use super::parts::{bar, duration, head, hidden, percent, statements};
use super::pools::running_summary;
use super::query::{of_form, with_parameters};
use super::streams;
use crate::problem::Problem;

/// Maximum number of users in the list of execution times.
const MAX_USERS: usize = 1_000;
/// The history cannot search for faults or wait reasons. So a list reads this many statements, and selects from them.
pub(super) const SCANNED_STATEMENTS: usize = 500;
const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The query parameters of the search form.
struct Search {
    filter: StatementFilter,
    after: Option<JobId>,
    view: ListView,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ListView {
    Newest,
    Longest,
    Waiting,
    Faults,
    Streams,
    Users,
}

const VIEWS: [(&str, ListView); 5] = [
    ("longest", ListView::Longest),
    ("waiting", ListView::Waiting),
    ("faults", ListView::Faults),
    ("streams", ListView::Streams),
    ("users", ListView::Users),
];

impl Search {
    fn read(uri: &Uri) -> Result<Self, Problem> {
        let names = CONDITIONS.iter().map(|condition| condition.name);
        let known: Vec<_> = names.chain(["longer-than", "show", "after"]).collect();
        let mut query = of_form(uri, &known);
        let mut filter = query.statement_filter();
        let longer_than_s = query.number_opt("longer-than", &(0..=u64::from(u32::MAX)));
        if let Some(seconds) = longer_than_s {
            filter.longer_than_ms = seconds * 1_000;
        }
        let search = Self {
            filter,
            after: query.parsed("after", "a job id, `job-` and a number"),
            view: query.choice("show", &VIEWS).unwrap_or(ListView::Newest),
        };
        query.finish()?;
        Ok(search)
    }
}

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let uri = visit.head.uri();
    let search = Search::read(uri)?;
    let pools = visit.api.services().pools.pools(&visit.caller).await?;
    // Users who see only their own statements also get a summary of the running statements of all users.
    let is_of_running = search.filter.states.contains(&StatementState::Running);
    let others = if is_of_running && visit.role() == Role::User {
        running_summary(&pools)
    } else {
        None
    };
    let pools = pools.iter().map(|pool| pool.record.name.as_str());
    let found = match search.view {
        ListView::Newest => newest(&visit, &search).await?,
        ListView::Waiting => {
            let states = [StatementState::Queued, StatementState::Running];
            selected(&visit, &search, &states, |it| it.waiting_for.is_some()).await?
        }
        ListView::Faults => {
            selected(&visit, &search, &[StatementState::Failed], |it| {
                is_fault(&it.record)
            })
            .await?
        }
        ListView::Streams => html! {
            p.muted { "The filters have no effect here." }
            (streams::table(&streams::furthest_behind_first(&visit).await?))
        },
        ListView::Longest => {
            let service = &visit.api.services().statements;
            let page =
                service.longest_statements(&visit.caller, &search.filter, search.after, PAGE_ROWS);
            let page = page.await?;
            html! { (statements(&page.statements)) (page_links(uri, &search, page.next, page.is_partial)) }
        }
        ListView::Users => {
            let service = &visit.api.services().statements;
            let sums = service.run_times(&visit.caller, &search.filter, search.after, MAX_USERS);
            let sums = sums.await?;
            html! { (run_times(uri, &sums.users)) (page_links(uri, &search, sums.next, sums.next.is_some())) }
        }
    };
    let link = |name, view| {
        let is_this = search.view == view;
        let word = VIEWS
            .iter()
            .find(|(_, it)| *it == view)
            .map_or("", |(word, _)| word);
        html! {
            a href=(with_parameters(uri, &[("show", word), ("after", "")])) aria-current=[is_this.then_some("true")] { (name) }
        }
    };
    let content = html! {
        div.title {
            h1 { "Statements" }
            nav.views aria-label="Views" {
                (link("Newest first", ListView::Newest))
                (link("Longest first", ListView::Longest))
                (link("Waiting", ListView::Waiting))
                (link("System failures", ListView::Faults))
                (link("Streaming queries", ListView::Streams))
                (link("Time by user", ListView::Users))
            }
        }
        (form(uri, &search, &pools.collect::<Vec<_>>(), visit.role() != Role::User))
        @if let Some(others) = others { p.muted { "Across all users, " (others) "." } }
        section { (found) }
    };
    Ok(visit.page("Statements", "/statements", &content))
}

async fn newest(visit: &Visit, search: &Search) -> Result<Markup, ServiceError> {
    let services = visit.api.services();
    let listing =
        services
            .statements
            .statements(&visit.caller, &search.filter, search.after, PAGE_ROWS);
    let page = listing.await?;
    let is_first = search.after.is_none();
    let batches =
        services
            .batches
            .batches_with_table(&visit.caller, &search.filter, is_first, PAGE_ROWS);
    let batches = batches.await?.batches;
    Ok(html! {
        (statements(&page.statements))
        @if !batches.is_empty() {
            h2 { "Batches" }
            (super::batches::table(&batches))
        }
        (page_links(visit.head.uri(), search, page.next, page.is_partial))
    })
}

/// The newest statements in one of `states` that match the search and `is_wanted`.
async fn selected(
    visit: &Visit,
    search: &Search,
    states: &[StatementState],
    is_wanted: fn(&StatementSnapshot) -> bool,
) -> Result<Markup, ServiceError> {
    let mut filter = search.filter.clone();
    if filter.states.is_empty() {
        filter.states = states.to_vec();
    }
    let services = visit.api.services();
    let mut page = services
        .statements
        .statements(&visit.caller, &filter, search.after, SCANNED_STATEMENTS)
        .await?;
    page.statements.retain(is_wanted);
    if page.statements.len() > PAGE_ROWS {
        page.statements.truncate(PAGE_ROWS);
        page.next = page.statements.last().map(StatementSnapshot::job);
        page.is_partial = false;
    }
    Ok(
        html! { (statements(&page.statements)) (page_links(visit.head.uri(), search, page.next, page.is_partial)) },
    )
}

/// `is_partial` says that the search has stopped at its time limit.
fn page_links(uri: &Uri, search: &Search, next: Option<JobId>, is_partial: bool) -> Markup {
    let is_ranking = matches!(search.view, ListView::Longest | ListView::Users);
    html! {
        @if is_partial || (is_ranking && search.after.is_some()) {
            p #partial role="status" {
                @if is_partial { "The search stopped at its time limit. " }
                "This page covers only the statements"
                @if let Some(oldest) = next { " from " (oldest) }
                @if let Some(after) = search.after { " before " (after) } @else { " on" }
                ". To see all on one page, choose a shorter period."
            }
        }
        nav.pages aria-label="More" {
            @if search.after.is_some() { a href=(with_parameters(uri, &[("after", "")])) { "Newest" } }
            @if let Some(next) = next {
                a rel="next" href=(with_parameters(uri, &[("after", &next.to_string())])) { @if is_partial { "Continue the search" } @else { "Older statements" } }
            }
        }
    }
}

fn run_times(uri: &Uri, users: &[RunTime]) -> Markup {
    let total_ms: u64 = users.iter().map(|it| it.ran_ms).sum();
    html! {
        p.muted { "Only finished statements are counted. The Text filter has no effect here." }
        @if users.is_empty() { p.empty { "No statements." } } @else {
            table {
                (head(&[
                    ("User", ""), ("Share of the time", "wide"), ("Execution time", "number"),
                    ("Statements", "number"), ("Failed", "number"),
                ]))
                tbody {
                    @for user in users {
                        @let share = percent(user.ran_ms, total_ms);
                        tr id={ "user-" (user.user) } {
                            td { a href=(with_parameters(uri, &[("user", &user.user), ("show", ""), ("after", "")])) { (user.user) } }
                            td.wide { (bar(&format!("{share:.0} %"), &[("running", share)])) }
                            td.number { (duration(user.ran_ms)) }
                            td.number { (user.statements) }
                            td.number { (user.failed) }
                        }
                    }
                }
            }
        }
    }
}

fn form(uri: &Uri, search: &Search, pools: &[&str], sees_others: bool) -> Markup {
    let filter = &search.filter;
    let state = filter.states.first();
    let time = |ms| match ms {
        0 => String::new(),
        ms => moment(ms).trim_end_matches('Z').to_owned(),
    };
    let longer_than = (filter.longer_than_ms != 0).then_some(filter.longer_than_ms / 1_000);
    html! {
        form #search.search method="get" action="/statements" role="search" novalidate {
            label.grow { "Text" input type="search" name="text" value=(filter.text) placeholder="part of a statement"; }
            @if sees_others {
                label { "User" input name="user" value=[filter.user.as_deref()]; }
            }
            label { "Tag" input name="tag" value=[filter.tag.as_deref()]; }
            label { "Table" input name="table" value=[filter.table.as_deref()] placeholder="sales.orders"; }
            label {
                "State"
                select name="state" {
                    option value="" { "all" }
                    @for (name, value) in &STATES { option selected[state == Some(value)] { (name) } }
                }
            }
            label {
                "Pool"
                select name="pool" {
                    option value="" { "all" }
                    @for pool in pools { option selected[filter.pool.as_deref() == Some(*pool)] { (pool) } }
                }
            }
            label { span { "Since " span data-zone="" { "(UTC)" } }
                input type="datetime-local" name="since" value=(time(filter.since_ms)); }
            label { span { "Until " span data-zone="" { "(UTC)" } }
                input type="datetime-local" name="until" value=(time(filter.until_ms)); }
            label { "Longer than (s)" input type="number" min="0" name="longer-than" value=[longer_than]; }
            @if let Some(session) = &filter.session { label { "Session" input name="session" value=(session); } }
            @if let Some((word, _)) = VIEWS.iter().find(|(_, view)| *view == search.view) {
                (hidden("show", word))
            }
            button.primary { "Search" }
            nav.views aria-label="Periods" {
                @for (name, period, since_ms, until_ms) in periods(now_ms()) {
                    a data-period=(period) href=(with_parameters(uri, &[
                        ("since", &moment(since_ms)),
                        ("until", &moment(until_ms)),
                        ("after", ""),
                    ])) { (name) }
                }
                a href="/statements" { "Clear filters" }
            }
        }
    }
}

/// The predefined periods: label, name for `console.js`, begin and end in ms. An end of 0 means no end. `console.js`
/// adjusts the days to the browser's time zone.
fn periods(now_ms: u64) -> [(&'static str, &'static str, u64, u64); 4] {
    let today_ms = now_ms - now_ms % DAY_MS;
    [
        ("Last hour", "hour", now_ms - HOUR_MS, 0),
        ("Today", "today", today_ms, 0),
        ("Yesterday", "yesterday", today_ms - DAY_MS, today_ms),
        ("Last 7 days", "week", now_ms - 7 * DAY_MS, 0),
    ]
}

/// Formats a time for a URL, in whole seconds. Returns `""` for 0, which means no time.
fn moment(ms: u64) -> String {
    match ms {
        0 => String::new(),
        ms => Timestamp::at(ms)
            .to_string()
            .replace(&format!(".{:03}", ms % 1_000), ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(query: &str) -> Result<Search, Problem> {
        Search::read(&format!("/statements?{query}").parse().unwrap())
    }

    #[test]
    fn an_empty_search_form_applies_no_filter() {
        let search = read("text=&user=&state=&pool=&since=&until=&longer-than=").unwrap();
        assert_eq!(search.filter, StatementFilter::default());
        assert!(search.after.is_none() && search.view == ListView::Newest);
    }

    #[test]
    fn the_search_form_interprets_times_as_utc() {
        let search = read("since=2026-08-23T10:15").unwrap();
        assert_eq!(search.filter.since_ms, 1_787_480_100_000);
        assert_eq!(moment(1_787_480_130_000), "2026-08-23T10:15:30Z");
        assert!(read("since=soon").is_err() && read("state=broken").is_err());
    }
}
