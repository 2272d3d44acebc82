//! Row filters, masks, and the copy of Ranger's policies.

use libra_proto::registry::PolicyAction::{Create, Drop, DropIfExists, Replace};
use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::Naming;

use crate::Registry;
use crate::tests::bench::*;
use crate::tests::nodes_bench::{node, register_as};

pub(crate) fn filter(name: &str) -> Policy {
    Policy {
        table: ["spark_catalog", "hr", "pay"].map(str::to_owned).into(),
        name: name.to_owned(),
        kind: PolicyKind::RowFilter.into(),
        expression: "region = 'eu'".to_owned(),
        to: vec!["everyone".to_owned()],
        author: "alice".to_owned(),
        ..Policy::default()
    }
}

fn mask(name: &str, column: &str) -> Policy {
    Policy {
        kind: PolicyKind::ColumnMask.into(),
        columns: vec![column.to_owned()],
        ..filter(name)
    }
}

pub(crate) fn change(action: PolicyAction, policy: &Policy) -> Kind {
    Kind::ChangePolicy(ChangePolicy {
        action: action.into(),
        policy: Some(policy.clone()),
        request_id: Vec::new(),
    })
}

pub(crate) fn reassign() -> Kind {
    Kind::ReassignPolicies(ReassignPolicies {
        from: "alice".to_owned(),
        to: "ben".to_owned(),
    })
}

fn source(service: &str) -> RangerSource {
    RangerSource {
        url: "http://ranger".to_owned(),
        service: service.to_owned(),
    }
}

pub(crate) fn node_with_ranger(id: u64, service: Option<&str>) -> Kind {
    register_as(NodeRecord {
        ranger: service.map(source),
        ..node(id, "boot")
    })
}

pub(crate) fn poll(service: &str, known_at_ms: u64, version: Option<i64>, error: &str) -> Kind {
    let copy = version.map(|version| RangerCopy {
        policies: Some(RangerDocument {
            version,
            ..RangerDocument::default()
        }),
        ..RangerCopy::default()
    });
    Kind::NoteRangerPoll(NoteRangerPoll {
        source: Some(source(service)),
        known_at_ms,
        copy: copy.map(Box::new),
        error: error.to_owned(),
    })
}

fn with_authorization() -> Bench {
    let mut bench = Bench::with_open_session(1);
    bench.change_settings(|it| it.set_authorization(AuthorizationMode::On));
    bench
}

#[track_caller]
fn conflicts(bench: &mut Bench, kind: Kind, part: &str) {
    let refusal = bench.refused(kind);
    assert_eq!(refusal.code(), RejectionCode::PolicyConflict);
    assert!(refusal.subject.contains(part), "{}", refusal.subject);
}

fn copy_version(registry: &Registry) -> Option<i64> {
    Some(registry.ranger_copy()?.policies.as_ref()?.version)
}

#[test]
fn a_policy_is_identified_by_its_table_and_name() {
    let mut bench = with_authorization();
    let ssn = mask("ssn", "ssn");
    assert!(bench.changed(change(Create, &ssn)));
    conflicts(&mut bench, change(Create, &ssn), "exists already");
    assert!(!bench.changed(change(Replace, &ssn)));
    conflicts(
        &mut bench,
        change(Replace, &mask("other", "ssn")),
        "already has a mask: ssn on spark_catalog.hr.pay",
    );
    let (mut elsewhere, mut stricter) = (ssn.clone(), ssn.clone());
    elsewhere.table[2] = "bonus".to_owned();
    stricter.expression = "NULL".to_owned();
    assert!(bench.changed(change(Create, &elsewhere)));
    assert!(bench.changed(change(Replace, &stricter)));
    stricter.bindings = "b".repeat((64 << 10) + 1);
    conflicts(&mut bench, change(Replace, &stricter), "allowed: 65536");
    stricter.bindings.pop();
    assert!(bench.changed(change(Replace, &stricter)));

    let restored = Registry::restore(bench.records()).unwrap();
    assert_eq!(Vec::from_iter(restored.policies()), [&elsewhere, &stricter]);

    assert!(bench.changed(change(Drop, &ssn)));
    conflicts(&mut bench, change(Drop, &ssn), "There is no policy");
    assert!(!bench.changed(change(DropIfExists, &ssn)));
    assert!(bench.changed(reassign()) && !bench.changed(reassign()));
    assert_eq!(
        Vec::from_iter(bench.registry.policies().map(|it| &it.author)),
        ["ben"]
    );
}

#[test]
fn policies_exist_only_while_authorization_is_on() {
    let mut bench = with_authorization();
    bench.done(change(Create, &filter("eu")));
    for mode in [AuthorizationMode::Off, AuthorizationMode::Report] {
        let mut settings = *bench.registry.settings().unwrap();
        settings.set_authorization(mode);
        conflicts(
            &mut bench,
            put_settings(settings, settings.version),
            "DROP POLICY",
        );
    }
    bench.done(change(Drop, &filter("eu")));
    for mode in [AuthorizationMode::Off, AuthorizationMode::Report] {
        bench.change_settings(|it| it.set_authorization(mode));
        conflicts(
            &mut bench,
            change(Create, &filter("eu")),
            "authorization on",
        );
    }
}

