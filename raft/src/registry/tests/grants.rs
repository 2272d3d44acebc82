//! Rights on tables.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use super::bench::*;
use super::events::event_texts;
use crate::registry::Registry;

fn change(change: GrantChange, to: &str) -> Kind {
    Kind::ChangeGrants(ChangeGrants {
        grants: vec![
            Grant::parse(
                "SELECT",
                "sales.orders",
                to,
                libra_proto::types::Naming::Sql,
            )
            .unwrap(),
        ],
        change: change.into(),
    })
}

fn grants(registry: &Registry) -> Vec<(String, bool)> {
    let grants = registry.grants();
    let texts = grants.map(|it| (it.grant.as_ref().unwrap().to.clone(), it.is_missing));
    texts.collect()
}

#[test]
fn rights_are_granted_revoked_and_reported_once() {
    let mut bench = Bench::with_open_session(1);
    assert!(bench.changed(change(GrantChange::Report, "bob")));
    assert_eq!(event_texts(&bench), [""; 0], "nobody has changed anything");
    assert!(!bench.changed(change(GrantChange::Report, "bob")));
    assert_eq!(grants(&bench.registry), [("bob".to_owned(), true)]);

    let before = bench.registry.settings_changed_at();
    assert!(bench.changed(change(GrantChange::Grant, "bob")));
    assert!(
        bench.registry.settings_changed_at() > before,
        "Spark must know"
    );
    assert!(!bench.changed(change(GrantChange::Grant, "bob")));
    assert!(!bench.changed(change(GrantChange::Report, "bob")));
    assert_eq!(grants(&bench.registry), [("bob".to_owned(), false)]);

    let restored = Registry::restore(bench.registry.snapshot()).unwrap();
    assert_eq!(grants(&restored), grants(&bench.registry));

    assert!(bench.changed(change(GrantChange::Revoke, "bob")));
    assert!(!bench.changed(change(GrantChange::Revoke, "bob")));
    assert_eq!(grants(&bench.registry), []);
}

#[test]
fn groups_are_those_of_the_last_statement() {
    let mut bench = Bench::with_open_session(1);
    let mut operation = 0;
    let mut submit = |groups: &[&str], is_reader, credential| {
        operation += 1;
        let access = StatementAccess {
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            is_reader,
            ..StatementAccess::default()
        };
        let before = bench.registry.settings_changed_at();
        let submitted = bench.submitted(Kind::Submit(Submit {
            access: Some(Box::new(access)),
            credential,
            user: "ann".to_owned(),
            ..submit_to("a", "default", &format!("op-{operation}"))
        }));
        let statement = submitted.statement.unwrap();
        assert!(statement.access.is_some(), "its owner needs it");
        let user = bench.registry.user("ann");
        let has_changed = bench.registry.settings_changed_at() != before;
        (user.map(|user| user.groups.join(" ")), has_changed)
    };
    assert_eq!(submit(&["a"], false, 0), (None, false), "nobody is known");
    assert_eq!(submit(&["a"], false, 7), (Some("a".to_owned()), true));
    assert_eq!(submit(&["a"], false, 7), (Some("a".to_owned()), false));
    assert_eq!(submit(&["b"], true, 7), (Some("a".to_owned()), false));
    assert_eq!(
        submit(&["b", "c"], false, 7),
        (Some("b c".to_owned()), true)
    );
}
