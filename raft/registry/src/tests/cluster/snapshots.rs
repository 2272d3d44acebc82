//! Snapshots: round trips, and invalid ones.

use libra_proto::registry::snapshot_record::Entity;
use libra_proto::registry::*;

use crate::tests::bench::*;
use crate::{Registry, RestoreError};

fn busy() -> Bench {
    let mut bench = Bench::with_open_session(2);
    bench.run_many(4);
    bench.done(ends_unknown(1));
    bench.register(&[1]);
    for n in 1..=2_u128 {
        let asked = Command {
            request_id: n.to_be_bytes().to_vec(),
            ..bench.command(cancel(4))
        };
        bench.apply_command(&asked);
    }
    bench
}

fn restore(records: Vec<SnapshotRecord>) -> RestoreError {
    Registry::restore(records).unwrap_err()
}

#[test]
fn an_empty_registry_round_trips_through_a_snapshot() {
    let empty = Registry::default();
    assert_eq!(
        Registry::restore(empty.snapshot()).unwrap().state_hash(),
        empty.state_hash()
    );
}

#[test]
fn a_snapshot_is_unaffected_by_later_commands() {
    let mut bench = busy();
    let before = bench.records();
    let taken = bench.registry.snapshot();
    bench.done(cancel(2));
    assert_eq!(taken.collect::<Vec<_>>(), before);
    assert_ne!(bench.records(), before);
}

#[test]
fn broken_snapshots_are_refused() {
    let whole = busy().records();
    assert_eq!(restore(vec![]), RestoreError::NoHeader);
    assert_eq!(
        restore(whole.get(1..).unwrap().to_vec()),
        RestoreError::NoHeader
    );

    let mut twice = whole.clone();
    twice.extend(whole.first().cloned());
    assert_eq!(restore(twice), RestoreError::SecondHeader);

    let mut strange = whole.clone();
    strange.insert(1, SnapshotRecord { entity: None });
    assert_eq!(restore(strange), RestoreError::UnknownKind { position: 1 });

    for position in 1..whole.len() {
        let mut twice = whole.clone();
        twice.extend(whole.get(position).cloned());
        assert!(
            matches!(restore(twice), RestoreError::Duplicate { .. }),
            "record {position}"
        );
    }
}

#[test]
fn a_snapshot_is_rejected_if_its_records_are_inconsistent() {
    let whole = busy().records();
    let without = |unwanted: fn(&Entity) -> bool| {
        let kept = whole
            .iter()
            .filter(|record| !record.entity.as_ref().is_some_and(unwanted));
        restore(kept.cloned().collect())
    };
    let no_session = without(|entity| matches!(entity, Entity::Session(_)));
    assert!(matches!(no_session, RestoreError::Inconsistent { .. }));
    let no_statement = without(|entity| matches!(entity, Entity::Statement(s) if s.job == 1));
    assert!(matches!(no_statement, RestoreError::Inconsistent { .. }));

    let with = |flaw: &str| {
        let mut changed = whole.clone();
        for entity in changed.iter_mut().filter_map(|it| it.entity.as_mut()) {
            match (flaw, entity) {
                ("state", Entity::Statement(it)) => it.state = 99,
                ("next job", Entity::Header(it)) => it.next_job = 2,
                ("never applied", Entity::Request(it)) => it.index += 100,
                ("no answer", Entity::Request(it)) => it.applied = None,
                ("same request", Entity::Request(it)) => it.request_id = vec![1; 16],
                ("session id", Entity::Session(it)) => it.session_id = "/".to_owned(),
                _ => {}
            }
        }
        restore(changed)
    };
    for flaw in [
        "state",
        "next job",
        "never applied",
        "no answer",
        "same request",
    ] {
        assert!(
            matches!(with(flaw), RestoreError::Inconsistent { .. }),
            "{flaw}"
        );
    }
    assert!(matches!(with("session id"), RestoreError::SessionId { .. }));
}

#[test]
fn explicit_settings_are_kept_when_other_settings_change() {
    let setting = ChosenSetting {
        value: "2MiB".to_owned(),
        from_file: true,
    };
    let chosen = ChosenSettings {
        values: [("limits.code-bytes".to_owned(), setting)].into(),
    };
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(command::Kind::PutSettings(PutSettings {
        settings: Some(settings(Mode::Isolated, 4)),
        expected_version: 1,
        chosen: Some(chosen.clone()),
    }));
    bench.done(put_settings(settings(Mode::Isolated, 5), 2));
    let restored = Registry::restore(bench.records()).unwrap();
    assert_eq!(restored.chosen_settings(), Some(&chosen));
}
