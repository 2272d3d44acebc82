//! Applies random sequences of commands, and checks the invariants of the design.

mod cluster_moves;
pub(super) mod moves;
mod reach;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, JobId};
use proptest::prelude::*;

use super::bench::Bench;
use crate::Registry;
use crate::state::records::Records;
use moves::{Move, moves};

/// Taken slots by server, and by server and pool, counted from the records.
type Taken = (BTreeMap<String, u32>, BTreeMap<(String, String), u32>);

fn taken(records: &Records) -> Taken {
    let running = records
        .statements
        .values()
        .filter(|s| s.state() == StatementState::Running);
    let running = running.map(|s| (s.server.clone(), s.pool.clone()));
    let kept = records
        .orphaned_operations
        .values()
        .map(|c| (c.server.clone(), c.pool.clone()));
    let mut taken = Taken::default();
    for (server, pool) in running.chain(kept) {
        *taken.0.entry(server.clone()).or_default() += 1;
        *taken.1.entry((server, pool)).or_default() += 1;
    }
    taken
}

/// I7: no more slots are taken than exist, unless there were more before. A paused pool gets none.
fn check_slots(before: &Records, after: &Records) {
    let slots = after.settings.map_or(0, |settings| settings.slots);
    let (was, is) = (taken(before), taken(after));
    for (server, n) in &is.0 {
        let allowed = slots.max(was.0.get(server).copied().unwrap_or(0));
        assert!(
            *n <= allowed,
            "{n} slots taken on {server}, {allowed} allowed"
        );
    }
    for (lane, n) in &is.1 {
        let max = after.pools.get(&lane.1).map_or(0, |pool| pool.max_running);
        let paused = [before, after].map(|r| r.pools.get(&lane.1).is_some_and(|pool| pool.paused));
        let allowed = match (paused, max) {
            ([true, true], _) => 0,
            (_, 0) => u32::MAX,
            (_, max) => max,
        };
        let allowed = allowed.max(was.1.get(lane).copied().unwrap_or(0));
        assert!(
            *n <= allowed,
            "{n} slots taken by {lane:?}, {allowed} allowed"
        );
    }
}

/// The statement without the replicas of its result, which may change after its end.
fn without_replicas(statement: &StatementRecord) -> StatementRecord {
    let mut statement = statement.clone();
    if let Some(result) = &mut statement.result {
        result.replicas.clear();
    }
    statement
}

/// I4 and I8: statements only move forward, keep what they were accepted with, and are only removed after their
/// end.
fn check_statements(before: &Records, after: &Records) {
    for (job, old) in &before.statements {
        let Some(new) = after.statements.get(job) else {
            assert!(
                old.state().has_ended(),
                "{job} was forgotten before its end"
            );
            continue;
        };
        let legal = old.state() == new.state() || old.state().may_become(new.state());
        assert!(legal, "{job}: {:?} -> {:?}", old.state(), new.state());
        assert!(
            !old.state().has_ended() || without_replicas(old) == without_replicas(new),
            "{job} changed after its end"
        );
        let fixed = |s: &StatementRecord| {
            (
                s.operation_id.clone(),
                s.session_id.clone(),
                s.pool.clone(),
                s.submitted_at_ms,
            )
        };
        assert_eq!(fixed(old), fixed(new));
        assert!(
            old.cancel_requested_at_ms == 0
                || old.cancel_requested_at_ms == new.cancel_requested_at_ms
        );
        let waits = new.state() == StatementState::Queued;
        assert!(
            !waits || new.cancel_requested_at_ms == 0,
            "{job} is queued after its cancel"
        );
    }
    for job in after
        .statements
        .keys()
        .filter(|job| !before.statements.contains_key(job))
    {
        assert!(job.0 > before.last_job, "{job} was given out before");
    }
}

/// I14: a batch has at most one driver, and only moves forward. A restart needs a request and confirmed termination.
fn check_batches(before: &Records, after: &Records) {
    for (id, old) in &before.batches {
        let Some(new) = after.batches.get(id) else {
            assert!(old.state().has_ended(), "{id} was forgotten before its end");
            continue;
        };
        let legal = old.state() == new.state() || old.state().may_become(new.state());
        assert!(legal, "{id}: {:?} -> {:?}", old.state(), new.state());
        let driver = old.driver.as_ref().map(|driver| &driver.process_id);
        let next = new.driver.as_ref().map(|driver| &driver.process_id);
        let restarts = old.may_restart() && next.is_none() && !new.termination_evidence.is_empty();
        assert!(
            driver.is_none() || driver == next || restarts,
            "{id} has two drivers"
        );
        let has_driver = new.driver.is_some() || new.state() != BatchState::Succeeded;
        assert!(has_driver, "{id} has succeeded without a driver");
    }
    let new = after.batches.keys();
    let mut new = new.filter(|id| !before.batches.contains_key(id));
    assert!(new.all(|id| id.0 > before.last_batch));
}

