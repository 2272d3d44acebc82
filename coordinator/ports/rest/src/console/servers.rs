//! `/servers`: the server groups, their servers, and why these came and went.

use axum::response::Response;
use libra_proto::admin::{
    Server, ServerGroup, ServerGroupChange, ServerGroupKind, ServerGroupSample, ServerGroupSettings,
};
use maud::{Markup, html};

use super::page::Visit;
use super::parts::{excerpt, facts, head, percent, state, time};
use super::query::of_form;
use crate::problem::Problem;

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
    let service = visit.api.service();
    let groups = match &only {
        Some(name) => vec![service.server_group(&visit.caller, name).await?],
        None => service.server_groups(&visit.caller).await?,
    };
    let content = html! {
        h1 { "Servers" }
        @for it in &groups { (group(it, only.is_some(), service.now_ms())) }
        p.muted { code { "libra admin server-groups" } " creates and changes server groups. A pool names its group." }
    };
    Ok(visit.page("Servers", "/servers", &content))
}

fn group(group: &ServerGroup, in_full: bool, now_ms: u64) -> Markup {
    let path = format!("/servers?group={}", group.name);
    let (changes, pins) = if in_full {
        (usize::MAX, usize::MAX)
    } else {
        (LISTED_CHANGES, LISTED_PINS)
    };
    let kind = match group.kind() {
        ServerGroupKind::Elastic => "servers come and go with the load",
        ServerGroupKind::Exclusive => "a server for each session",
        ServerGroupKind::Fixed | ServerGroupKind::Unspecified => "fixed servers",
    };
    let mut known = vec![
        ("Need", html! { b { (group.need) } ": " (group.why) }),
        (
            "Pools",
            html! { @if group.pools.is_empty() { "none" } @else { (group.pools.join(", ")) } },
        ),
    ];
    if group.kind() == ServerGroupKind::Elastic {
        known.push(("Parked sessions", html! { (group.parked_sessions) }));
    }
    known.extend(group.settings.iter().flat_map(settings));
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
                table.servers {
                    (head(&[
                        ("Server", ""), ("State", ""), ("Since", ""), ("Sessions", "number"), ("Running", "number"),
                        ("Waiting", "number"), ("Reason", ""),
                    ]))
                    tbody { @for it in &group.servers { (server(it, pins, &path)) } }
                }
            }
            (chart(&group.samples, now_ms))
            @if !group.changes.is_empty() {
                h3 { "Changes" }
                ul.changes { @for it in group.changes.iter().rev().take(changes) { (change(it, in_full)) } }
                @if group.changes.len() > changes { a href=(path) { "Earlier changes of " (group.name) } }
            }
        }
    }
}

fn settings(settings: &ServerGroupSettings) -> Vec<(&'static str, Markup)> {
    let limits = html! {
        "min " (settings.min()) ", max " (settings.max()) ", spare " (settings.spare())
        ", idleMinutes " (settings.idle_minutes()) ", maxAgeHours " (settings.max_age_hours())
        @if settings.slots() != 0 { ", slots " (settings.slots()) }
    };
    let mut known = vec![("Settings", limits)];
    if !settings.config.is_empty() {
        let config =
            html! { @for (key, value) in &settings.config { div { code { (key) "=" (value) } } } };
        known.push(("Spark settings", config));
    }
    known
}

fn server(server: &Server, max_pins: usize, group_path: &str) -> Markup {
    html! {
        tr id={ "server-" (server.id) } {
            th scope="row" { (server.id) }
            td { (state(&server.state().label())) }
            td { @if server.since_ms != 0 { (time(server.since_ms)) } }
            td.number data-label="Sessions" { (server.sessions) }
            td.number data-label="Running" { (server.running) }
            td.number data-label="Waiting" { (server.waiting) }
            td.text {
                span { (excerpt(&server.reason)) }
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

/// Need and servers over time. The labels are HTML, so they keep their size when the drawing is stretched.
fn chart(samples: &[ServerGroupSample], now_ms: u64) -> Markup {
    let highest =
        |value: fn(&ServerGroupSample) -> u32| samples.iter().map(value).max().unwrap_or(0);
    let (need, servers) = (highest(|it| it.need), highest(|it| it.servers));
    let top = need.max(servers);
    let Some(first) = samples.first().filter(|_| top > 0) else {
        return html! {};
    };
    let from_ms = first.at_ms.max(now_ms.saturating_sub(MAX_CHART_MS));
    let steps = |value: fn(&ServerGroupSample) -> u32| {
        let steps = samples.iter().map(|it| {
            let x = percent(
                it.at_ms.saturating_sub(from_ms),
                now_ms.saturating_sub(from_ms),
            );
            format!("H{:.2}V{}", x.min(100.0), top - value(it))
        });
        format!("M0 {top}{}H100", steps.collect::<String>())
    };
    html! {
        figure.chart {
            div.scale aria-hidden="true" { span { (top) } span { "0" } }
            svg role="img" viewBox={ "0 0 100 " (top) } preserveAspectRatio="none"
                aria-label={ "Need and servers over time. Highest need: " (need) ". Most servers: " (servers) "." } {
                path.have d={ (steps(|it| it.servers)) "V" (top) "Z" } {}
                path.need d=(steps(|it| it.need)) {}
            }
            div.period { (time(from_ms)) span { "now" } }
            figcaption.legend {
                span.key data-key="have" { "servers" }
                span.key data-key="need" { "need" }
                span { "Within a minute, the chart shows the highest values." }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chart_shows_the_last_day_in_steps() {
        let hour = |it: u64| it * 3_600_000;
        let samples = [(1, 1, 1), (30, 3, 2), (42, 0, 0)];
        let samples = samples.map(|(at, need, servers)| ServerGroupSample {
            at_ms: hour(at),
            need,
            servers,
        });
        let drawn = chart(&samples, hour(48)).into_string();
        assert!(
            drawn.contains(r#""M0 3H0.00V2H25.00V1H75.00V3H100V3Z""#),
            "{drawn}"
        );
        assert!(
            drawn.contains(r#""M0 3H0.00V2H25.00V0H75.00V3H100""#),
            "{drawn}"
        );
        assert_eq!(chart(&samples[2..], hour(48)).into_string(), "");
    }
}
