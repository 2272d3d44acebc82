//! The banner above every page while the cluster has a problem.

use libra_doctor::{Check, Finding};
use libra_service::Diagnostics;
use maud::{Markup, html};

/// More problems would push the page out of sight.
const MAX_PROBLEMS: usize = 5;

pub(super) fn banner(diagnostics: &Diagnostics) -> Markup {
    html! {
        @if !diagnostics.failed_checks.is_empty() {
            strong { (headline(diagnostics)) }
            @if diagnostics.problems.is_empty() { p { "Ask an administrator, who can see the cause." } }
            @for it in diagnostics.problems.iter().take(MAX_PROBLEMS) { (problem(it)) }
            @if diagnostics.problems.len() > MAX_PROBLEMS {
                p { code { "libra admin doctor" } " lists all " (diagnostics.problems.len()) " problems." }
            }
        }
    }
}

fn headline(diagnostics: &Diagnostics) -> String {
    if diagnostics.failed_checks.contains(&Check::Leader) {
        return "Libra has no leader, and accepts no work.".to_owned();
    }
    let is_about_spark = |check: &Check| matches!(check, Check::Spark | Check::Servers);
    if !diagnostics.failed_checks.iter().any(is_about_spark) {
        return "Libra has a problem.".to_owned();
    }
    match (diagnostics.servers_up, diagnostics.servers_down) {
        (0, 0) => "Spark is down: no server has started.".to_owned(),
        (0, _) => "Spark is down. No statement can run until it is back.".to_owned(),
        (_, 0) => "Spark has a problem.".to_owned(),
        (up, down) => format!(
            "Spark is partly down: Libra cannot use {down} of its {} servers.",
            up + down
        ),
    }
}

fn problem(finding: &Finding) -> Markup {
    html! {
        p {
            @if let Some(node) = finding.node { "Node " (node) ": " }
            (finding.what) ". " span.advice { "What to do: " (finding.next) }
        }
    }
}
