//! `/servers`: the server groups with their Spark servers, the table locks, the guarantees, and the coordinators.

use axum::response::Response;
use libra_api::Node;
use libra_proto::admin::{
    Server, ServerGroup, ServerGroupChange, ServerGroupKind, ServerGroupSample,
    ServerGroupSettings, TableLock,
};
use libra_service::SparkServer;
use maud::{Markup, html};

use super::chart::{Chart, Series, Shape, Unit};
use super::page::Visit;
use super::parts::{bar, excerpt, facts, head, percent, state, time, word};
use super::query::of_form;
use super::{guarantees, locks};
use crate::problem::Problem;
use crate::routes::cluster::cluster;

/// A chart begins with the group's first sample, but shows at most a day.
const MAX_CHART_MS: u64 = 86_400_000;
/// The list of all groups shows this many changes of each.
const LISTED_CHANGES: usize = 10;
/// The list of all groups shows this many things that pin each server.
const LISTED_PINS: usize = 3;

pub(super) async fn show(visit: Visit) -> Result<Response, Problem> {
    let mut query = of_form(visit.head.uri(), &["group"]);
    let only = query.parsed("group", "the name of a server group");
    query.finish()?;
    let services = visit.api.services();
    let groups = match &only {
        Some(name) => vec![services.servers.server_group(&visit.caller, name).await?],
        None => services.servers.server_groups(&visit.caller).await?,
    };
    let statuses = services.cluster.spark_servers(&visit.caller).await?;
    let locks = services.servers.locks(&visit.caller).await?;
    // A stuck lock and an incomplete table block users until somebody acts, so they come first.
    let is_urgent = locks.iter().any(TableLock::needs_attention);
    let content = html! {
        div.title {
            h1 { "Servers" }
            nav.views aria-label="Sections" {
                a href="#locks" { "Table locks (" (locks.len()) ")" }
                a href="#guarantees" { "Guarantees" }
                a href="#coordinators" { "Coordinators" }
            }
        }
        @if is_urgent { (locks::section(&visit, &locks)) }
        @for it in &groups { (group(&visit, it, &statuses, only.is_some())) }
        p.muted { code { "libra admin server-groups" } " creates and changes server groups. Each pool specifies its \
            server group." }
        @if !is_urgent { (locks::section(&visit, &locks)) }
        (guarantees::section(&visit).await?)
        section #coordinators { h2 { "Coordinators" } (nodes(&cluster(services.cluster.cluster()).nodes)) }
    };
    Ok(visit.page("Servers", "/servers", &content))
}

fn group(visit: &Visit, group: &ServerGroup, statuses: &[SparkServer], in_full: bool) -> Markup {
    let path = format!("/servers?group={}", group.name);
    let (changes, pins) = if in_full {
        (usize::MAX, usize::MAX)
    } else {
        (LISTED_CHANGES, LISTED_PINS)
    };
    let kind = match group.kind() {
        ServerGroupKind::Elastic => "autoscaling with the load",
        ServerGroupKind::Exclusive => "a server for each session or user",
        ServerGroupKind::Fixed | ServerGroupKind::Unspecified => "fixed servers",
    };
    let mut known = vec![
        (
            "Desired servers",
            html! { b { (group.desired_servers) } ": " (group.why) },
        ),
        (
            "Pools",
            html! { @if group.pools.is_empty() { "none" } @else { (group.pools.join(", ")) } },
        ),
    ];
    if group.kind() == ServerGroupKind::Elastic {
        known.push(("Suspended sessions", html! { (group.suspended_sessions) }));
    }
    let is_launched = matches!(
        group.kind(),
        ServerGroupKind::Elastic | ServerGroupKind::Exclusive
    );
    known.extend(is_launched.then(|| ("Memory, as configured", memory(visit, group))));
    known.extend(group.settings.iter().flat_map(settings));
    let servers = statuses
        .iter()
        .filter(|it| it.server.server_group == group.name);
    html! {
        section.card.group id={ "group-" (group.name) } {
            h2 { a href=(path) { (group.name) } " " span.muted { (kind) } }
            (facts(&known))
            @if let Some(failed) = &group.failed_starts {
                p.error {
                    "Failed starts in a row: " (failed.count) ". The last one, at " (time(failed.at_ms)) ": " (failed.reason)
                }
            }
            @if group.servers.is_empty() { p.empty { "No server runs." } } @else {
                table.servers.stacked {
                    (head(&[
                        ("Server", ""), ("State", ""), ("Version", ""), ("Executors", "number"), ("Cores in use", ""),
                        ("Slots in use", ""), ("Queued", "number"), ("Sessions", "number"), ("Details", ""),
                    ]))
                    tbody { @for it in servers { (server(it, is_launched, pins, &path)) } }
                }
            }
            (chart(&group.samples, visit.api.services().core.now_ms()))
            @if !group.changes.is_empty() {
                h3 { "Changes" }
                ul.changes { @for it in group.changes.iter().rev().take(changes) { (change(it, in_full)) } }
                @if group.changes.len() > changes { a href=(path) { "Earlier changes of " (group.name) } }
            }
        }
    }
}

/// The memory with which Libra launches the group's servers. Libra does not measure the memory in use.
fn memory(visit: &Visit, group: &ServerGroup) -> Markup {
    let spark = &visit.api.services().core.options().config.spark;
    let own = group
        .settings
        .as_ref()
        .map(|it| it.conf.clone())
        .unwrap_or_default();
    let conf = spark.launch.conf_of_driver(&spark.conf, &own);
    let size = |key: &str| conf.get(key).map_or("Spark's default", String::as_str);
    html! { "driver: " (size("spark.driver.memory")) ", executor: " (size("spark.executor.memory")) }
}