#[test]
fn a_policy_is_rejected_if_it_exceeds_a_limit() {
    let mut bench = with_authorization();
    for number in 0..100 {
        bench.done(change(Create, &filter(&format!("p{number}"))));
    }
    conflicts(
        &mut bench,
        change(Create, &filter("more")),
        "101 policies on one table; allowed: 100",
    );
    let large = |number: usize, bytes, author: &str| Policy {
        table: vec![format!("t{number}")],
        expression: "x".repeat(bytes),
        author: author.to_owned(),
        ..filter("large")
    };
    conflicts(
        &mut bench,
        change(Create, &large(0, 17_000, "eve")),
        "bytes in one policy",
    );
    for number in 0..130 {
        bench.done(change(Create, &large(number, 16_000, "eve")));
    }
    conflicts(
        &mut bench,
        change(Create, &large(130, 16_000, "eve")),
        "of one author",
    );
    bench.done(change(Create, &large(130, 16_000, "bob")));
}

#[test]
fn the_counts_of_a_statement_are_hidden_if_a_policy_applies() {
    let report = |policies: &[&str], is_interim| {
        let usage = Usage {
            core_ms: 5,
            read_bytes: 99,
            tasks: 3,
            ..Usage::default()
        };
        let statements = vec![StatementUsage {
            job: 1,
            usage: Some(usage),
            policies: policies.iter().map(|it| (*it).to_owned()).collect(),
            is_interim,
            ..StatementUsage::default()
        }];
        Kind::RecordUsage(RecordUsage {
            statements,
            ..RecordUsage::default()
        })
    };
    let mut bench = with_authorization();
    bench.run_many(1);
    bench.done(report(&["eu on t"], true));
    bench.done(ends(1, StatementState::Succeeded));
    bench.done(report(&[], false));
    let hidden = Some(Usage {
        core_ms: 5,
        hidden_read_bytes: 99,
        hidden_tasks: 3,
        ..Usage::default()
    });
    let statement = bench.statement(1);
    assert_eq!(statement.policies, ["eu on t"]);
    assert_eq!(
        (statement.usage, statement.running_totals[0].usage),
        (hidden, hidden)
    );
}

#[test]
fn ranger_applies_to_the_whole_cluster_if_one_node_enables_it() {
    let grant = |change: GrantChange, privilege, object| {
        Kind::ChangeGrants(ChangeGrants {
            grants: vec![Grant::parse(privilege, object, "bob", Naming::Sql).unwrap()],
            change: change.into(),
        })
    };
    let mut bench = with_authorization();
    bench.done(grant(GrantChange::Grant, "SELECT", "hr.pay"));
    bench.done(change(Create, &filter("eu")));
    bench.done(node_with_ranger(7, None));
    bench.done(node_with_ranger(8, Some("hive")));
    conflicts(
        &mut bench,
        grant(GrantChange::Grant, "OWN", "hr.pay"),
        "Ranger",
    );
    conflicts(&mut bench, change(Replace, &filter("us")), "Ranger");
    for allowed in [
        grant(GrantChange::Grant, "CODE", ""),
        grant(GrantChange::Grant, "PATH", "/in"),
        grant(GrantChange::Revoke, "SELECT", "hr.pay"),
        change(Drop, &filter("eu")),
    ] {
        assert!(bench.changed(allowed));
    }
    for (set, counted) in [
        (AuthorizationMode::Report, AuthorizationMode::Report),
        (AuthorizationMode::Off, AuthorizationMode::On),
    ] {
        bench.change_settings(|it| it.set_authorization(set));
        assert_eq!(bench.registry.authorization_mode(), counted);
    }
    assert!(
        bench
            .registry
            .ranger_status(0)
            .unwrap()
            .differing_nodes
            .contains(&7)
    );
    bench.done(node_with_ranger(8, None));
    assert_eq!(bench.registry.authorization_mode(), AuthorizationMode::Off);
}

#[test]
fn a_ranger_update_is_ignored_if_stale_or_for_another_service() {
    let mut bench = with_authorization();
    bench.done(node_with_ranger(8, Some("hive")));
    assert!(!bench.changed(poll("other", 0, Some(9), "")));
    assert!(bench.changed(poll("hive", 0, Some(2), "")));
    assert!(
        !bench.changed(poll("hive", 0, Some(1), "")),
        "a slow poll of the last leader"
    );
    let known_at_ms = bench.registry.ranger_copy().unwrap().stored_at_ms;
    bench.now += 5_000;
    bench.done(poll("hive", known_at_ms, None, "refused"));
    let restored = Registry::restore(bench.records()).unwrap();
    let status = restored.ranger_status(bench.now).unwrap();
    assert_eq!(
        (copy_version(&restored), status.age_ms, &*status.error),
        (Some(2), Some(5_000), "refused")
    );
    for service in ["other", "hive"] {
        bench.done(node_with_ranger(8, Some(service)));
        assert_eq!(copy_version(&bench.registry), None, "{service}");
    }
}
