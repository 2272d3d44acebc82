//! Checks of the health components that readiness leaves out: the metastore, other catalogs, the audit log and Kerberos.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{ComponentDiagnosis, DiagnoseResponse};

use super::{Check, Facts, Findings, Severity, listed};

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    check_catalogs(facts, findings);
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
        if let Some(kerberos) = failed(diagnosis, "kerberos") {
            let detail = |name: &str| kerberos.details.get(name).map_or("", |it| text(it));
            findings.add(
                Check::Kerberos,
                Severity::Problem,
                Some(node.id()),
                format!("its trial login with Kerberos fails: {}", detail("problem")),
                detail("cure"),
            );
        }
        if let Some(hadoop) = diagnosis.components.iter().find(|it| it.name == "hadoop") {
            check_hadoop(node.id(), hadoop, findings);
        }
        if let Some(audit) = failed(diagnosis, "audit") {
            let detail = |name: &str| audit.details.get(name).map_or("", |it| text(it));
            findings.add(
                Check::Disk,
                Severity::Problem,
                Some(node.id()),
                format!("it cannot write its audit log {}, so audit records are lost: {}", detail("path"), detail("error")),
                "create the directory, give the node's user write access, or free disk space. Logging then resumes",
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

fn check_catalogs(facts: &Facts, findings: &mut Findings) {
    let mut servers_by_problem: BTreeMap<(&str, &str), BTreeSet<&str>> = BTreeMap::new();
    let components = facts
        .diagnosed()
        .filter_map(|(_, it)| failed(it, "catalogs"));
    for (key, state) in components.flat_map(|it| &it.details) {
        if let Some((server, catalog)) = key.rsplit_once('/')
            && text(state) != "UP"
        {
            let servers = servers_by_problem.entry((catalog, text(state)));
            servers.or_default().insert(server);
        }
    }
    for ((catalog, problem), servers) in servers_by_problem {
        let remedy = if problem.contains("token endpoint") {
            "let Spark reach each coordinator's REST port at its libra.node.advertise-http, and trust its certificate"
        } else {
            "check the catalog's service, and its address and credentials in Spark's settings. Other catalogs keep working"
        };
        findings.add(
            Check::Spark,
            Severity::Problem,
            None,
            format!(
                "{} cannot use the catalog {catalog}: {problem}",
                listed(servers)
            ),
            remedy,
        );
    }
}

/// Reports why a node gets no delegation tokens. Only nodes with `run-as: user` have the component `hadoop`.
fn check_hadoop(node: u64, hadoop: &ComponentDiagnosis, findings: &mut Findings) {
    let detail = |name: &str| hadoop.details.get(name).map_or("", |it| text(it));
    let mut add = |severity, what: String, next: &str| {
        findings.add(Check::Kerberos, severity, Some(node), what, next);
    };
    let (problem, remedy) = (detail("problem"), detail("cure"));
    if !hadoop.up {
        let what = format!(
            "it cannot get Hadoop delegation tokens, so it cannot launch servers or batches: {problem}"
        );
        add(Severity::Problem, what, remedy);
    } else if !problem.is_empty() {
        add(
            Severity::Warning,
            format!("cannot get Hadoop delegation tokens for a user: {problem}"),
            remedy,
        );
    } else if detail("hasCheckedProxyRule") != "true" {
        let what = "Hadoop's proxy user rule has not been checked yet, because only administrators have logged in";
        add(
            Severity::Note,
            what.to_owned(),
            "log in as a regular user, and check again",
        );
    }
    let local = detail("localDrivers");
    if !local.is_empty() {
        add(
            Severity::Warning,
            format!(
                "the drivers of {local} run on this node's machine, where their code can read the keytab and act as \
                 any user"
            ),
            "grant the CODE privilege only to trusted users. Run the servers' drivers in the Spark cluster, or set \
             `authorization` to `on`",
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