/// By session: the owner in each epoch.
type Owners = BTreeMap<String, BTreeMap<u64, u64>>;

/// I1: sessions change state by the table of transitions. Their epochs only rise, and each has one owner. A
/// session is only given to a node that is UP.
fn check_sessions(before: &Records, after: &Records, owners: &mut Owners) {
    for (id, new) in &after.sessions {
        let known = owners.entry(id.clone()).or_default();
        let highest = known.last_key_value().map_or(0, |(epoch, _)| *epoch);
        let old = before.sessions.get(id);
        match old {
            None => assert!(new.epoch > highest, "{id} was made anew in an old epoch"),
            Some(old) if old.epoch != new.epoch => {
                assert_eq!(new.epoch, old.epoch + 1, "{id}");
                let boot = |records: &Records| {
                    let node = records.nodes.get(&new.owner_node);
                    node.map(|node| node.boot_id.clone())
                };
                let moved = old.owner_node != new.owner_node || boot(before) != boot(after);
                let goes_on = moved && old.state() == new.state();
                assert!(goes_on || !old.state().is_owned(), "{id} reopened");
            }
            Some(_) => {}
        }
        let given = old.is_none_or(|old| old.epoch != new.epoch);
        let node = after.nodes.get(&new.owner_node);
        assert!(
            !given || after.nodes.is_empty() || node.is_some_and(|node| node.state().is_up()),
            "{id} was given to a node that is not UP"
        );
        let owner = *known.entry(new.epoch).or_insert(new.owner_node);
        assert_eq!(owner, new.owner_node, "{id} has two owners in one epoch");
        let from = old.map_or(new.state(), |old| old.state());
        assert!(
            from == new.state() || from.may_become(new.state()),
            "{id}: {from:?} -> {:?}",
            new.state()
        );
    }
}

/// The level never falls.
fn check_nodes(before: &Records, after: &Records) {
    assert!(after.feature_level >= before.feature_level);
    assert!(!after.nodes.contains_key(&0));
}

/// All changes are reported, and a refused command reports none.
fn check_changes(before: &Records, after: &Records, changes: &[Change]) {
    let jobs: BTreeSet<JobId> = before
        .statements
        .keys()
        .chain(after.statements.keys())
        .copied()
        .collect();
    for job in jobs {
        if before.statements.get(&job) != after.statements.get(&job) {
            let named = changes
                .iter()
                .any(|c| matches!(c, Change::Statement(j, _) if *j == job));
            assert!(named, "{job} changed in silence");
        }
    }
    let ids: BTreeSet<&String> = before
        .sessions
        .keys()
        .chain(after.sessions.keys())
        .collect();
    for id in ids {
        let kept = |records: &Records| -> Vec<_> {
            records
                .orphaned_operations
                .values()
                .filter(|c| c.session_id == *id)
                .cloned()
                .collect()
        };
        if before.sessions.get(id) != after.sessions.get(id) || kept(before) != kept(after) {
            let named = changes
                .iter()
                .any(|c| matches!(c, Change::Session(s) if s.as_str() == id));
            assert!(named, "{id} changed in silence");
        }
    }
    let shared = |r: &Records| {
        (
            r.settings,
            r.pools.clone(),
            r.nodes.clone(),
            r.feature_level,
        )
    };
    if shared(before) != shared(after) {
        assert!(
            changes.contains(&Change::Settings),
            "settings changed in silence"
        );
    }
}

/// The records without log position and clock, which every command may change.
fn content(records: &Records) -> Records {
    Records {
        applied_index: 0,
        applied_term: 0,
        clock_ms: 0,
        ..records.clone()
    }
}

/// Checks that a repeated command changes nothing.
fn check_repeat(registry: &Registry, command: &Command, first: &applied::Result) {
    // Only its request id or its key tells a repeated batch from a new one.
    let is_batch = matches!(command.kind, Some(Kind::SubmitBatch(_)));
    if is_batch && command.request_id.is_empty() {
        return;
    }
    let mut again = registry.clone();
    let mut changes = Vec::new();
    let applied = again.apply(registry.applied_index() + 1, 1, command, &mut changes);
    assert_eq!(
        content(&again.records),
        content(&registry.records),
        "{command:?} twice"
    );
    if !command.request_id.is_empty() {
        assert_eq!(applied.result.as_ref(), Some(first), "{command:?} twice");
        return;
    }
    let submitted = |result: Option<&applied::Result>| match result {
        Some(applied::Result::Submitted(submitted)) => {
            submitted.statement.as_ref().map(|statement| statement.job)
        }
        _ => None,
    };
    if let Some(Kind::Submit(_)) = command.kind {
        assert_eq!(submitted(applied.result.as_ref()), submitted(Some(first)));
    }
    if let (Some(Kind::Finish(_)), applied::Result::Done(_)) = (&command.kind, first) {
        assert_eq!(
            applied.result,
            Some(applied::Result::Done(Done { changed: false }))
        );
    }
}

