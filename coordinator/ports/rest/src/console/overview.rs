//! `/`: the state of Spark and the coordinators, the load, and what runs, waits and has failed. The page fits a laptop's
//! screen: each row is one line, each list has a maximum length, and an empty list is left out.

use std::cmp::Reverse;
use std::time::Duration;

use axum::response::Response;
use libra_api::{Batch, Node};
use libra_doctor::Check;
use libra_proto::admin::{NodeState, WaitReason};
use libra_proto::registry::StatementState;
use libra_proto::secrets;
use libra_service::{
    Diagnostics, Overview, PoolSnapshot, Role, ServiceError, SparkServer, StatementFilter,
    StatementSnapshot,
};
use maud::{Markup, html};

use super::faults::is_fault;
use super::page::Visit;
use super::parts::{
    SPARK_LOST, bar, code_excerpt, duration, error_line, head, job_link, percent, state, times,
    waiting,
};
use super::query::statements_with;
use super::statements::SCANNED_STATEMENTS;
use super::{batches, load, pools, servers, streams};
use crate::problem::Problem;
use crate::routes::cluster::cluster;

// The maximum number of rows of each list. With all lists full, the page is at most 768 px high.
const STATEMENT_ROWS: usize = 6;
const FAULT_ROWS: usize = 3;
const SERVER_ROWS: usize = 3;
const POOL_ROWS: usize = 4;
const BATCH_ROWS: usize = 2;
const STREAM_ROWS: usize = 2;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let mut query = visit.head.query(&["period"]);
    let period = query.choice("period", &load::PERIODS).unwrap_or(load::HOUR);
    query.finish()?;
    let (services, caller) = (visit.api.services(), &visit.caller);
    let nodes = cluster(services.cluster.cluster()).nodes;
    let overview = services.cluster.overview(caller, STATEMENT_ROWS).await?;
    let sees_all = visit.role() != Role::User;
    let servers = if sees_all {
        services.cluster.spark_servers(caller).await?
    } else {
        Vec::new()
    };
    let (running, waiting) = running_and_waiting(&overview.pools);
    // Users see only their own statements, but may wait for those of other users.
    let others = pools::running_summary(&overview.pools).filter(|_| !sees_all);
    let since_ms = services.core.now_ms().saturating_sub(period.duration_ms());
    let content = html! {
        div.title { h1 { "Overview" } (load::period_links(period)) }
        dl.numbers { (spark(&visit.diagnostics, &servers)) (numbers(&overview, &nodes)) }
        (load::section(&visit, period, &overview.pools).await?)
        div.columns {
            div {
                @if running + waiting == 0 { p.card.empty { "No statement is running or waiting." } (recent(&visit).await?) }
                @if let Some(others) = others { p.muted #others { "You see only your own statements. Across all \
                    users, " (others) "." } }
                (statements("running", "Running", "/statements?state=running", running, &overview.running))
                (statements("waiting", "Waiting", "/statements?show=waiting", waiting, &overview.waiting))
                (faults(&visit, since_ms).await?)
            }
            div {
                (server_list(servers))
                (pool_list(&overview))
                (batch_list(&visit).await?)
                (stream_list(&visit).await?)
            }
        }
    };
    Ok(visit.page("Overview", "/", &html! { div.overview { (content) } }))
}

/// The first rows of a longer list, which the page `path` shows in full.
struct List<'a> {
    id: &'a str,
    title: &'a str,
    path: &'a str,
    total: usize,
}

impl List<'_> {
    fn show(&self, head: &Markup, rows: impl Iterator<Item = Markup>) -> Markup {
        let rows: Vec<Markup> = rows.collect();
        html! {
            @if !rows.is_empty() {
                section.card id=(self.id) {
                    div.title {
                        h2 { a href=(self.path) { (self.title) } }
                        @if self.total > rows.len() { a href=(self.path) { "and " (self.total - rows.len()) " more" } }
                    }
                    table.brief.stacked { (head) tbody { @for row in rows { (row) } } }
                }
            }
        }
    }
}

/// The numbers of running and of waiting statements, of all users.
fn running_and_waiting(pools: &[PoolSnapshot]) -> (usize, usize) {
    let sum = |count: fn(&PoolSnapshot) -> u64| {
        usize::try_from(pools.iter().map(count).sum::<u64>()).unwrap_or(usize::MAX)
    };
    (sum(|it| it.load.running), sum(|it| it.load.queued))
}

