//! Many changes of the setup in one command.

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{FIRST_LEVEL, Naming};

use crate::tests::access::policies::{change, filter};
use crate::tests::bench::*;

fn setup(bench: &Bench, steps: Vec<Kind>) -> Kind {
    Kind::ChangeSetup(ChangeSetup {
        steps: steps.into_iter().map(|it| bench.command(it)).collect(),
        expected_hash: bench.registry.setup_hash(),
    })
}

/// The policy needs the first step.
fn steps(bench: &Bench) -> Vec<Kind> {
    let mut settings = *bench.registry.settings().unwrap();
    settings.set_authorization(AuthorizationMode::On);
    vec![
        put_settings(settings, settings.version),
        Kind::PutServerGroup(PutServerGroup {
            name: "bi".to_owned(),
            settings: Some(ServerGroupSettings::defaults()),
            ..PutServerGroup::default()
        }),
        Kind::DeletePool(DeletePool {
            name: "narrow".to_owned(),
        }),
        Kind::ChangeGroup(ChangeGroup {
            group: "hr".to_owned(),
            users: vec!["ann".to_owned()],
            ..ChangeGroup::default()
        }),
        Kind::ChangeGrants(ChangeGrants {
            grants: vec![
                Grant::parse("SELECT", "spark_catalog.hr", "group:hr", Naming::Full).unwrap(),
            ],
            change: GrantChange::Grant.into(),
        }),
        change(PolicyAction::Create, &filter("eu")),
    ]
}

#[test]
fn each_step_has_an_event_with_the_user_of_the_command() {
    let mut bench = Bench::with_open_session(1);
    let command = Command {
        user: "root".to_owned(),
        ..bench.command(setup(&bench, steps(&bench)))
    };
    bench.apply_command(&command);
    assert_eq!(
        Vec::from_iter(bench.events.iter().map(|it| &it.user)),
        ["root"; 6]
    );
    assert_eq!(bench.registry.grants().next().unwrap().by, "root");
    assert_eq!(bench.registry.policies().next().unwrap().author, "alice");
}

#[test]
fn a_refused_step_undoes_all_earlier_steps() {
    let mut bench = Bench::with_open_session(1);
    for (last, code) in [
        (
            change(PolicyAction::Create, &filter("eu")),
            RejectionCode::PolicyConflict,
        ),
        (submit("a", "op"), RejectionCode::Malformed),
        (setup(&bench, Vec::new()), RejectionCode::Malformed),
    ] {
        let mut expected = bench.registry.records.clone();
        expected.applied_index += 1;
        bench.rejects(setup(&bench, [steps(&bench), vec![last]].concat()), code);
        assert_eq!(bench.registry.records, expected);
    }
}

#[test]
fn a_plan_is_outdated_by_each_change_of_the_setup_but_not_by_statements() {
    let mut bench = Bench::with_open_session(1);
    for other in steps(&bench) {
        let planned = setup(&bench, Vec::new());
        bench.done(other);
        bench.rejects(planned, RejectionCode::SettingsVersion);
    }
    let planned = setup(&bench, Vec::new());
    bench.run("op");
    assert!(!bench.changed(planned));
}

#[test]
fn the_first_feature_level_refuses_the_command() {
    let mut bench = Bench::with_open_session(1);
    bench.registry.records.feature_level = FIRST_LEVEL;
    bench.rejects(setup(&bench, steps(&bench)), RejectionCode::Malformed);
}
