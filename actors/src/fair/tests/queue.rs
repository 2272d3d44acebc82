//! Tests for the order within a pool.

use std::collections::BTreeMap;

use libra_proto::types::{EntryState, JobId, QueueEntry};
use proptest::prelude::*;

use crate::fair::model::SchedulingOrder;
use crate::fair::queue::Queue;

const WAITING: EntryState = EntryState::Waiting { open: true };
const SHUT: EntryState = EntryState::Waiting { open: false };

fn entry(job: u64, user: &str, session: &str, state: EntryState) -> QueueEntry {
    QueueEntry {
        job: JobId(job),
        user: user.to_owned(),
        session: session.parse().unwrap(),
        state,
        started_at_ms: 0,
        has_passed_queue: false,
    }
}

fn queue(entries: &[(u64, &str, &str, EntryState)]) -> Queue {
    let entries: Vec<_> = entries
        .iter()
        .map(|(job, user, session, state)| entry(*job, user, session, *state))
        .collect();
    Queue::of(&entries)
}

fn head(queue: &mut Queue, order: SchedulingOrder, max: u32) -> Vec<u64> {
    let head = queue.head(order, max);
    head.iter().map(|candidate| candidate.job.0).collect()
}

#[test]
fn statements_that_have_passed_the_queue_go_first_but_take_only_their_own_users_turns() {
    let mut queue = queue(&[
        (1, "ann", "s", EntryState::Holding),
        (2, "ann", "s", WAITING),
        (3, "bob", "s", WAITING),
    ]);
    for job in 4..=6 {
        queue.put(&entry(job, "ann", "s", WAITING));
        queue.put(&QueueEntry {
            has_passed_queue: true,
            ..entry(job, "ann", "s", WAITING)
        });
    }
    assert_eq!(head(&mut queue, SchedulingOrder::Fair, 9), [3, 4, 2, 5, 6]);
    assert_eq!(head(&mut queue, SchedulingOrder::Fifo, 9), [2, 3, 4, 5, 6]);
}

#[test]
fn fifo_orders_statements_by_submission() {
    let mut queue = queue(&[
        (3, "ann", "s", WAITING),
        (1, "ann", "s", WAITING),
        (2, "bob", "t", WAITING),
    ]);
    assert_eq!(head(&mut queue, SchedulingOrder::Fifo, 9), [1, 2, 3]);
    assert_eq!(head(&mut queue, SchedulingOrder::Fifo, 1), [1]);
}

#[test]
fn fair_order_balances_users_first_and_then_sessions() {
    let mut queue = queue(&[
        (1, "ann", "s", WAITING),
        (2, "ann", "s", WAITING),
        (3, "ann", "s", WAITING),
        (4, "ann", "t", WAITING),
        (5, "bob", "u", WAITING),
        (6, "bob", "u", WAITING),
        (7, "cem", "v", WAITING),
    ]);
    assert_eq!(
        head(&mut queue, SchedulingOrder::Fair, 9),
        [1, 5, 7, 4, 6, 2, 3]
    );
    let oldest: Vec<u64> = queue
        .head(SchedulingOrder::Fair, 4)
        .iter()
        .map(|c| c.oldest.0)
        .collect();
    assert_eq!(
        oldest,
        [1, 2, 2, 2],
        "what waits longest, whoever goes first"
    );
}

#[test]
fn fair_order_prefers_the_user_with_fewer_running_statements() {
    let mut queue = queue(&[
        (1, "ann", "s", EntryState::Holding),
        (2, "ann", "s", WAITING),
        (3, "bob", "t", WAITING),
        (4, "bob", "t", WAITING),
    ]);
    assert_eq!((queue.waiting(), queue.holding()), (3, 1));
    assert_eq!(head(&mut queue, SchedulingOrder::Fair, 9), [3, 2, 4]);
}

