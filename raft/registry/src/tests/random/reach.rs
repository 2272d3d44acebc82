//! Checks that the random sequences reach all states. Otherwise the other tests would prove little.

use std::collections::BTreeMap;

use libra_proto::registry::*;
use proptest::strategy::{Strategy, ValueTree};

use super::Run;
use super::moves::moves;
use crate::state::records::Records;

/// The names of the states, errors and situations that one command has led to.
fn reached<'a>(before: &Records, after: &'a Records, command: &Command) -> Vec<&'a str> {
    let mut names = Vec::new();
    let is_stranded = !after.nodes.is_empty() && !after.nodes.values().any(|it| it.state().is_up());
    let mut record = |name: &'a str, is_so: bool| names.extend(is_so.then_some(name));
    for (id, new) in &after.sessions {
        let has_moved = before
            .sessions
            .get(id)
            .is_some_and(|old| old.owner_node != new.owner_node && old.state() == new.state());
        let runs = after
            .statements
            .values()
            .any(|it| it.state() == StatementState::Running && it.session_id == *id);
        record(new.state().as_str_name(), true);
        record("moved while running", has_moved && runs);
        record("stranded", is_stranded && new.state().is_owned());
        record("reopened", new.epoch > 2);
    }
    for (job, new) in &after.statements {
        let old = before.statements.get(job);
        record(new.state().as_str_name(), true);
        record("replicas", new.replicas.len() > 1);
        record(
            "new replicas",
            old.is_some_and(|old| old.state().has_ended() && old != new),
        );
    }
    record(
        "answered again",
        before
            .requests
            .values()
            .any(|it| it.request_id == command.request_id),
    );
    record("of the leader", command.leader_term != 0);
    names.extend(
        after
            .orphaned_operations
            .keys()
            .map(|_| "orphaned operation"),
    );
    names.extend(after.nodes.values().map(|it| it.state().as_str_name()));
    let errors = after.statements.values().filter_map(|it| it.error.as_ref());
    names.extend(errors.map(|it| it.error_class.as_str()));
    names
}

#[test]
fn random_sequences_reach_every_state() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let mut counts = BTreeMap::<String, usize>::new();
    let (mut taken, mut refused) = (0, 0);
    for _ in 0..60 {
        let steps = moves(250).new_tree(&mut runner).unwrap().current();
        let mut run = Run::new();
        for (n, step) in steps.iter().enumerate() {
            let before = run.bench.registry.records.clone();
            let command = run.step(step, n);
            for name in reached(&before, &run.bench.registry.records, &command) {
                *counts.entry(name.to_owned()).or_default() += 1;
            }
        }
        taken += run.taken;
        refused += run.refused;
    }
    assert!(taken > refused, "refused commands test little");
    let states = counts.keys().filter(|name| name.contains("_STATE_"));
    assert_eq!(states.count(), 5 + 5 + 3, "{counts:?}");
    for (name, more_than) in [
        ("LIBRA_TIMEOUT", 0),
        ("LIBRA_SESSION_RESET", 0),
        ("LIBRA_OUTCOME_UNKNOWN", 0),
        ("LIBRA_INTERRUPTED", 0),
        ("moved while running", 10),
        ("stranded", 10),
        ("replicas", 10),
        ("new replicas", 10),
        ("answered again", 10),
        ("of the leader", 10),
        ("orphaned operation", 100),
        ("reopened", 100),
    ] {
        assert!(counts.get(name) > Some(&more_than), "{name}: {counts:?}");
    }
}