fn settings(settings: &ServerGroupSettings) -> Vec<(&'static str, Markup)> {
    let values: Vec<_> = settings
        .shown_fields()
        .map(|it| format!("{} {}", it.name, it.text(settings)))
        .collect();
    let mut known = vec![("Settings", html! { (values.join(", ")) })];
    if !settings.conf.is_empty() {
        let config =
            html! { @for (key, value) in &settings.conf { div { code { (key) "=" (value) } } } };
        known.push(("Spark settings", config));
    }
    known
}

fn server(status: &SparkServer, is_launched: bool, max_pins: usize, group_path: &str) -> Markup {
    let SparkServer {
        server,
        version,
        cores,
    } = status;
    let in_use = |used: u32, total: u32| {
        let text = format!("{used} of {total}");
        html! { span.meter { (text) (bar(&text, &[("running", percent(used.into(), total.into()))])) } }
    };
    let unknown =
        html! { span.muted title="The server has not reported this value to Libra" { "unknown" } };
    html! {
        tr id={ "server-" (server.id) } {
            th scope="row" { (server.id) }
            td { (state_of(server)) }
            td data-label="Version" { @if let Some(version) = version { (version) } @else { (unknown) } }
            td.number data-label="Executors" { @if is_launched { (server.executors) } @else { (unknown) } }
            td data-label="Cores in use" { @if let Some(it) = cores { (in_use(it.used, it.total)) } @else { (unknown) } }
            td data-label="Slots in use" { (in_use(server.running, server.slots)) }
            td.number data-label="Queued" { (server.waiting) }
            td.number data-label="Sessions" { (server.sessions) }
            td.text {
                @if server.since_ms != 0 { span.muted { "Since " (time(server.since_ms)) } }
                span { (excerpt(&server.reason)) }
                @if !server.location.is_empty() { span.muted { "Location: " (server.location) "." } }
                @if server.unreachable { span.error { "This node cannot use it." } }
                @if !server.waits_for.is_empty() { span.error { "It waits for " (server.waits_for) "." } }
                @if !server.outdated.is_empty() { span.muted { "It is outdated: " (server.outdated) "." } }
                @for pin in server.pinned_by.iter().take(max_pins) {
                    span.muted {
                        "Pinned by " a href={ "/sessions/" (pin.session_id) } { (pin.session_id) }
                        ", which would lose " (pin.loses) ": " (pin.reason) "."
                    }
                }
                @if server.pinned_by.len() > max_pins { a href=(group_path) { "All sessions that pin it" } }
            }
        }
    }
}

fn change(change: &ServerGroupChange, in_full: bool) -> Markup {
    html! {
        li {
            span.muted { (time(change.at_ms)) } " "
            b { (change.action) @if !change.server.is_empty() { " " (change.server) } } ": "
            @if in_full { (change.reason) } @else { (excerpt(&change.reason)) }
        }
    }
}

/// Desired and actual servers over time. Nothing if the group has never had either.
fn chart(samples: &[ServerGroupSample], now_ms: u64) -> Markup {
    if samples
        .iter()
        .all(|it| it.desired_servers == 0 && it.servers == 0)
    {
        return html! {};
    }
    let starts_ms = samples
        .iter()
        .map(|it| it.at_ms.max(now_ms.saturating_sub(MAX_CHART_MS)));
    let series = |name: &str, colour, value: fn(&ServerGroupSample) -> u32| Series {
        name: name.to_owned(),
        colour,
        values: samples.iter().map(|it| value(it).into()).collect(),
    };
    Chart {
        title: "Actual and desired servers",
        note: "the highest values of each minute",
        shape: Shape::Lines,
        unit: Unit::Count,
        edges_ms: &starts_ms.chain([now_ms]).collect::<Vec<_>>(),
        series: vec![
            series("servers", 0, |it| it.servers),
            series("desired", 1, |it| it.desired_servers),
        ],
    }
    .draw()
}

/// A server that Libra cannot use is down, whatever the registry has recorded.
pub(super) fn state_of(server: &Server) -> Markup {
    if server.unreachable {
        state("down")
    } else {
        state(&server.state().label())
    }
}

/// A table of the coordinators.
pub(super) fn nodes(nodes: &[Node]) -> Markup {
    html! {
        table.stacked {
            (head(&[("Node", ""), ("Address", ""), ("Role", ""), ("State", ""), ("Sessions", "number")]))
            tbody {
                @for node in nodes {
                    tr id={ "node-" (node.node_id) } {
                        td data-label="Node" { (node.node_id) }
                        td { (node.http) }
                        td { (word(node.role)) }
                        td { (state(&word(node.state))) }
                        td.number data-label="Sessions" { (node.sessions) }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_chart_covers_the_last_24_hours() {
        let hour = |it: u64| it * 3_600_000;
        let samples = [(1, 1, 1), (30, 3, 2), (42, 0, 0)];
        let samples = samples.map(|(at, desired_servers, servers)| ServerGroupSample {
            at_ms: hour(at),
            desired_servers,
            servers,
        });
        let drawn = chart(&samples, hour(48)).into_string();
        assert!(
            drawn.contains("V75.0H25.00V25.0H75.00V100.0H100.00"),
            "{drawn}"
        );
        assert_eq!(chart(&samples[2..], hour(48)).into_string(), "");
    }
}
