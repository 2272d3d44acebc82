//! Checks the catalogs with `identity: user`: whether the nodes agree, and whether the catalogs accept their tokens.

use std::collections::{BTreeMap, BTreeSet};

use super::Severity::{Note, Problem, Warning};
use super::{Check, Facts, Findings, Severity, listed};
use crate::{IssuerReport, TRIAL_USER, Trial};

/// The report of each node, by its id.
type Reports = BTreeMap<u64, IssuerReport>;

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    let mut reports: Reports = facts
        .diagnosed()
        .map(|(node, it)| (node.id(), IssuerReport::of(it)))
        .collect();
    check_settings(&reports, findings);
    reports.retain(|_, it| !it.url.is_empty());
    check_keys(&reports, "signing-keys", |it| &it.signing_keys, findings);
    check_keys(&reports, "ticket-keys", |it| &it.ticket_keys, findings);
    check_trials(&reports, findings);
    if reports.values().any(|it| it.lacks_authorization) {
        findings.add(
            Check::Issuer,
            Problem,
            None,
            "authorization is not on, so Spark gets no tokens for catalogs with `identity: user`",
            "libra admin settings set authorization on",
        );
    }
    for (node, diagnosis) in facts.diagnosed() {
        if let Some(report) = reports.get(&node.id()) {
            let readers = diagnosis.disk.as_ref().map_or(&[][..], |it| &it.readers);
            check_node(node.id(), report, readers, findings);
        }
    }
}

fn check_node(node: u64, report: &IssuerReport, readers: &[String], findings: &mut Findings) {
    let mut add = |severity, what: String, next: &str| {
        findings.add(Check::Issuer, severity, Some(node), what, next)
    };
    if let Some(problem) = &report.file_problem {
        add(
            Problem,
            format!("it keeps its former keys, and could not start again: {problem}"),
            "repair the file. The node needs no restart",
        );
    }
    if let Some(problem) = &report.url_problem {
        // If the catalogs accept the tokens, they can reach the URL although this node cannot.
        let is_accepted = report.trials.values().all(|it| *it == Trial::Accepted);
        add(
            if is_accepted { Note } else { Warning },
            format!(
                "it does not find its public key at {}/oauth/jwks: {problem}",
                report.url
            ),
            "check that catalogs reach this cluster's REST port at libra.issuer.url, and trust its certificate",
        );
    }
    if !readers.is_empty() {
        add(
            Warning,
            format!(
                "code on {} can read the issuer's key files, and act as any user in the catalogs",
                listed(readers)
            ),
            "run Spark on other machines or as another operating system user, or grant CODE and PATH only to trusted users",
        );
    }
}

/// Lists the nodes by their values. `None` if all have the same.
fn differences(reports: &Reports, value: impl Fn(&IssuerReport) -> String) -> Option<String> {
    let mut nodes: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for (node, report) in reports {
        nodes.entry(value(report)).or_default().push(*node);
    }
    let parts = nodes
        .iter()
        .map(|(value, nodes)| format!("node {}: {value}", listed(nodes)));
    (nodes.len() > 1).then(|| Vec::from_iter(parts).join("; "))
}

fn check_settings(reports: &Reports, findings: &mut Findings) {
    let settings =
        |report: &IssuerReport| {
            let catalogs = report.audiences.iter();
            listed(catalogs.map(|(name, audience)| {
                format!("{name} (issuer {}, audience {audience})", report.url)
            }))
        };
    if let Some(differences) = differences(reports, settings) {
        findings.add(Check::Issuer, Problem, None,
            format!("the nodes disagree about the catalogs with `identity: user`: {differences}"),
            "give all nodes the same libra.catalogs and libra.issuer.url, and restart those that differ");
    }
}

fn check_keys(
    reports: &Reports,
    file: &str,
    keys: fn(&IssuerReport) -> &[String],
    findings: &mut Findings,
) {
    let Some(differences) = differences(reports, |it| keys(it).join(", ")) else {
        return;
    };
    let mut in_use = reports.values().filter_map(|it| keys(it).first());
    let (severity, what) = if in_use.all(|key| reports.values().all(|it| keys(it).contains(key))) {
        (
            Warning,
            "a step of a key rotation has not reached all nodes",
        )
    } else {
        (Problem, "a node signs with a key that another node lacks")
    };
    findings.add(
        Check::Issuer,
        severity,
        None,
        format!("{what}. The keys in libra.issuer.{file}: {differences}"),
        "give all nodes the same file before you change it again. They need no restart",
    );
}

