//! `/`: how Spark and the nodes are, the load, and what runs, waits and has failed.

use std::time::Duration;

use axum::response::Response;
use libra_api::{Batch, Node};
use libra_doctor::Check;
use libra_proto::admin::{NodeState, Totals};
use libra_proto::registry::StatementState;
use libra_service::{Checkup, Overview, Role, ServiceError, StatementFilter, StatementSnapshot};
use maud::{Markup, html};

use super::page::Visit;
use super::parts::word;
use super::{batches, load, parts, pools, servers, streams};
use crate::problem::Problem;
use crate::routes::cluster::cluster;

/// Maximum number of statements in each list.
const MAX_STATEMENTS: usize = 10;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let mut query = visit.head.query(&["period"]);
    let period = query.choice("period", &load::PERIODS).unwrap_or(load::HOUR);
    query.finish()?;
    let services = visit.api.services();
    let cluster = cluster(services.cluster.cluster());
    let Overview {
        totals,
        pools,
        running,
        queued,
    } = services
        .cluster
        .overview(&visit.caller, MAX_STATEMENTS)
        .await?;
    let failed = newest_failures(&visit).await?;
    let with_slot: u64 = pools.iter().map(|pool| pool.load.running).sum();
    let without_core = pools.iter().map(|pool| pool.waiting_for_core).sum();
    // Users see only their own statements, but may wait for those of other users. So they also get a summary of all
    // running statements.
    let others = pools::running_summary(&pools);
    let content = html! {
        h1 { "Overview" }
        dl.numbers { (spark(&visit.checkup)) (numbers(&totals, with_slot, without_core, &cluster.nodes)) }
        @if visit.role() != Role::User {
            section #servers {
                h2 { a href="/servers" { "Spark servers" } }
                (servers::summary(services.cluster.spark_servers(&visit.caller).await?))
            }
        }
        (load::section(&visit, period, &pools).await?)
        (list("Running", "running", others, &running))
        (list("Waiting", "queued", None, &queued))
        (running_batches(&visit).await?)
        (streams::running(services.statements.running_streams(&visit.caller).await?))
        div.columns {
            section {
                h2 { a href="/pools" { "Pools" } }
                (pools::summary(&pools, totals.slots_per_server))
            }
            section { h2 { "Libra's nodes" } (nodes(&cluster.nodes)) }
        }
        (list("Newest failures", "failed", None, &failed))
    };
    Ok(visit.page("Overview", "/", &content))
}

fn list(
    title: &str,
    state: &str,
    note: Option<String>,
    statements: &[StatementSnapshot],
) -> Markup {
    html! {
        section {
            h2 { a href={ "/statements?state=" (state) } { (title) } }
            @if let Some(note) = note { p.muted { (note) "." } }
            (parts::statements(statements))
        }
    }
}

/// The batches that have not ended. The oldest come first, because those run.
async fn running_batches(visit: &Visit) -> Result<Markup, ServiceError> {
    let all = visit
        .api
        .services()
        .batches
        .recent_batches(&visit.caller, Duration::ZERO)
        .await?;
    let shown: Vec<Batch> = all
        .iter()
        .take(MAX_STATEMENTS)
        .map(|it| Batch::of(it))
        .collect();
    Ok(html! {
        section #batches {
            h2 { a href="/batches" { "Running batches" } }
            @if all.len() > shown.len() { p.muted { "The oldest " (shown.len()) " of " (all.len()) "." } }
            @if shown.is_empty() { p.empty { "No batch runs." } } @else { (batches::table(&shown)) }
        }
    })
}

/// The tile that says whether Spark is up.
fn spark(checkup: &Checkup) -> Markup {
    let (up, down) = (checkup.servers_up, checkup.servers_down);
    let state = match (up, down) {
        (1.., 0) => "up",
        (1.., _) => "partly down",
        _ if down > 0 || checkup.failed_checks.contains(&Check::Servers) => "down",
        _ if checkup.servers_starting > 0 => "starting",
        _ => "on demand",
    };
    html! {
        div #spark { dt { "Spark" } dd {
            (parts::state(state))
            @if up + down > 1 { span.muted { " " (up) " of " (up + down) " servers up" } }
        } }
    }
}

async fn newest_failures(visit: &Visit) -> Result<Vec<StatementSnapshot>, ServiceError> {
    let filter = StatementFilter {
        states: vec![StatementState::Failed],
        ..StatementFilter::default()
    };
    let services = visit.api.services();
    let page = services
        .statements
        .statements(&visit.caller, &filter, None, MAX_STATEMENTS)
        .await?;
    Ok(page.statements)
}

/// The tiles. `with_slot` is the number of running statements that hold a slot, as the pools count them.
fn numbers(totals: &Totals, with_slot: u64, without_core: u64, nodes: &[Node]) -> Markup {
    let without_slot = totals.running.saturating_sub(with_slot);
    let (sessions, limit) = totals.limited_sessions();
    let up = nodes
        .iter()
        .filter(|node| node.state == NodeState::Up)
        .count();
    html! {
        div { dt { "Running" } dd {
            (with_slot)
            @if without_slot > 0 {
                span.muted title="Streaming queries, results that wait for their client, queries that wait to run again" {
                    " and " (without_slot) " streaming or paused"
                }
            }
        } }
        div { dt { "Waiting" } dd {
            (totals.queued)
            @if without_core > 0 { span.muted { " and " (without_core) " for a core" } }
            @if totals.waiting_for_lock > 0 { span.muted { " and " (totals.waiting_for_lock) " for a lock" } }
        } }
        div title={ "The limit is the setting " (totals.session_setting()) } {
            dt { @if totals.shared { "Sessions of clients" } @else { "Sessions" } }
            dd { (sessions) span.muted { " of " (limit) } }
        }
        div { dt { "Libra's nodes up" } dd { (up) span.muted { " of " (nodes.len()) } } }
    }
}

pub(super) fn nodes(nodes: &[Node]) -> Markup {
    html! {
        table.stacked {
            (parts::head(&[("Node", ""), ("Address", ""), ("Role", ""), ("State", ""), ("Sessions", "number")]))
            tbody {
                @for node in nodes {
                    tr id={ "node-" (node.node_id) } {
                        td data-label="Node" { (node.node_id) }
                        td { (node.http) }
                        td { (word(node.role)) }
                        td { (parts::state(&word(node.state))) }
                        td.number data-label="Sessions" { (node.sessions) }
                    }
                }
            }
        }
    }
}
