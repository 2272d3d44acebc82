//! Feature levels: two builds do the same with every entry until all nodes know the next level.

use std::sync::Arc;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use proptest::prelude::*;

use super::bench::*;
use super::form_admin::chosen_settings;
use super::moves::moves;
use super::nodes_bench::*;
use crate::registry::apply::UnsupportedLevel;
use crate::registry::records::TEST_LEVEL;
use crate::registry::{FEATURE_LEVEL, OLDEST_LEVEL, Registry, RestoreError};

/// Two builds in one cluster that apply the same entries.
struct Pair {
    old: Registry,
    new: Registry,
}

impl Pair {
    fn new() -> Self {
        let start = Bench::new(Mode::Isolated, 3).registry;
        Self {
            old: start.clone(),
            new: Registry {
                known_level: TEST_LEVEL,
                ..start
            },
        }
    }

    /// Applies an entry with both builds, and checks that they agree.
    fn both(&mut self, command: &Command) -> applied::Result {
        assert!(!self.old.is_beyond(command) && !self.new.is_beyond(command));
        let index = self.new.applied_index() + 1;
        let (mut told_old, mut told_new) = (Vec::new(), Vec::new());
        let of_old = self.old.apply(index, TERM, command, &mut told_old);
        let of_new = self.new.apply(index, TERM, command, &mut told_new);
        assert_eq!(of_old, of_new, "{command:?}");
        assert_eq!(told_old, told_new);
        assert_eq!(self.old.state_hash(), self.new.state_hash(), "{command:?}");
        self.new.check_invariants().unwrap();
        of_new.result.unwrap()
    }
}

fn of(kind: Kind) -> Command {
    Command {
        proposed_at_ms: 1,
        kind: Some(kind),
        ..Command::default()
    }
}

fn registers(id: u64, feature_level: u32) -> Command {
    of(Kind::RegisterNode(RegisterNode {
        node: Some(NodeRecord {
            feature_level,
            ..node(id, &format!("boot-{feature_level}"))
        }),
    }))
}

fn refusal(result: applied::Result) -> (RejectionCode, u64) {
    match result {
        applied::Result::Rejected(refusal) => (refusal.code(), refusal.limit),
        other => panic!("not refused: {other:?}"),
    }
}

fn weight(registry: &Registry) -> u32 {
    registry.pool("p").unwrap().weight
}

#[test]
fn a_level_is_raised_once_every_node_knows_it() {
    let mut pair = Pair::new();
    let (known, next) = (FEATURE_LEVEL.into(), of(raise(TEST_LEVEL)));
    pair.both(&registers(1, OLDEST_LEVEL));
    pair.both(&registers(2, TEST_LEVEL));
    assert_eq!(
        refusal(pair.both(&next)),
        (RejectionCode::FeatureLevel, OLDEST_LEVEL.into())
    );
    pair.both(&registers(1, FEATURE_LEVEL));
    assert_eq!(
        refusal(pair.both(&next)),
        (RejectionCode::FeatureLevel, known)
    );
    let pool = of(Kind::PutPool(PutPool {
        pool: Some(pool("p", 1)),
        ..PutPool::default()
    }));
    pair.both(&pool);
    assert_eq!(weight(&pair.new), 2, "both builds do it the old way");

    // Node 1 is down, but still counts: it may come back with its old build.
    pair.both(&of(down(1, &format!("boot-{FEATURE_LEVEL}"))));
    assert_eq!(
        refusal(pair.both(&next)),
        (RejectionCode::FeatureLevel, known)
    );

    // Node 1 is updated.
    pair.both(&registers(1, TEST_LEVEL));
    assert!(
        pair.old.is_beyond(&next),
        "a build without it stops before this entry"
    );
    assert!(!pair.new.is_beyond(&next));
    let mut changes = Vec::new();
    let mut apply = |registry: &mut Registry, command: &Command| {
        let index = registry.applied_index() + 1;
        let applied = registry.apply(index, TERM, command, &mut changes);
        registry.check_invariants().unwrap();
        applied.result.unwrap()
    };
    let new = &mut pair.new;
    assert_eq!(
        apply(new, &next),
        applied::Result::Done(Done { changed: true })
    );
    assert_eq!(new.feature_level(), TEST_LEVEL);
    assert_eq!(
        apply(new, &next),
        applied::Result::Done(Done { changed: false })
    );
    apply(new, &pool);
    assert_eq!(weight(new), 4, "the new way");

    // The level cannot be lowered, and older builds cannot register.
    let back = refusal(apply(new, &of(raise(FEATURE_LEVEL))));
    assert_eq!(back, (RejectionCode::FeatureLevel, TEST_LEVEL.into()));
    let late = refusal(apply(new, &registers(3, FEATURE_LEVEL)));
    assert_eq!(late, (RejectionCode::FeatureLevel, TEST_LEVEL.into()));
    let too_far = refusal(apply(new, &of(raise(TEST_LEVEL + 1))));
    assert_eq!(too_far, (RejectionCode::FeatureLevel, TEST_LEVEL.into()));
    assert_eq!(
        refusal(apply(new, &of(raise(0)))).0,
        RejectionCode::Malformed
    );

    // Older builds refuse the snapshot too.
    let refused = Registry::restore(new.snapshot()).unwrap_err();
    assert_eq!(
        refused,
        RestoreError::TooNew {
            found: TEST_LEVEL,
            known: FEATURE_LEVEL
        }
    );
    let restored = Registry::restore_at_level(TEST_LEVEL, new.snapshot()).unwrap();
    assert_eq!(restored.state_hash(), new.state_hash());
}

