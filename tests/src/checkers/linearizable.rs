//! Checks whether the operations on one register are linearizable, with the algorithm of Wing and
//! Gong and Lowe's cache of visited states.
//!
//! Each event took effect at one moment between its beginning and its end. An event with an unknown
//! outcome took effect at some moment after its beginning, or never. A read of the current value is
//! always scheduled at once: it changes nothing and unblocks later events. A write with an unknown
//! outcome is tried only where a read of its value could follow directly. In any other place it
//! would make no difference.
//!
//! **Invariant:** the search has a limit of steps. When it is reached, the result is "unknown".

use std::collections::HashSet;

use crate::evidence::Micros;

/// Rules for the values of a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Model {
    /// Any value may be written.
    Register,
    /// Each write must be higher than the current value.
    Rising,
}

/// One operation on the register.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) began: Micros,
    /// `None` for a write with an unknown outcome.
    pub(super) ended: Option<Micros>,
    pub(super) operation: Operation,
}

/// The kind of an operation, with its value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Write(u64),
    Read(u64),
}

/// Result of the search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchResult {
    /// There is an order that explains all reads.
    Order,
    /// There is no such order. Holds the first event that no order can explain.
    None(Event),
    /// The search reached its limit.
    Unknown,
}

/// Searches for an order that explains all reads, in at most `bound` steps.
pub(super) fn order(model: Model, initial: u64, events: &[Event], bound: usize) -> SearchResult {
    let mut completed: Vec<CompletedEvent> = Vec::new();
    let mut open: Vec<(Micros, u64)> = Vec::new();
    for event in events {
        match (event.ended, event.operation) {
            (Some(ended), _) => completed.push(CompletedEvent {
                began: event.began,
                ended,
                operation: event.operation,
            }),
            (None, Operation::Write(value)) => open.push((event.began, value)),
            // A read without a response proves nothing.
            (None, Operation::Read(_)) => {}
        }
    }
    completed.sort_by_key(|event| (event.began, event.ended));
    Search {
        model,
        completed,
        open,
    }
    .run(initial, bound)
}

#[derive(Debug, Clone, Copy)]
struct CompletedEvent {
    began: Micros,
    ended: Micros,
    operation: Operation,
}

struct Search {
    model: Model,
    /// Completed events, sorted by their beginning.
    completed: Vec<CompletedEvent>,
    /// Beginning and value of each write with an unknown outcome.
    open: Vec<(Micros, u64)>,
}

/// A partial order of events.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct State {
    /// Index of the first completed event that is not in the order yet.
    next: usize,
    /// Later completed events that are already in the order.
    beyond: Vec<usize>,
    /// Indexes of the writes with unknown outcome that are in the order.
    open: Vec<usize>,
    value: u64,
}

impl Search {
    fn run(&self, initial: u64, bound: usize) -> SearchResult {
        let mut start = State {
            next: 0,
            beyond: Vec::new(),
            open: Vec::new(),
            value: initial,
        };
        self.schedule_reads(&mut start);
        let mut furthest = start.next;
        let mut known: HashSet<State> = HashSet::from([start.clone()]);
        let mut left = vec![start];
        let mut steps = 0;
        while let Some(state) = left.pop() {
            if state.next == self.completed.len() {
                return SearchResult::Order;
            }
            furthest = furthest.max(state.next);
            steps += 1;
            if steps > bound {
                return SearchResult::Unknown;
            }
            for mut after in self.next_states(&state) {
                self.schedule_reads(&mut after);
                if known.insert(after.clone()) {
                    left.push(after);
                }
            }
        }
        match self.completed.get(furthest) {
            Some(stuck) => SearchResult::None(Event {
                began: stuck.began,
                ended: Some(stuck.ended),
                operation: stuck.operation,
            }),
            None => SearchResult::Order,
        }
    }

    /// Schedules all possible reads of the current value.
    fn schedule_reads(&self, state: &mut State) {
        loop {
            let (found, _) = self.candidates(state);
            let fits = |at: &usize| self.completed[*at].operation == Operation::Read(state.value);
            let Some(at) = found.into_iter().find(fits) else {
                return;
            };
            self.schedule(state, at);
        }
    }

    /// Returns the states after each possible next write.
    fn next_states(&self, state: &State) -> Vec<State> {
        let (found, limit) = self.candidates(state);
        let mut next_states = Vec::new();
        let mut reads = HashSet::new();
        for at in found {
            match self.completed[at].operation {
                Operation::Write(value) if self.allows(state, value) => {
                    let mut after = state.clone();
                    after.value = value;
                    self.schedule(&mut after, at);
                    next_states.push(after);
                }
                Operation::Write(_) => {}
                Operation::Read(value) => {
                    reads.insert(value);
                }
            }
        }
        for (at, (began, value)) in self.open.iter().enumerate() {
            let useful = *began <= limit && reads.contains(value) && !state.open.contains(&at);
            if useful && self.allows(state, *value) {
                let mut after = state.clone();
                after.value = *value;
                after.open.push(at);
                after.open.sort_unstable();
                next_states.push(after);
            }
        }
        next_states
    }

    fn allows(&self, state: &State, value: u64) -> bool {
        match self.model {
            Model::Register => true,
            Model::Rising => value > state.value,
        }
    }