fn statements(
    id: &str,
    title: &str,
    path: &str,
    total: usize,
    statements: &[StatementSnapshot],
) -> Markup {
    List {
        id,
        title,
        path,
        total,
    }
    .show(&html! {}, statements.iter().map(statement_row))
}

fn statement_row(statement: &StatementSnapshot) -> Markup {
    let record = &*secrets::redact_statement(&statement.record);
    let (queued_ms, ran_ms) = times(record);
    let (code, reason) = (code_excerpt(record), waiting(statement));
    html! {
        tr id=(statement.job()) {
            td.id { (job_link(statement.job())) }
            td.word title=(record.user) { (record.user) }
            td.word title=(record.pool) { (record.pool) }
            td.number title={ "waited " (duration(queued_ms)) ", ran " (duration(ran_ms)) } {
                (duration(if reason.is_some() { queued_ms + ran_ms } else { ran_ms }))
            }
            td.text { div.line {
                @if let Some(error) = &record.error { (error_line(error)) }
                @else if let Some(reason) = &reason { span title=(reason) { (reason) } }
                @else if statement.is_reconnecting() { span.error title=(SPARK_LOST) { (SPARK_LOST) } }
                @if record.error.is_none() { code.muted title=(code) { (code) } }
            } }
        }
    }
}

/// The newest statements that have succeeded. They take the place of the running and waiting ones while there are none.
async fn recent(visit: &Visit) -> Result<Markup, ServiceError> {
    let filter = StatementFilter {
        states: vec![StatementState::Succeeded],
        ..StatementFilter::default()
    };
    let services = visit.api.services();
    let page = services
        .statements
        .statements(&visit.caller, &filter, None, STATEMENT_ROWS);
    let recent = page.await?.statements;
    let path = "/statements?state=succeeded";
    Ok(statements(
        "recent",
        "Recently succeeded",
        path,
        recent.len(),
        &recent,
    ))
}

/// The statements that a fault has ended since `since_ms`. Users' own mistakes are only in the history.
async fn faults(visit: &Visit, since_ms: u64) -> Result<Markup, ServiceError> {
    let filter = StatementFilter {
        states: vec![StatementState::Failed],
        ..StatementFilter::default()
    };
    let services = visit.api.services();
    let page = services
        .statements
        .statements(&visit.caller, &filter, None, SCANNED_STATEMENTS);
    let mut faults = page.await?.statements;
    faults.retain(|it| it.record.completed_at_ms >= since_ms && is_fault(&it.record));
    let total = faults.len();
    faults.truncate(FAULT_ROWS);
    Ok(statements(
        "faults",
        "System failures",
        "/statements?show=faults",
        total,
        &faults,
    ))
}

/// Servers that are down come first, then the busiest.
fn server_list(mut servers: Vec<SparkServer>) -> Markup {
    servers.sort_by_key(|it| (!it.server.unreachable, Reverse(it.server.running)));
    let rows = servers.iter().take(SERVER_ROWS).map(|it| html! {
        tr {
            th.text scope="row" title=(it.server.id) { (it.server.id) }
            td { (servers::state_of(&it.server)) }
            td.number data-label="Cores in use" { @if let Some(cores) = it.cores { (cores.used) " of " (cores.total) } @else { "–" } }
            td.number data-label="Slots in use" { (it.server.running) " of " (it.server.slots) }
        }
    });
    let list = List {
        id: "servers",
        title: "Spark servers",
        path: "/servers",
        total: servers.len(),
    };
    list.show(
        &head(&[
            ("Server", ""),
            ("State", ""),
            ("Cores", "number"),
            ("Slots", "number"),
        ]),
        rows,
    )
}

/// The slots that each pool uses and wants. The busiest pools come first.
fn pool_list(overview: &Overview) -> Markup {
    let mut pools: Vec<_> = overview.pools.iter().collect();
    pools.sort_by_key(|it| Reverse(it.load.running + it.load.queued));
    let slots = overview
        .totals
        .slots_per_server
        .max(pools.iter().map(|it| it.load.running).sum());
    let rows = pools.iter().take(POOL_ROWS).map(|PoolSnapshot { record, load, .. }| html! {
        tr id={ "pool-" (record.name) } {
            th.text scope="row" {
                a href=(statements_with("pool", &record.name)) { (record.name) }
                @if record.paused { " " (state("paused")) }
            }
            td.number data-label="Running" { (load.running) }
            td.number data-label="Waiting" { (load.queued) }
            td.slots {
                (bar(
                    &format!("{} running and {} waiting, for {slots} slots", load.running, load.queued),
                    &[("running", percent(load.running, slots)), ("queued", percent(load.queued, slots))],
                ))
            }
        }
    });
    let head = html! {
        thead { tr {
            th scope="col" { "Pool" }
            th.number scope="col" { span.key data-key="running" { "Running" } }
            th.number scope="col" { span.key data-key="queued" { "Waiting" } }
            th scope="col" { "of " (slots) " slots" }
        } }
    };
    List {
        id: "pools",
        title: "Pools",
        path: "/pools",
        total: pools.len(),
    }
    .show(&head, rows)
}