#[test]
fn a_pool_with_one_slot_serves_users_round_robin() {
    let mut queue = queue(&[
        (1, "ann", "s", WAITING),
        (2, "ann", "s", WAITING),
        (3, "ann", "s", WAITING),
        (4, "bob", "t", WAITING),
        (5, "bob", "t", WAITING),
    ]);
    let mut order = Vec::new();
    for now in 1..=5 {
        let job = head(&mut queue, SchedulingOrder::Fair, 1)[0];
        let (user, session) = if job < 4 { ("ann", "s") } else { ("bob", "t") };
        for state in [EntryState::Holding, EntryState::Ended] {
            queue.put(&QueueEntry {
                started_at_ms: now,
                ..entry(job, user, session, state)
            });
        }
        order.push(job);
    }
    assert_eq!(order, [1, 4, 2, 5, 3]);
    assert_eq!((queue.waiting(), queue.holding()), (0, 0));
}

#[test]
fn statements_are_skipped_while_their_session_is_not_open() {
    let mut queue = queue(&[
        (1, "ann", "s", SHUT),
        (2, "ann", "s", SHUT),
        (3, "bob", "t", WAITING),
    ]);
    for order in [SchedulingOrder::Fifo, SchedulingOrder::Fair] {
        assert_eq!(head(&mut queue, order, 9), [3]);
    }
    queue.set_open(&"s".parse().unwrap(), true);
    queue.set_open(&"t".parse().unwrap(), false);
    for order in [SchedulingOrder::Fifo, SchedulingOrder::Fair] {
        assert_eq!(head(&mut queue, order, 9), [1, 2]);
    }
    assert_eq!(queue.waiting(), 3);
}

#[test]
fn removing_all_statements_empties_the_queue() {
    let mut queue = queue(&[
        (1, "ann", "s", WAITING),
        (2, "ann", "s", EntryState::Holding),
    ]);
    for job in [1, 2, 3] {
        queue.forget(JobId(job));
    }
    assert_eq!((queue.waiting(), queue.holding()), (0, 0));
    assert!(queue.head(SchedulingOrder::Fair, 9).is_empty());
}

#[test]
fn the_queue_evicts_users_that_have_no_statements_left() {
    let mut queue = Queue::default();
    for job in 0..10_000 {
        queue.put(&QueueEntry {
            started_at_ms: job,
            ..entry(job, &format!("user-{job}"), "s", EntryState::Ended)
        });
    }
    let lanes = format!("{queue:?}").matches("served_ms").count();
    assert!(lanes < 10_000, "{lanes}");
}

/// One update: a job, and its new state.
fn any_update() -> impl Strategy<Value = (u64, u8)> {
    (0_u64..24, 0_u8..4)
}

proptest! {
    /// After any updates, the queue is equal to one that is built from the last state of each statement.
    #[test]
    fn an_incrementally_updated_queue_equals_a_rebuilt_queue(updates in prop::collection::vec(any_update(), 0..120)) {
        let mut queue = Queue::default();
        let mut last = BTreeMap::new();
        for (job, what) in &updates {
            // The user and the session of a statement never change.
            let user = format!("user-{}", job % 3);
            let state = [WAITING, SHUT, EntryState::Holding, EntryState::Ended][usize::from(*what)];
            let session = format!("{}-{}", job % 3, job % 2);
            let entry = entry(*job, &user, &session, state);
            queue.put(&entry);
            last.insert(*job, entry);
        }
        // The last update of a statement decides whether its session is open.
        let mut open = BTreeMap::new();
        for (job, _) in &updates {
            if let EntryState::Waiting { open: is } = last[job].state {
                open.insert(last[job].session.clone(), is);
            }
        }
        for (session, open) in open {
            queue.set_open(&session, open);
            for entry in last.values_mut().filter(|s| s.session == session) {
                if matches!(entry.state, EntryState::Waiting { .. }) {
                    entry.state = EntryState::Waiting { open };
                }
            }
        }
        let mut anew = Queue::of(&last.into_values().collect::<Vec<_>>());
        prop_assert_eq!((queue.waiting(), queue.holding()), (anew.waiting(), anew.holding()));
        for order in [SchedulingOrder::Fifo, SchedulingOrder::Fair] {
            let heads = (queue.head(order, 50), anew.head(order, 50));
            prop_assert_eq!(&heads.0, &heads.1);
            prop_assert_eq!(queue.head(order, 50), heads.0, "asking changes nothing");
        }
    }
}
