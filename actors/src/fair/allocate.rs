//! Distributes free slots among the statements that the pools offer.

use std::cmp::Ordering;

use libra_proto::types::{JobId, compare_pools, free_for_pool};

use super::model::{Contender, SchedulingOrder};

/// Assigns up to `free` slots. Returns the statements that get a slot, in the order in which they start. The
/// pools are compared again before every assignment. `contenders` must be sorted by the name of the pool: between
/// equal pools, the first one gets the slot. A pool with a reservation must be among them even if it has no candidates.
pub fn assignments(order: SchedulingOrder, free: u32, contenders: &[Contender]) -> Vec<JobId> {
    let mut given = vec![0_u32; contenders.len()];
    let mut assigned = Vec::new();
    for free in (1..=free).rev() {
        let reservation = |n: usize| contenders[n].unused_reservation.saturating_sub(given[n]);
        let all_reservations = (0..contenders.len()).map(reservation).sum();
        let open = (0..contenders.len()).filter(|n| {
            free_for_pool(free, reservation(*n), all_reservations) > 0
                && next(&contenders[*n], given[*n]).is_some()
        });
        let first = open.min_by(|a, b| {
            let pool = |n: usize| (&contenders[n], given[n]);
            compare_by(order, pool(*a), pool(*b))
        });
        let Some((pool, job)) = first.and_then(|n| Some((n, next(&contenders[n], given[n])?)))
        else {
            break;
        };
        assigned.push(job);
        given[pool] += 1;
    }
    assigned
}

/// The statement that the pool would start next, after `given` of its candidates have got a slot. `None` if the
/// pool has reached its limit or has no more candidates.
fn next(contender: &Contender, given: u32) -> Option<JobId> {
    let running = contender.running.saturating_add(given);
    let candidate = contender.candidates.get(given as usize)?;
    (contender.share.room(running) > 0).then_some(candidate.job)
}

/// Compares two pools. Each pair is a pool and the number of its candidates that already have a slot. `Less` means that
/// pool `a` gets the next slot.
fn compare_by(order: SchedulingOrder, a: (&Contender, u32), b: (&Contender, u32)) -> Ordering {
    let used = |(pool, given): (&Contender, u32)| pool.running.saturating_add(given);
    let oldest =
        |(pool, given): (&Contender, u32)| Some(pool.candidates.get(given as usize)?.oldest);
    match order {
        SchedulingOrder::Fair => compare_pools((&a.0.share, used(a)), (&b.0.share, used(b))),
        SchedulingOrder::Fifo => oldest(a).cmp(&oldest(b)),
    }
}