    /// Returns the completed events that may come next: those that began before any unscheduled
    /// event ended. Also returns the time of that first end.
    fn candidates(&self, state: &State) -> (Vec<usize>, Micros) {
        let (mut limit, mut found) = (Micros::MAX, Vec::new());
        for (at, event) in self.completed.iter().enumerate().skip(state.next) {
            if event.began > limit {
                break;
            }
            if !state.beyond.contains(&at) {
                limit = limit.min(event.ended);
                found.push(at);
            }
        }
        found.retain(|at| self.completed[*at].began <= limit);
        (found, limit)
    }

    fn schedule(&self, state: &mut State, at: usize) {
        state.beyond.push(at);
        state.beyond.sort_unstable();
        while let Some(place) = state.beyond.iter().position(|at| *at == state.next) {
            state.beyond.remove(place);
            state.next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const BOUND: usize = 100_000;

    fn write(value: u64, began: u64, ended: u64) -> Event {
        Event {
            began,
            ended: Some(ended),
            operation: Operation::Write(value),
        }
    }

    fn open(value: u64, began: u64) -> Event {
        Event {
            ended: None,
            ..write(value, began, 0)
        }
    }

    fn read(value: u64, began: u64, ended: u64) -> Event {
        Event {
            operation: Operation::Read(value),
            ..write(value, began, ended)
        }
    }

    #[test]
    fn only_linearizable_histories_are_accepted() {
        let register = Model::Register;
        let cases: &[(&str, Model, &[Event], bool)] = &[
            ("nothing", register, &[], true),
            ("the initial value", register, &[read(0, 1, 2)], true),
            ("a phantom", register, &[read(7, 1, 2)], false),
            (
                "stale after a write",
                register,
                &[write(1, 1, 2), read(0, 3, 4)],
                false,
            ),
            (
                "old or new beside a write",
                register,
                &[write(1, 1, 9), read(0, 2, 3), read(1, 4, 5)],
                true,
            ),
            (
                "new, then old beside a write",
                register,
                &[write(1, 1, 9), read(1, 2, 3), read(0, 4, 5)],
                false,
            ),
            (
                "an open write seen late",
                register,
                &[open(5, 1), read(0, 2, 3), read(5, 90, 91), read(5, 92, 93)],
                true,
            ),
            (
                "an open write seen, and undone",
                register,
                &[open(5, 1), read(5, 2, 3), read(0, 4, 5)],
                false,
            ),
            (
                "an open write seen before it began",
                register,
                &[read(5, 1, 2), open(5, 3)],
                false,
            ),
            (
                "an open write behind another write",
                register,
                &[open(5, 1), write(6, 2, 3), read(6, 4, 5), read(5, 6, 7)],
                true,
            ),
            (
                "two writes in the order that reads show",
                register,
                &[write(1, 1, 9), write(2, 1, 9), read(2, 10, 11)],
                true,
            ),
            (
                "two readers that disagree on the order of writes",
                register,
                &[
                    write(1, 1, 9),
                    write(2, 1, 9),
                    read(1, 10, 11),
                    read(2, 12, 13),
                ],
                false,
            ),
            (
                "values that rise",
                Model::Rising,
                &[write(3, 1, 5), write(2, 1, 5), read(3, 6, 7)],
                true,
            ),
            (
                "a value that came behind a higher one",
                Model::Rising,
                &[write(3, 1, 2), write(2, 3, 5), read(3, 6, 7)],
                false,
            ),
        ];
        for (name, model, events, good) in cases {
            let found = order(*model, 0, events, BOUND);
            assert_eq!(found == SearchResult::Order, *good, "{name}: {found:?}");
            assert_ne!(found, SearchResult::Unknown, "{name}");
        }
    }

    #[test]
    fn a_search_that_exceeds_its_bound_returns_unknown() {
        let mut events: Vec<Event> = (1..=12).map(|value| write(value, 1, 100)).collect();
        events.push(read(0, 200, 201));
        assert_eq!(
            order(Model::Register, 0, &events, 50),
            SearchResult::Unknown
        );
    }

    proptest! {
        /// Histories of a real register are linearizable. They no longer are when one read returns
        /// a value that was never written.
        #[test]
        fn a_history_is_not_linearizable_after_one_read_is_corrupted(
            calls in prop::collection::vec((any::<bool>(), 0..40u64, 0..40u64, any::<bool>()), 1..40),
            spoil in any::<prop::sample::Index>(),
        ) {
            let (mut value, mut events) = (0, Vec::new());
            for (at, (is_write, before, after, unknown)) in calls.iter().enumerate() {
                let moment = 100 + at as u64 * 10;
                let (began, ended) = (moment - before, moment + after);
                if *is_write {
                    value = at as u64 + 1;
                    let event = write(value, began, ended);
                    events.push(if *unknown { Event { ended: None, ..event } } else { event });
                } else {
                    events.push(read(value, began, ended));
                }
            }
            prop_assert_eq!(order(Model::Register, 0, &events, BOUND), SearchResult::Order);
            let at = spoil.index(events.len());
            if let Operation::Read(_) = events[at].operation {
                events[at].operation = Operation::Read(9_999);
                prop_assert!(order(Model::Register, 0, &events, BOUND) != SearchResult::Order);
            }
        }
    }
}
