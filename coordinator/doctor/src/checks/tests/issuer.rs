//! The findings about catalogs with `identity: user`.

use libra_proto::admin::ComponentDiagnosis;

use super::Severity::{Note, Problem, Warning};
use super::{Check, Severity, change_all, evaluate, healthy};
use crate::{IssuerReport, Trial};

/// Changes the report of one of three nodes, and expects one finding with these words in its description or remedy.
#[track_caller]
fn assert_finding(change: impl Fn(&mut IssuerReport), severity: Severity, words: &str) {
    let mut facts = healthy(3);
    change_all(&mut facts, |diagnosis| {
        let mut report = IssuerReport {
            url: "https://libra".to_owned(),
            signing_keys: vec!["old".to_owned()],
            ticket_keys: vec!["old".to_owned()],
            audiences: [("lake".to_owned(), "nessie".to_owned())].into(),
            trials: [("lake".to_owned(), Trial::Accepted)].into(),
            ..IssuerReport::default()
        };
        if diagnosis.node_id == 3 {
            change(&mut report);
        }
        diagnosis
            .components
            .extend((!report.url.is_empty()).then(|| {
                ComponentDiagnosis {
                    name: IssuerReport::COMPONENT.to_owned(),
                    up: true,
                    details: report
                        .details()
                        .into_iter()
                        .map(|(name, it)| (name, it.to_string()))
                        .collect(),
                }
            }));
    });
    let found = evaluate(&facts);
    let [found] = &found[..] else {
        panic!("{found:#?}")
    };
    assert_eq!((found.check, found.severity), (Check::Issuer, severity));
    assert!(
        found.what.contains(words) || found.next.contains(words),
        "{found:?}"
    );
}

#[test]
fn nodes_that_disagree_are_a_problem_unless_a_key_is_being_rotated() {
    assert_finding(|it| it.url.clear(), Problem, "node 3: none");
    assert_finding(
        |it| it.url.push('2'),
        Problem,
        "node 3: lake (issuer https://libra2,",
    );
    assert_finding(
        |it| it.signing_keys.push("new".to_owned()),
        Warning,
        "node 1 and 2: old; node 3: old, new",
    );
    assert_finding(
        |it| it.signing_keys.insert(0, "new".to_owned()),
        Problem,
        "another node lacks",
    );
    assert_finding(
        |it| it.ticket_keys[0].push('2'),
        Problem,
        "libra.issuer.ticket-keys",
    );
}

#[test]
fn a_fault_of_one_node_is_reported_with_its_remedy() {
    assert_finding(
        |it| it.file_problem = Some("empty".to_owned()),
        Problem,
        "repair the file",
    );
    assert_finding(
        |it| it.url_problem = Some("404".to_owned()),
        Note,
        "https://libra/oauth/jwks: 404",
    );
    assert_finding(
        |it| it.lacks_authorization = true,
        Problem,
        "authorization on",
    );
    assert_finding(|it| it.trials.clear(), Note, "check again");
}

#[test]
fn a_failed_trial_is_reported_with_its_cause() {
    for (trial, were_keys_fetched, severity, words) in [
        (Trial::WrongClock, true, Problem, "NTP"),
        (
            Trial::WrongIssuer,
            true,
            Problem,
            "trust the issuer https://libra",
        ),
        (
            Trial::WrongAudience,
            false,
            Problem,
            "libra.catalogs.lake.audience (now `nessie`)",
        ),
        (
            Trial::Refused,
            true,
            Problem,
            "likely cause is the audience",
        ),
        (Trial::Refused, false, Problem, "likely cause is the issuer"),
        (
            Trial::LacksKey("new".to_owned()),
            true,
            Warning,
            "key new yet",
        ),
        (Trial::Status(503), false, Warning, "/oauth/jwks"),
        (
            Trial::UnknownAddress,
            false,
            Note,
            "libra.catalogs.lake.uri",
        ),
    ] {
        let change = |report: &mut IssuerReport| {
            report.trials.insert("lake".to_owned(), trial.clone());
            report.were_keys_fetched = were_keys_fetched;
        };
        assert_finding(change, severity, words);
    }
}
