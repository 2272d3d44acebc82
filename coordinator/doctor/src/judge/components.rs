//! Checks of the health components that readiness leaves out: the metastore and the audit log.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{ComponentDiagnosis, DiagnoseResponse};

use super::{Check, Facts, Findings, Severity, listed};

pub(super) fn judge(facts: &Facts, findings: &mut Findings) {
    let mut servers_by_problem: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (node, diagnosis) in facts.diagnosed() {
        let metastore = failed(diagnosis, "metastore").into_iter();
        for (server, state) in metastore.flat_map(|it| &it.details) {
            if text(state) != "UP" {
                servers_by_problem
                    .entry(text(state))
                    .or_default()
                    .insert(server);
            }
        }
        if let Some(audit) = failed(diagnosis, "audit") {
            let detail = |name: &str| audit.details.get(name).map_or("", |it| text(it));
            findings.add(
                Check::Disk,
                Severity::Problem,
                Some(node.id()),
                format!("it cannot write its audit log {}, and loses the lines: {}", detail("path"), detail("error")),
                "create the folder, let the node's user write there, or free disk space. The next line is then written",
            );
        }
    }
    for (problem, servers) in servers_by_problem {
        findings.add(
            Check::Spark,
            Severity::Problem,
            None,
            format!("the metastore of {} is down, so statements on its tables fail: {problem}", listed(servers)),
            "start the metastore, and check its database and the network from Spark to it. Spark needs no restart",
        );
    }
}

fn failed<'a>(diagnosis: &'a DiagnoseResponse, name: &str) -> Option<&'a ComponentDiagnosis> {
    diagnosis
        .components
        .iter()
        .find(|it| it.name == name && !it.up)
}

/// A detail is a JSON value. Returns a string without its quotes.
fn text(detail: &str) -> &str {
    detail.trim_matches('"')
}