pub(super) struct Run {
    pub(super) bench: Bench,
    owners: Owners,
    answers: Vec<Applied>,
    /// Number of accepted and refused commands.
    pub(super) taken: usize,
    pub(super) refused: usize,
}

impl Run {
    pub(super) fn new() -> Self {
        Self {
            bench: Bench::new(Mode::Isolated, 3),
            owners: Owners::new(),
            answers: Vec::new(),
            taken: 0,
            refused: 0,
        }
    }

    pub(super) fn play(&mut self, steps: &[Move]) -> Vec<Command> {
        steps
            .iter()
            .enumerate()
            .map(|(n, step)| self.step(step, n))
            .collect()
    }

    pub(super) fn step(&mut self, step: &Move, fresh: usize) -> Command {
        let registry = &mut self.bench.registry;
        let before = registry.records.clone();
        let command = step.command(registry, fresh);
        let mut changes = Vec::new();
        let applied = registry.apply(before.applied_index + 1, 1, &command, &mut changes);
        let result = applied.result.clone().unwrap();
        registry.check_invariants().unwrap();
        let after = &registry.records;
        if matches!(result, applied::Result::Rejected(_)) {
            self.refused += 1;
            assert_eq!(content(&before), content(after), "{command:?} was refused");
            assert_eq!(changes, []);
        } else {
            self.taken += 1;
        }
        assert!(after.clock_ms >= before.clock_ms);
        check_slots(&before, after);
        check_statements(&before, after);
        check_batches(&before, after);
        check_sessions(&before, after, &mut self.owners);
        check_nodes(&before, after);
        check_changes(&before, after, &changes);
        check_repeat(registry, &command, &result);
        self.answers.push(applied);
        command
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_command_sequence_preserves_the_invariants(steps in moves(250)) {
        Run::new().play(&steps);
    }

    #[test]
    fn the_same_log_yields_the_same_state_with_or_without_a_snapshot(steps in moves(120), cut in 0..120_usize) {
        let mut run = Run::new();
        let start = run.bench.registry.clone();
        let log = run.play(&steps);
        let mut other = start.clone();
        let mut changes = Vec::new();
        for (n, (command, answer)) in log.iter().zip(&run.answers).enumerate() {
            if n == cut {
                other = Registry::restore(other.snapshot()).unwrap();
                // Replays the log from before the snapshot.
                for (index, early) in (start.applied_index() + 1..).zip(log.iter().take(n)) {
                    other.apply(index, 1, early, &mut changes);
                }
            }
            let index = other.applied_index() + 1;
            prop_assert_eq!(&other.apply(index, 1, command, &mut changes), answer);
        }
        prop_assert_eq!(&other.records, &run.bench.registry.records);
        prop_assert_eq!(&other.index, &run.bench.registry.index);
        prop_assert_eq!(other.state_hash(), run.bench.registry.state_hash());
    }

    #[test]
    fn batching_commands_into_one_log_entry_does_not_change_their_results(
        steps in moves(120),
        sizes in proptest::collection::vec(1..9_usize, 120),
    ) {
        let mut run = Run::new();
        let mut other = run.bench.registry.clone();
        let log: Vec<_> = run.play(&steps).into_iter().map(Arc::new).collect();
        let (mut changes, mut events) = (Vec::new(), Vec::new());
        let (mut answers, mut left) = (Vec::new(), &log[..]);
        for size in sizes {
            let (entry, rest) = left.split_at(size.min(left.len()));
            left = rest;
            let index = other.applied_index() + 1;
            let Ok(applied) = other.apply_entry(index, 1, entry, &mut changes, &mut events) else {
                // This build does not know the level, so a node would stop here.
                let raises = |command: &Arc<Command>| matches!(command.kind, Some(Kind::RaiseFeatureLevel(_)));
                prop_assert!(entry.iter().any(raises));
                prop_assert!(run.answers.starts_with(&answers));
                return Ok(());
            };
            answers.extend(applied);
            other.check_invariants().unwrap();
            let again = other.state_hash();
            prop_assert!(other.apply_entry(index, 1, entry, &mut changes, &mut events).is_ok());
            prop_assert_eq!(other.state_hash(), again, "an entry was applied twice");
            other = Registry::restore(other.snapshot()).unwrap();
            if entry.is_empty() {
                break;
            }
        }
        prop_assert_eq!(&answers, &run.answers);
        prop_assert!(events.is_sorted_by_key(|event| event.position.map(|it| (it.index, it.ordinal))));
        let without_places = |registry: &Registry| {
            let mut records = content(&registry.records);
            let requests = std::mem::take(&mut records.requests).into_values();
            let requests: Vec<_> = requests.map(|it| (it.request_id.clone(), it.applied.clone())).collect();
            (records, requests)
        };
        prop_assert_eq!(without_places(&other), without_places(&run.bench.registry));
    }
}
