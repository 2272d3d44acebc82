//! `/`: the overview of pools, nodes, and running, waiting and failed statements.

use axum::response::Response;
use libra_api::Node;
use libra_proto::admin::{NodeRole, NodeState, Totals};
use libra_proto::registry::StatementState;
use libra_service::{Overview, ServiceError, StatementFilter, StatementSnapshot};
use maud::{Markup, html};

use super::page::Visit;
use super::{parts, pools};
use crate::problem::Problem;
use crate::routes::cluster::cluster;

/// Maximum number of statements in each list.
const MAX_STATEMENTS: usize = 10;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    visit.head.read_query(&[]).finish()?;
    let service = visit.api.service();
    let cluster = cluster(service.cluster());
    let Overview {
        totals,
        pools,
        running,
        queued,
    } = service.overview(&visit.caller, MAX_STATEMENTS).await?;
    let failed = newest_failures(&visit).await?;
    let with_slot: u64 = pools.iter().map(|pool| pool.load.running).sum();
    let without_core = pools.iter().map(|pool| pool.waiting_for_core).sum();
    // Users see only their own statements, but may wait for those of other users. So they also get a summary of all
    // running statements.
    let others = pools::running_summary(&pools);
    let content = html! {
        h1 { "Overview" }
        (numbers(&totals, with_slot, without_core, &cluster.nodes))
        div.columns {
            section {
                h2 { a href="/pools" { "Pools" } }
                (pools::table(&pools, totals.slots_per_endpoint))
            }
            section { h2 { "Nodes" } (nodes(&cluster.nodes)) }
        }
        @for (title, state, statements) in [
            ("Running", "running", &running),
            ("Waiting", "queued", &queued),
            ("Newest failures", "failed", &failed),
        ] {
            section {
                h2 { a href={ "/statements?state=" (state) } { (title) } }
                @if let Some(others) = others.as_ref().filter(|_| state == "running") { p.muted { (others) "." } }
                (parts::statements(statements))
            }
        }
    };
    Ok(visit.page("Overview", "/", &content))
}

async fn newest_failures(visit: &Visit) -> Result<Vec<StatementSnapshot>, ServiceError> {
    let filter = StatementFilter {
        states: vec![StatementState::Failed],
        ..StatementFilter::default()
    };
    let service = visit.api.service();
    let page = service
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
        dl.numbers {
            div { dt { "Running" } dd {
                (with_slot)
                @if without_slot > 0 {
                    span.muted title="Streaming queries, results that wait for their client, queries that wait to run again" {
                        " and " (without_slot) " without a slot"
                    }
                }
            } }
            div { dt { "Waiting" } dd {
                (totals.queued)
                @if without_core > 0 { span.muted { " and " (without_core) " for a core" } }
            } }
            div title={ "The limit is the setting " (totals.session_setting()) } {
                dt { @if totals.shared { "Sessions of clients" } @else { "Sessions" } }
                dd { (sessions) span.muted { " of " (limit) } }
            }
            div { dt { "Nodes up" } dd { (up) span.muted { " of " (nodes.len()) } } }
        }
    }
}

fn nodes(nodes: &[Node]) -> Markup {
    html! {
        table {
            (parts::head(&[("Node", ""), ("Address", ""), ("Role", ""), ("State", ""), ("Sessions", "number")]))
            tbody {
                @for node in nodes {
                    tr id={ "node-" (node.node_id) } {
                        td { (node.node_id) }
                        td { (node.http) }
                        td { (role(node.role)) }
                        td { (parts::state(state(node.state))) }
                        td.number { (node.sessions) }
                    }
                }
            }
        }
    }
}

fn role(role: NodeRole) -> &'static str {
    match role {
        NodeRole::Leader => "leader",
        NodeRole::Follower => "follower",
        NodeRole::Learner | NodeRole::None | NodeRole::Unspecified => "learner",
    }
}

fn state(state: NodeState) -> &'static str {
    match state {
        NodeState::Up => "up",
        NodeState::Suspect => "suspect",
        NodeState::Down => "down",
        NodeState::Draining => "draining",
        NodeState::Unregistered | NodeState::Unspecified => "unknown",
    }
}
