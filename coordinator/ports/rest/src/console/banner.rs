//! The banner above every page while the cluster has a problem.

use libra_doctor::{Check, Finding};
use libra_service::Checkup;
use maud::{Markup, html};

/// More problems would push the page out of sight.
const MAX_PROBLEMS: usize = 5;

pub(super) fn banner(checkup: &Checkup) -> Markup {
    html! {
        @if !checkup.failed_checks.is_empty() {
            strong { (headline(checkup)) }
            @if checkup.problems.is_empty() { p { "Ask an administrator, who can see the cause." } }
            @for it in checkup.problems.iter().take(MAX_PROBLEMS) { (problem(it)) }
            @if checkup.problems.len() > MAX_PROBLEMS {
                p { code { "libra admin doctor" } " lists all " (checkup.problems.len()) " problems." }
            }
        }
    }
}

fn headline(checkup: &Checkup) -> String {
    if checkup.failed_checks.contains(&Check::Leader) {
        return "Libra has no leader, and accepts no work.".to_owned();
    }
    let is_about_spark = |check: &Check| matches!(check, Check::Spark | Check::Servers);
    if !checkup.failed_checks.iter().any(is_about_spark) {
        return "Libra has a problem.".to_owned();
    }
    match (checkup.servers_up, checkup.servers_down) {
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