#[test]
fn an_old_build_leaves_and_the_level_rises() {
    let mut pair = Pair::new();
    pair.both(&registers(1, FEATURE_LEVEL));
    pair.both(&registers(2, TEST_LEVEL));
    let next = of(raise(TEST_LEVEL));
    refusal(pair.both(&next));
    pair.both(&of(remove(1)));
    assert!(pair.old.is_beyond(&next));
    assert_eq!(pair.new.level_of_nodes(), Some(TEST_LEVEL));
}

#[test]
fn a_level_that_nobody_knows_is_refused_by_all() {
    let mut pair = Pair::new();
    pair.both(&registers(1, TEST_LEVEL));
    let far = of(raise(TEST_LEVEL + 7));
    assert_eq!(
        refusal(pair.both(&far)),
        (RejectionCode::FeatureLevel, TEST_LEVEL.into())
    );
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    /// Node 9 keeps the level from rising.
    #[test]
    fn two_builds_are_equal_until_the_level_rises(steps in moves(150)) {
        let mut pair = Pair::new();
        pair.both(&registers(9, FEATURE_LEVEL));
        for (n, step) in steps.iter().enumerate() {
            let command = step.command(&pair.new, n);
            pair.both(&command);
        }
        prop_assert!(pair.new.feature_level() <= FEATURE_LEVEL);
        prop_assert_eq!(pair.old.snapshot().collect::<Vec<_>>(), pair.new.snapshot().collect::<Vec<_>>());
    }
}

/// The log of a new cluster of 48bcabc begins at level 9: its nodes register, then the level is raised to 10.
#[test]
fn the_log_of_the_version_before_is_applied() {
    let mut bench = Bench::default();
    let registered = bench.apply_command(&registers(1, OLDEST_LEVEL));
    assert_eq!(registered, applied::Result::Done(Done { changed: true }));
    assert!(!bench.changed(raise(OLDEST_LEVEL)), "it has this level");
    assert_eq!(bench.registry.feature_level(), OLDEST_LEVEL);
    bench.apply_command(&registers(2, OLDEST_LEVEL));
    bench.done(put_settings(settings(Mode::Isolated, 3), 0));
    assert_eq!(bench.registry.level_of_nodes(), Some(OLDEST_LEVEL));
}

#[test]
fn a_log_of_an_older_version_is_refused() {
    let mut registry = Registry::default();
    let mut apply = |feature_level| {
        let command = Arc::new(registers(1, feature_level));
        let index = registry.applied_index() + 1;
        registry.apply_entry(index, TERM, &[command], &mut Vec::new(), &mut Vec::new())
    };
    assert_eq!(apply(OLDEST_LEVEL - 1), Err(UnsupportedLevel::TooOld));
    apply(OLDEST_LEVEL).unwrap();
    // After the first node, an old one is only refused.
    let refused = apply(OLDEST_LEVEL - 1).unwrap();
    let refused = refused
        .into_iter()
        .next()
        .and_then(|applied| applied.result);
    let code = refusal(refused.unwrap()).0;
    assert_eq!(code, RejectionCode::FeatureLevel);
}

#[test]
fn chosen_settings_stay_until_others_are_chosen() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.done(Kind::PutSettings(PutSettings {
        settings: Some(settings(Mode::Isolated, 4)),
        expected_version: 1,
        chosen: Some(chosen_settings()),
    }));
    bench.done(put_settings(settings(Mode::Isolated, 5), 2));
    assert_eq!(bench.registry.chosen_settings(), Some(&chosen_settings()));
    let restored = Registry::restore(bench.registry.snapshot()).unwrap();
    assert_eq!(restored.chosen_settings(), Some(&chosen_settings()));
}
