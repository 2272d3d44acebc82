//! Keys that an earlier build has stored get their new names, both from the log and from a snapshot.

use std::collections::BTreeMap;

use libra_proto::registry::command::Kind;
use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::*;

use crate::Registry;
use crate::tests::bench::*;
use crate::tests::sessions::session_states::{bench, change, report_state};

const OLD_SWITCH: &str = "spark.libra.reuseResults";
const NEW_SWITCH: &str = "spark.libra.resultCache.enabled";

fn conf(keys: &[&str]) -> BTreeMap<String, String> {
    keys.iter()
        .map(|it| ((*it).to_owned(), "false".to_owned()))
        .collect()
}

fn old_conf() -> BTreeMap<String, String> {
    conf(&[OLD_SWITCH, "spark.libra.allWritersUsePlugin"])
}

fn chosen(values: [(&str, &str); 3]) -> Option<ChosenSettings> {
    let values = values.map(|(name, value)| {
        let (value, from_file) = (value.to_owned(), false);
        (name.to_owned(), ChosenSetting { value, from_file })
    });
    Some(ChosenSettings {
        values: values.into(),
    })
}

fn old_settings() -> Option<ChosenSettings> {
    chosen([
        ("rights", "on"),
        ("results.reuse", "false"),
        ("results.sole-writer", "true"),
    ])
}

fn after_old_log() -> Bench {
    let mut bench = bench();
    let present = *bench.registry.settings().unwrap();
    bench.done(Kind::PutSettings(PutSettings {
        settings: Some(present),
        expected_version: present.version,
        chosen: old_settings(),
    }));
    bench.done(Kind::CreateSession(CreateSession {
        conf: old_conf(),
        ..create_session("b", "spark-b")
    }));
    let mut state = change(0, &[], &[1]);
    state.objects[0].kind = "setting".to_owned();
    state.objects[0].name = OLD_SWITCH.to_owned();
    bench.done(report_state(state));
    bench.done(Kind::PutServerGroup(PutServerGroup {
        name: "bi".to_owned(),
        settings: Some(ServerGroupSettings {
            max: 1,
            slots: 2,
            sharing: Sharing::PerUser.into(),
            conf: old_conf(),
            ..ServerGroupSettings::default()
        }),
        ..PutServerGroup::default()
    }));
    bench.done(Kind::SubmitBatch(SubmitBatch {
        user: "ann".to_owned(),
        pool: "default".to_owned(),
        program: Some(BatchProgram {
            file: "a.py".to_owned(),
            conf: old_conf(),
            ..BatchProgram::default()
        }),
        ..SubmitBatch::default()
    }));
    bench
}

#[test]
fn old_keys_in_the_log_are_stored_under_their_new_names() {
    let records = after_old_log().registry.records;
    let expected = [
        ("authorization", "on"),
        ("results.cache", "false"),
        ("tables.writers", "cluster"),
    ];
    assert_eq!(records.chosen_settings, chosen(expected));
    assert_eq!(records.session_states["a"].objects[0].name, NEW_SWITCH);
    let batch = records.batches.values().next().unwrap();
    for stored in [
        &records.sessions["b"].conf,
        &records.server_groups["bi"].settings.as_ref().unwrap().conf,
        &batch.program.as_ref().unwrap().conf,
    ] {
        assert_eq!(*stored, conf(&[NEW_SWITCH]));
    }
}

#[test]
fn a_snapshot_with_old_keys_gives_the_same_state_as_its_log() {
    let bench = after_old_log();
    let mut snapshot = bench.records();
    for record in &mut snapshot {
        match record.entity.as_mut().unwrap() {
            Entity::Header(it) => it.chosen_settings = old_settings(),
            Entity::Session(it) if it.session_id == "b" => it.conf = old_conf(),
            Entity::SessionState(it) => it.objects[0].name = OLD_SWITCH.to_owned(),
            Entity::ServerGroup(it) if it.name == "bi" => {
                it.settings.as_mut().unwrap().conf = old_conf()
            }
            Entity::Batch(it) => it.program.as_mut().unwrap().conf = old_conf(),
            _ => {}
        }
    }
    let restored = Registry::restore(snapshot).unwrap();
    assert_eq!(Vec::from_iter(restored.snapshot()), bench.records());
}
