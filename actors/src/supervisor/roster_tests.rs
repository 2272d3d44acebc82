//! Tests which parts run, and in which term.

use proptest::prelude::*;

use super::*;

const PARTS: [Part; 3] = [Part::Sessions, Part::Scheduler, Part::Reaper];

#[test]
fn a_leader_only_actor_runs_only_while_its_node_leads() {
    let mut roster = Roster::new(&PARTS);
    assert_eq!(roster.lead(None), [Step::Start(Part::Sessions, 0)]);
    let started = [
        Step::Start(Part::Scheduler, 3),
        Step::Start(Part::Reaper, 3),
    ];
    assert_eq!(roster.lead(Some(3)), started);
    assert_eq!(roster.lead(Some(3)), []);
    let stopped = [Step::Stop(Part::Scheduler), Step::Stop(Part::Reaper)];
    assert_eq!(roster.lead(None), stopped);
    roster.ended(Part::Scheduler);
    assert_eq!(roster.tasks_finished(Part::Scheduler), None);
}

#[test]
fn an_actor_starts_in_a_new_term_only_after_its_old_tasks_finish() {
    let mut roster = Roster::new(&[Part::Scheduler]);
    assert_eq!(roster.lead(Some(3)), [Step::Start(Part::Scheduler, 3)]);
    assert_eq!(roster.lead(None), [Step::Stop(Part::Scheduler)]);
    assert_eq!(roster.lead(Some(4)), []);
    roster.ended(Part::Scheduler);
    assert_eq!(roster.lead(Some(5)), []);
    let next = Some(Step::Start(Part::Scheduler, 5));
    assert_eq!(roster.tasks_finished(Part::Scheduler), next);
    assert_eq!(roster.tasks_finished(Part::Scheduler), None);
}

/// Between the two terms, this node did not lead for a moment, but the roster was not told.
#[test]
fn a_term_change_restarts_a_leader_only_actor() {
    let mut roster = Roster::new(&[Part::Reaper]);
    assert_eq!(roster.lead(Some(3)), [Step::Start(Part::Reaper, 3)]);
    assert_eq!(roster.lead(Some(4)), [Step::Stop(Part::Reaper)]);
    roster.ended(Part::Reaper);
    let next = Some(Step::Start(Part::Reaper, 4));
    assert_eq!(roster.tasks_finished(Part::Reaper), next);
}

#[test]
fn a_crashed_actor_is_restarted_in_the_same_term() {
    let mut roster = Roster::new(&[Part::Reaper]);
    assert_eq!(roster.lead(Some(3)), [Step::Start(Part::Reaper, 3)]);
    roster.crashed(Part::Reaper);
    let next = Some(Step::Start(Part::Reaper, 3));
    assert_eq!(roster.tasks_finished(Part::Reaper), next);
}

#[test]
fn an_actor_that_exits_normally_is_not_restarted_in_the_same_term() {
    let mut roster = Roster::new(&[Part::Reaper, Part::Sessions]);
    assert_eq!(roster.lead(Some(3)).len(), 2);
    for part in [Part::Reaper, Part::Sessions] {
        roster.ended(part);
        assert_eq!(roster.tasks_finished(part), None);
    }
    assert_eq!(roster.lead(Some(3)), []);
    assert_eq!(roster.lead(Some(4)), [Step::Start(Part::Reaper, 4)]);
}

proptest! {
    /// For any order of events: no part has two instances, and an instance starts only in a term that this node
    /// leads.
    #[test]
    fn an_actor_never_runs_twice_or_starts_in_a_stale_term(
        events in prop::collection::vec((0_usize..3, 0_u8..5, 0_u64..4), 0..60),
    ) {
        let mut roster = Roster::new(&PARTS);
        // The test's own model: the term of each running instance, and the parts whose tasks may still run.
        let mut runs: BTreeMap<Part, u64> = BTreeMap::new();
        let mut left: BTreeMap<Part, bool> = BTreeMap::new();
        let (mut led, mut highest) = (None, 0);
        let mut done: BTreeMap<Part, u64> = BTreeMap::new();
        let mut stopping: BTreeMap<Part, bool> = BTreeMap::new();
        let mut steps = roster.lead(None);
        for (which, what, rise) in events.into_iter().chain([(0, 0, 1)]) {
            let part = PARTS[which];
            match what {
                0 => {
                    highest += rise;
                    led = (rise != 0).then_some(highest);
                    steps = roster.lead(led);
                }
                1 if runs.contains_key(&part) => {
                    runs.remove(&part);
                    left.insert(part, true);
                    roster.crashed(part);
                }
                2 if runs.contains_key(&part) => {
                    let term = runs.remove(&part).unwrap_or_default();
                    if stopping.remove(&part).is_none() {
                        done.insert(part, term);
                    }
                    left.insert(part, true);
                    roster.ended(part);
                }
                3 if left.remove(&part).is_some() => steps.extend(roster.tasks_finished(part)),
                _ => {}
            }
            for step in steps.drain(..) {
                match step {
                    Step::Start(part, term) => {
                        prop_assert!(!runs.contains_key(&part), "two of {part:?}");
                        prop_assert!(!left.contains_key(&part), "{part:?} is not gone yet");
                        let wanted = if part.runs_on_leader() { led } else { Some(0) };
                        prop_assert_eq!(wanted, Some(term));
                        prop_assert_ne!(done.get(&part), Some(&term));
                        runs.insert(part, term);
                        stopping.remove(&part);
                    }
                    Step::Stop(part) => {
                        prop_assert!(runs.contains_key(&part));
                        stopping.insert(part, true);
                    }
                }
            }
        }
    }
}
