//! Output of `libra admin doctor`.
//!
//! PURE: findings in, a document out.

use chrono::{DateTime, Utc};
use clap::ValueEnum;
use libra_doctor::{Check, Facts, Finding, Severity};
use libra_proto::admin::Guarantee;
use serde::Serialize;

use crate::admin::servers::guarantee_row;
use crate::output::{Cell, Page, Printable, Tone, count, json_name};

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report {
    cluster_name: String,
    /// Whether there is no warning and no problem.
    healthy: bool,
    nodes_known: usize,
    /// Number of nodes that returned a diagnosis.
    nodes_answered: usize,
    leader: Option<u64>,
    /// All checks, in display order.
    checks: Vec<CheckView>,
    /// The most severe findings first.
    findings: Vec<Finding>,
    /// Which guarantees hold on each Spark server.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    guarantees: Vec<Guarantee>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct CheckView {
    check: Check,
    /// `ok`, `note`, `warning`, `problem`, or `ignored`.
    result: String,
}

fn tone(result: &str) -> Tone {
    match result {
        "ok" => Tone::Good,
        "warning" => Tone::Warn,
        "problem" => Tone::Bad,
        _ => Tone::Plain,
    }
}

impl Report {
    pub(super) fn new(facts: &Facts, findings: Vec<Finding>, ignored: &[Check]) -> Self {
        let kept: Vec<Finding> = findings
            .into_iter()
            .filter(|found| !ignored.contains(&found.check))
            .collect();
        let result = |check: Check| {
            let worst = kept.iter().filter(|found| found.check == check);
            match worst.map(|found| found.severity).max() {
                _ if ignored.contains(&check) => "ignored".to_owned(),
                Some(severity) => json_name(severity),
                None => "ok".to_owned(),
            }
        };
        let checks = Check::value_variants().iter().map(|check| CheckView {
            check: *check,
            result: result(*check),
        });
        let answered = facts.nodes.iter().filter(|node| node.diagnosis().is_some());
        Self {
            cluster_name: facts.cluster.cluster_name.clone(),
            healthy: kept.iter().all(|found| found.severity == Severity::Note),
            nodes_known: facts.nodes.len(),
            nodes_answered: answered.count(),
            leader: Some(facts.cluster.leader).filter(|leader| *leader != 0),
            checks: checks.collect(),
            findings: kept,
            guarantees: facts.guarantees.clone(),
        }
    }

    /// Whether there are no warnings and no problems.
    pub(super) fn is_healthy(&self) -> bool {
        self.healthy
    }

    fn head(&self) -> String {
        let known = u64::try_from(self.nodes_known).unwrap_or(u64::MAX);
        let leader = match self.leader {
            Some(leader) => format!("leader node {leader}"),
            None => "no leader".to_owned(),
        };
        format!(
            "cluster {}: {} of {} answered, {leader}",
            self.cluster_name,
            self.nodes_answered,
            count(known, "node")
        )
    }

    fn verdict(&self) -> String {
        let counts = [Severity::Problem, Severity::Warning].map(|severity| {
            let found = self
                .findings
                .iter()
                .filter(|it| it.severity == severity)
                .count();
            (found > 0).then(|| count(found as u64, &json_name(severity)))
        });
        if self.healthy {
            return "no problems found".to_owned();
        }
        counts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }
}

impl Printable for Report {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |check: &CheckView| {
            let result = Cell::key(&check.result).toned(tone(&check.result));
            vec![
                ("CHECK", Cell::key(json_name(check.check))),
                ("RESULT", result),
            ]
        };
        let checks = self.checks.iter().map(row);
        let mut page = Page::default().line(self.head()).grid("no checks", checks);
        if !self.guarantees.is_empty() {
            page = page.grid("", self.guarantees.iter().map(guarantee_row));
        }
        for found in &self.findings {
            let whose = match found.node {
                Some(node) => format!("node {node}: {}", found.what),
                None => found.what.clone(),
            };
            let severity = json_name(found.severity);
            let whose = Cell::text(whose).toned(tone(&severity));
            page = page.facts([(severity.as_str(), whose), ("→", Cell::text(&found.next))]);
        }
        page.line(self.verdict())
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::admin::ClusterStatusResponse;

    use super::*;
    use crate::output::{OutputFormat, TextStyle, render};

    fn report(ignored: &[Check]) -> Report {
        let cluster = ClusterStatusResponse {
            cluster_name: "prod".to_owned(),
            leader: 2,
            ..ClusterStatusResponse::default()
        };
        let facts = Facts {
            cluster,
            ..Facts::default()
        };
        let found = |check, severity, node, what: &str| Finding {
            check,
            severity,
            node,
            what: what.to_owned(),
            next: "do this".to_owned(),
        };
        let findings = vec![
            found(Check::Disk, Severity::Problem, Some(3), "its disk is full"),
            found(Check::Plugin, Severity::Note, None, "nobody knows"),
        ];
        Report::new(&facts, findings, ignored)
    }

    fn shown(report: &Report, format: OutputFormat) -> String {
        let style = TextStyle {
            columns: Some(80),
            rows: None,
            colours: false,
        };
        render(report, format, style, false, DateTime::UNIX_EPOCH).unwrap()
    }

    #[test]
    fn the_text_report_shows_findings_with_their_next_steps() {
        let text = shown(&report(&[]), OutputFormat::Table);
        let end = "\
settings  ok
limits    ok
policies  ok
lineage   ok
kerberos  ok
issuer    ok

problem  node 3: its disk is full
→        do this

note  nobody knows
→     do this

1 problem";
        let begin = "cluster prod: 0 of 0 nodes answered, leader node 2\n\nCHECK     RESULT\n";
        assert!(text.starts_with(begin), "{text}");
        assert!(text.ends_with(end), "{text}");
        assert!(text.contains("\ndisk      problem\n"), "{text}");
        assert!(text.contains("\nplugin    note\n"), "{text}");
    }

    #[test]
    fn the_doctor_report_can_be_printed_as_json() {
        let text = shown(&report(&[]), OutputFormat::Json);
        let it: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(it["healthy"], false);
        assert_eq!(it["findings"][0]["nodeId"], 3);
        assert_eq!(it["findings"][0]["nextStep"], "do this");
        assert_eq!(it["findings"][1]["nodeId"], serde_json::Value::Null);
        assert_eq!(
            it["checks"].as_array().unwrap().len(),
            Check::value_variants().len()
        );
    }

    #[test]
    fn an_ignored_check_does_not_make_the_report_unhealthy() {
        let report = report(&[Check::Disk]);
        assert!(report.is_healthy());
        let text = shown(&report, OutputFormat::Table);
        assert!(text.contains("disk      ignored"), "{text}");
        assert!(text.ends_with("no problems found"), "{text}");
    }
}
