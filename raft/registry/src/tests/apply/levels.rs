//! The mechanism of feature levels, with this build and a simulated next one.

use std::sync::Arc;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;

use crate::apply::UnsupportedLevel;
use crate::tests::bench::*;
use crate::tests::nodes_bench::*;
use crate::{FEATURE_LEVEL, Registry, RestoreError};

const NEXT_LEVEL: u32 = FEATURE_LEVEL + 1;

fn register_at(id: u64, feature_level: u32) -> Kind {
    register_as(NodeRecord {
        feature_level,
        ..node(id, "boot")
    })
}

#[test]
fn the_feature_level_rises_only_if_all_nodes_support_it() {
    let mut next_build = Bench::new(Mode::Isolated, 3);
    next_build.registry.known_level = NEXT_LEVEL;
    let raise_command = [Arc::new(next_build.command(raise(NEXT_LEVEL)))];
    let raise_in_this_build = |cluster: &Bench| {
        let mut registry = Registry::restore(cluster.registry.snapshot()).unwrap();
        let index = registry.applied_index() + 1;
        let applied = registry.apply_entry(
            index,
            TERM,
            &raise_command,
            &mut Vec::new(),
            &mut Vec::new(),
        );
        applied.map(|_| registry.feature_level())
    };

    // Node 1 is down, but still counts: it may come back with its build.
    next_build.done(register_at(1, FEATURE_LEVEL));
    next_build.done(register_at(2, NEXT_LEVEL));
    next_build.done(down(1, "boot"));
    assert_eq!(
        next_build.code(raise(NEXT_LEVEL)),
        RejectionCode::FeatureLevel
    );
    assert_eq!(raise_in_this_build(&next_build), Ok(FEATURE_LEVEL));

    next_build.done(register_at(1, NEXT_LEVEL));
    assert_eq!(raise_in_this_build(&next_build), Err(UnsupportedLevel));
    assert!(next_build.changed(raise(NEXT_LEVEL)));
    assert!(!next_build.changed(raise(NEXT_LEVEL)));

    for command in [
        raise(FEATURE_LEVEL),
        raise(NEXT_LEVEL + 1),
        register_at(3, FEATURE_LEVEL),
    ] {
        let refusal = next_build.refused(command);
        assert_eq!(refusal.code(), RejectionCode::FeatureLevel);
        assert_eq!(refusal.limit, u64::from(NEXT_LEVEL));
    }
    let registry = &next_build.registry;
    let too_new = RestoreError::TooNew {
        found: NEXT_LEVEL,
        known: FEATURE_LEVEL,
    };
    assert_eq!(Registry::restore(registry.snapshot()).unwrap_err(), too_new);
    let restored = Registry::restore_at_level(NEXT_LEVEL, registry.snapshot()).unwrap();
    assert_eq!(restored.state_hash(), registry.state_hash());
}

#[test]
fn the_causes_of_an_error_are_stored_only_from_the_second_level_on() {
    for (level, stored) in [(1, 0), (2, 1)] {
        let mut bench = Bench::with_open_session(1);
        bench.registry.records.feature_level = level;
        let job = bench.run("operation").job;
        let mut failed = finish(job, 1, StatementState::Failed);
        let causes = &mut failed.error.insert(error("X")).causes;
        causes.push(ErrorCause::default());
        bench.done(Kind::Finish(failed));
        let error = bench.statement(job).error.as_ref().unwrap();
        assert_eq!(error.causes.len(), stored);
    }
}
