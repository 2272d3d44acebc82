//! Privileges on tables.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{FIRST_LEVEL, Naming};

use crate::Registry;
use crate::tests::apply::events::event_texts;
use crate::tests::bench::*;

fn change(change: GrantChange, to: &str) -> Kind {
    Kind::ChangeGrants(ChangeGrants {
        grants: vec![
            Grant::parse("SELECT", "spark_catalog.sales.orders", to, Naming::Sql).unwrap(),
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
fn the_first_feature_level_refuses_the_privilege_python() {
    let python = |change: GrantChange| {
        Kind::ChangeGrants(ChangeGrants {
            grants: vec![Grant::parse("PYTHON", "", "bob", Naming::Sql).unwrap()],
            change: change.into(),
        })
    };
    let mut bench = Bench::with_open_session(1);
    bench.registry.records.feature_level = FIRST_LEVEL;
    for change in [GrantChange::Grant, GrantChange::Revoke, GrantChange::Report] {
        bench.rejects(python(change), RejectionCode::Malformed);
    }
    bench.registry.records.feature_level = crate::FEATURE_LEVEL;
    assert!(bench.changed(python(GrantChange::Grant)));
}

#[test]
fn repeating_a_privilege_change_has_no_effect() {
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
fn a_statement_records_the_external_groups_of_its_sender() {
    let mut bench = Bench::with_open_session(10);
    let mut submit = |group: Option<&str>| {
        let sender = group.map(|group| CredentialUse {
            user: "alice".to_owned(),
            token_id: String::new(),
            external: Some(ExternalGroups::new(GroupSource::Ldap, &[group.to_owned()])),
        });
        let before = bench.registry.settings_changed_at();
        let submitted = bench.submitted(Kind::Submit(Submit {
            access: Some(Box::default()),
            sender: sender.map(Box::new),
            ..bench.next_submit("a", "default")
        }));
        assert!(
            submitted.statement.unwrap().access.is_some(),
            "its owner needs it"
        );
        let must_tell_spark = bench.registry.settings_changed_at() != before;
        (bench.registry.groups_of("alice").join(" "), must_tell_spark)
    };
    assert_eq!(submit(None), (String::new(), false));
    assert_eq!(submit(Some("a")), ("a".to_owned(), true));
    assert_eq!(submit(Some("a")), ("a".to_owned(), false));
    assert_eq!(submit(Some("b")), ("b".to_owned(), true));
}