fn check_trials(reports: &Reports, findings: &mut Findings) {
    let were_keys_fetched = reports.values().any(|it| it.were_keys_fetched);
    let mut nodes: BTreeMap<_, BTreeSet<u64>> = BTreeMap::new();
    for (node, report) in reports {
        for catalog in report.audiences.keys() {
            if let Some(verdict) = verdict(report, catalog, were_keys_fetched) {
                nodes.entry((catalog, verdict)).or_default().insert(*node);
            }
        }
    }
    for ((catalog, (severity, what, next)), nodes) in nodes {
        let what = format!(
            "the catalog {catalog} {what} (seen by node {})",
            listed(nodes)
        );
        findings.add(Check::Issuer, severity, None, what, next);
    }
}

/// The severity, description and remedy for a node's last trial of a catalog. `None` if all is well.
fn verdict(
    report: &IssuerReport,
    catalog: &str,
    were_keys_fetched: bool,
) -> Option<(Severity, String, String)> {
    let (url, audience) = (&report.url, report.audiences.get(catalog)?);
    let settings = format!("libra.catalogs.{catalog}");
    let issuer_remedy =
        format!("let the catalog trust the issuer {url}, and reach {url}/oauth/jwks");
    let audience_remedy = format!(
        "set {settings}.audience (now `{audience}`) to the audience that the catalog expects"
    );
    let user_remedy =
        format!("If it admits only known users, add `{TRIAL_USER}` there, without permissions");
    let address_remedy =
        format!("set {settings}.uri to the address at which the coordinators reach it");
    let found =
        |severity, what: &str, next: &str| Some((severity, what.to_owned(), next.to_owned()));
    let Some(trial) = report.trials.get(catalog) else {
        return found(
            Note,
            "has not been tried with the present keys yet",
            "check again in some seconds",
        );
    };
    match trial {
        Trial::Accepted => None,
        Trial::LacksKey(key) => found(
            Warning,
            &format!("does not accept the signing key {key} yet"),
            "wait until it has fetched the keys again, or restart it. Only then move this key to the top of the file",
        ),
        Trial::WrongClock => found(
            Problem,
            "refuses Libra's tokens, because its clock differs from the coordinator's",
            "synchronize the clocks of the catalog and the coordinators, for example with NTP",
        ),
        Trial::WrongAudience => found(
            Problem,
            "refuses the audience of Libra's tokens",
            &audience_remedy,
        ),
        Trial::WrongIssuer => found(
            Problem,
            "refuses the issuer of Libra's tokens",
            &issuer_remedy,
        ),
        Trial::Refused if were_keys_fetched => found(
            Problem,
            "refuses Libra's tokens. The public keys were fetched, so the likely cause is the audience",
            &format!(
                "{audience_remedy}. Otherwise {issuer_remedy}, and restart it if the signing key is new. {user_remedy}"
            ),
        ),
        Trial::Refused => found(
            Problem,
            "refuses Libra's tokens. Nobody has fetched the public keys since the nodes started, so the likely cause is \
             the issuer, unless the catalog has the keys from before",
            &format!(
                "{issuer_remedy}, and restart it if the signing key is new. Otherwise {audience_remedy}. {user_remedy}"
            ),
        ),
        Trial::Status(status @ 500..) => found(
            Warning,
            &format!("answers a trial request with {status}"),
            &format!("read the catalog's log. If it cannot fetch Libra's keys, {issuer_remedy}"),
        ),
        Trial::Status(status) => found(
            Note,
            &format!("answers a trial request with {status}, which says nothing about the token"),
            &format!(
                "no action needed if it hides its warehouse from `{TRIAL_USER}`; otherwise {address_remedy}"
            ),
        ),
        Trial::Unreachable => found(
            Warning,
            "does not answer the coordinator, so Libra's tokens were not tried",
            &format!(
                "start the catalog, let the coordinators trust its certificate, or {address_remedy}"
            ),
        ),
        Trial::UnknownAddress => found(
            Note,
            "was not tried, because only Spark knows its address",
            &address_remedy,
        ),
        Trial::ExchangeRefused(why) => found(
            Warning,
            &format!("was not tried: {why}"),
            &format!(
                "let the identity provider trust the issuer {url} with the audience `{audience}`. {user_remedy}"
            ),
        ),
        Trial::ExchangeFailed(why) => found(
            Problem,
            &format!("gets no tokens: {why}"),
            &format!("check the identity provider, and {settings}.exchange"),
        ),
        Trial::ExchangedTokenRefused => found(
            Problem,
            "refuses the tokens of the identity provider",
            &format!(
                "set {settings}.exchange.audience and scope as the catalog expects, and check its clock. {user_remedy}"
            ),
        ),
    }
}