/// The batches that have not ended. The oldest come first, because those run.
async fn batch_list(visit: &Visit) -> Result<Markup, ServiceError> {
    let services = visit.api.services();
    let all = services
        .batches
        .recent_batches(&visit.caller, Duration::ZERO)
        .await?;
    let rows = all
        .iter()
        .take(BATCH_ROWS)
        .map(|it| batches::brief_row(&Batch::of(it)));
    Ok(List {
        id: "batches",
        title: "Batches",
        path: "/batches",
        total: all.len(),
    }
    .show(&html! {}, rows))
}

async fn stream_list(visit: &Visit) -> Result<Markup, ServiceError> {
    let all = streams::furthest_behind_first(visit).await?;
    let list = List {
        id: "streams",
        title: "Streaming queries",
        path: "/statements?show=streams",
        total: all.len(),
    };
    Ok(list.show(
        &html! {},
        all.iter().take(STREAM_ROWS).map(streams::brief_row),
    ))
}

/// The tile that says whether Spark is up.
fn spark(diagnostics: &Diagnostics, servers: &[SparkServer]) -> Markup {
    let (up, down) = (diagnostics.servers_up, diagnostics.servers_down);
    let label = match (up, down) {
        (1.., 0) => "up",
        (1.., _) => "partly down",
        _ if down > 0 || diagnostics.failed_checks.contains(&Check::Servers) => "down",
        _ if diagnostics.servers_starting > 0 => "starting",
        _ => "on demand",
    };
    // Only the servers that Libra launches report their executors.
    let executors: u32 = servers.iter().map(|it| it.server.executors).sum();
    html! {
        div #spark { dt { "Spark" } dd {
            (state(label))
            @if down > 0 && up + down > 1 { span.muted { " " (up) " of " (up + down) " servers up" } }
            @else if executors > 0 { span.muted { " " (executors) @if executors == 1 { " executor" } @else { " executors" } } }
        } }
    }
}

/// The other tiles. They count the statements of all users.
fn numbers(
    Overview {
        totals,
        pools,
        blocked,
        ..
    }: &Overview,
    nodes: &[Node],
) -> Markup {
    let (running, waiting) = running_and_waiting(pools);
    let without_slot = totals
        .running
        .saturating_sub((running + blocked.len()) as u64);
    let reasons = [
        (&[WaitReason::Core, WaitReason::SparkBusy][..], "a core"),
        (&[WaitReason::Table][..], "a lock"),
        (&[WaitReason::SharedWork][..], "shared work"),
    ];
    let reasons = reasons.into_iter().filter_map(|(reasons, noun)| {
        let count = blocked.iter().filter(|it| reasons.contains(it)).count();
        (count > 0).then(|| format!("{count} for {noun}"))
    });
    let reasons = reasons.collect::<Vec<_>>().join(", ");
    let (sessions, limit) = totals.limited_sessions();
    let up = nodes.iter().filter(|it| it.state == NodeState::Up).count();
    html! {
        div { dt { "Running" } dd {
            (running)
            @if without_slot > 0 {
                span.muted title="Streaming queries, and queries that are waiting for a retry or for the client to \
                    fetch results" {
                    " and " (without_slot) " streaming or paused"
                }
            }
        } }
        div { dt { "Waiting" } dd { (waiting) @if !reasons.is_empty() { span.muted { " (" (reasons) ")" } } } }
        div title={ "The limit is the setting " (totals.session_setting()) } {
            dt { @if totals.shared { "Sessions of clients" } @else { "Sessions" } }
            dd { (sessions) span.muted { " of " (limit) } }
        }
        div { dt { "Coordinators up" } dd { (up) span.muted { " of " (nodes.len()) } } }
    }
}
