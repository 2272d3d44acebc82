//! Tests for the distribution of slots between pools.

use libra_proto::types::{JobId, PoolShare, shares};
use proptest::prelude::*;

use crate::fair::allocate::assignments;
use crate::fair::model::{Candidate, Contender, SchedulingOrder};

fn share(weight: u32, min_share: u32) -> PoolShare {
    PoolShare {
        weight,
        min_share,
        max_running: None,
    }
}

/// A pool whose statements wait in order of acceptance.
fn pool(share: PoolShare, running: u32, jobs: impl IntoIterator<Item = u64>) -> Contender {
    let candidate = |job| Candidate {
        job: JobId(job),
        oldest: JobId(job),
    };
    Contender {
        unused_reservation: 0,
        share,
        running,
        candidates: jobs.into_iter().map(candidate).collect(),
    }
}

/// Pools that always have waiting statements. The pool's index is the job id divided by 1000.
fn busy(pools: &[(PoolShare, u32)]) -> Vec<Contender> {
    let jobs = |n: u64| (0..100).map(move |k| n * 1000 + k);
    let pools = pools.iter().zip(0_u64..);
    pools
        .map(|((share, running), n)| pool(*share, *running, jobs(n)))
        .collect()
}

fn pools_of(assigned: &[JobId]) -> Vec<u64> {
    assigned.iter().map(|job| job.0 / 1000).collect()
}

/// The number of slots of each pool after the assignments.
fn after(pools: &[(PoolShare, u32)], assigned: &[JobId]) -> Vec<u32> {
    let got = |n: u64| pools_of(assigned).into_iter().filter(|p| *p == n).count();
    let pools = pools.iter().zip(0_u64..);
    pools
        .map(|((_, running), n)| running + u32::try_from(got(n)).unwrap())
        .collect()
}

#[test]
fn the_guide_example_splits_ten_slots_into_5_3_and_2() {
    // 10 slots; low-priority (weight 1, minShare 1), interactive (2, 2), high-priority (3, 4).
    // In the order of their names, which breaks ties.
    let (high, interactive, low) = (share(3, 4), share(2, 2), share(1, 1));
    let all_busy = [(high, 0), (interactive, 0), (low, 0)];
    let assigned = assignments(SchedulingOrder::Fair, 10, &busy(&all_busy));
    assert_eq!(after(&all_busy, &assigned), [5, 3, 2]);
    assert_eq!(shares(10, &[high, interactive, low]), [5, 3, 2]);
    // The pool whose statement ends gets the next slot, so the split stays the same.
    for ended in 0..3 {
        let mut pools = [(high, 5), (interactive, 3), (low, 2)];
        pools[ended].1 -= 1;
        let assigned = assignments(SchedulingOrder::Fair, 1, &busy(&pools));
        assert_eq!(pools_of(&assigned), [ended as u64]);
    }
}

#[test]
fn pools_are_ordered_as_by_the_spark_fair_comparator() {
    type Case = (&'static str, [(PoolShare, u32); 2], u64);
    let cases: [Case; 8] = [
        (
            "needy before not needy",
            [(share(9, 0), 0), (share(1, 1), 0)],
            1,
        ),
        (
            "needy before lighter",
            [(share(100, 2), 2), (share(1, 3), 2)],
            1,
        ),
        (
            "both needy: less of its minShare",
            [(share(1, 4), 1), (share(1, 8), 1)],
            1,
        ),
        (
            "both needy: weight is no matter",
            [(share(9, 2), 1), (share(1, 4), 1)],
            1,
        ),
        (
            "none needy: less for its weight",
            [(share(1, 0), 1), (share(3, 0), 2)],
            1,
        ),
        (
            "none needy: minShare is no matter",
            [(share(1, 1), 2), (share(1, 0), 1)],
            1,
        ),
        (
            "equal ratios: by name",
            [(share(2, 0), 2), (share(1, 0), 1)],
            0,
        ),
        (
            "nothing runs: by name",
            [(share(1, 0), 0), (share(5, 0), 0)],
            0,
        ),
    ];
    for (what, pools, first) in cases {
        let assigned = assignments(SchedulingOrder::Fair, 1, &busy(&pools));
        assert_eq!(pools_of(&assigned), [first], "{what}");
    }
}

#[test]
fn ratios_do_not_overflow() {
    let max = share(u32::MAX, u32::MAX);
    let pools = [(max, u32::MAX - 1), (max, u32::MAX - 2)];
    assert_eq!(
        pools_of(&assignments(SchedulingOrder::Fair, 1, &busy(&pools))),
        [1]
    );
}

#[test]
fn fifo_assigns_slots_in_submission_order_and_ignores_weights() {
    let pools = [
        pool(share(1, 0), 0, [2, 5]),
        pool(share(100, 10), 0, [1, 3, 4]),
    ];
    let assigned = assignments(SchedulingOrder::Fifo, 4, &pools);
    assert_eq!(assigned, [1, 2, 3, 4].map(JobId));
}

#[test]
fn fifo_orders_pools_by_their_oldest_waiting_statement() {
    let out_of_order = Contender {
        candidates: vec![Candidate {
            job: JobId(9),
            oldest: JobId(1),
        }],
        ..pool(share(1, 0), 0, [])
    };
    let assigned = assignments(
        SchedulingOrder::Fifo,
        2,
        &[pool(share(1, 0), 0, [2]), out_of_order],
    );
    assert_eq!(assigned, [9, 2].map(JobId));
}

fn any_share() -> impl Strategy<Value = PoolShare> {
    let max = prop_oneof![3 => Just(None), 1 => (1_u32..6).prop_map(Some)];
    (1_u32..8, 0_u32..6, max).prop_map(|(weight, min_share, max_running)| PoolShare {
        weight,
        min_share,
        max_running,
    })
}

/// Pools with random running and waiting statements.
fn any_pools() -> impl Strategy<Value = Vec<Contender>> {
    let pool_of =
        |(share, running, waiting): (PoolShare, u32, u64)| pool(share, running, 0..waiting);
    let pools = prop::collection::vec((any_share(), 0_u32..6, 0_u64..8).prop_map(pool_of), 1..6);
    pools.prop_map(|mut pools| {
        for (n, pool) in pools.iter_mut().enumerate() {
            for candidate in &mut pool.candidates {
                // Ids of their own, interleaved between pools.
                candidate.job = JobId(candidate.job.0 * 10 + n as u64);
                candidate.oldest = candidate.job;
            }
        }
        pools
    })
}

fn startable(pool: &Contender) -> usize {
    let room = pool.share.room(pool.running) as usize;
    room.min(pool.candidates.len())
}

fn any_order() -> impl Strategy<Value = SchedulingOrder> {
    prop_oneof![Just(SchedulingOrder::Fair), Just(SchedulingOrder::Fifo)]
}

proptest! {
    #[test]
    fn no_slot_stays_free_while_a_statement_can_start(
        order in any_order(), free in 0_u32..24, pools in any_pools(),
    ) {
        let assigned = assignments(order, free, &pools);
        let max: usize = pools.iter().map(startable).sum();
        prop_assert_eq!(assigned.len(), max.min(free as usize));
        for pool in &pools {
            let own: Vec<JobId> = pool.candidates.iter().map(|c| c.job).collect();
            let started: Vec<JobId> = assigned.iter().copied().filter(|job| own.contains(job)).collect();
            prop_assert!(own[..startable(pool)].starts_with(&started));
        }
    }

    #[test]
    fn assigning_slots_singly_or_together_gives_the_same_order(free in 0_u32..24, pools in any_pools()) {
        // Slot by slot or all at once is the same.
        let at_once = assignments(SchedulingOrder::Fair, free, &pools);
        let mut pools = pools;
        let mut one_by_one = Vec::new();
        for _ in 0..free {
            let Some(job) = assignments(SchedulingOrder::Fair, 1, &pools).first().copied() else { break };
            let n = (job.0 % 10) as usize;
            pools[n].running += 1;
            pools[n].candidates.remove(0);
            one_by_one.push(job);
        }
        prop_assert_eq!(at_once, one_by_one);
    }

    #[test]
    fn min_shares_are_met_if_their_sum_fits_the_slots(
        slots in 1_u32..24, pools in prop::collection::vec(any_share(), 1..6),
    ) {
        let owed = |t: &PoolShare| t.min_share.min(t.room(0));
        let fits = pools.iter().map(owed).sum::<u32>() <= slots;
        for (share, got) in pools.iter().zip(shares(slots, &pools)) {
            prop_assert!(!fits || got >= owed(share), "{share:?} got {got}");
        }
    }

    #[test]
    fn oversubscribed_min_shares_shrink_proportionally(
        slots in 1_u32..12, min in prop::collection::vec(1_u32..9, 2..6),
    ) {
        prop_assume!(min.iter().sum::<u32>() >= slots);
        let pools: Vec<PoolShare> = min.iter().map(|min| share(1, *min)).collect();
        let got = shares(slots, &pools);
        // No pool is more than one slot ahead of another, measured by running/minShare.
        for (a, min_a) in got.iter().zip(&min) {
            for (b, min_b) in got.iter().zip(&min) {
                prop_assert!(a.saturating_sub(1) * min_b <= b * min_a, "{got:?} of {min:?}");
            }
        }
    }

    #[test]
    fn a_pool_deviates_from_its_weight_by_at_most_one_slot(
        slots in 1_u32..40, weights in prop::collection::vec(1_u32..8, 2..6),
    ) {
        let pools: Vec<PoolShare> = weights.iter().map(|weight| share(*weight, 0)).collect();
        let got = shares(slots, &pools);
        // A pool with one slot less would be the next to get one, or equal to the next.
        for (a, weight_a) in got.iter().zip(&weights) {
            for (b, weight_b) in got.iter().zip(&weights) {
                prop_assert!(a.saturating_sub(1) * weight_b <= b * weight_a, "{got:?} of {weights:?}");
            }
        }
    }

    #[test]
    fn every_pool_converges_to_its_share_as_statements_end(
        slots in 1_u32..16,
        pools in prop::collection::vec(any_share(), 2..6),
        ends in prop::collection::vec(0_usize..1000, 300),
    ) {
        // Statements end one by one in any order. Once every slot has changed hands, every pool has its share
        // within one slot.
        let ideal = shares(slots, &pools);
        let mut running = vec![0_u32; pools.len()];
        running[0] = slots.min(pools[0].room(0));
        for end in ends {
            let held: Vec<usize> = (0..pools.len())
                .flat_map(|n| std::iter::repeat_n(n, running[n] as usize))
                .collect();
            if !held.is_empty() {
                running[held[end % held.len()]] -= 1;
            }
            let now: Vec<_> = pools.iter().copied().zip(running.iter().copied()).collect();
            let free = slots - running.iter().sum::<u32>();
            running = after(&now, &assignments(SchedulingOrder::Fair, free, &busy(&now)));
        }
        for (n, (has, share)) in running.iter().zip(&ideal).enumerate() {
            prop_assert!(has.abs_diff(*share) <= 1, "pool {n}: {running:?}, share {ideal:?}");
        }
    }
}

#[test]
fn a_reserved_slot_goes_only_to_its_pool() {
    let share = share(1, 0);
    let reserving = |jobs: &[u64]| Contender {
        unused_reservation: 1,
        ..pool(share, 5, jobs.to_vec())
    };
    for order in [SchedulingOrder::Fair, SchedulingOrder::Fifo] {
        let assigned = |free, other| assignments(order, free, &[pool(share, 0, 1..=5), other]);
        assert_eq!(assigned(1, reserving(&[])), []);
        assert_eq!(assigned(3, reserving(&[])), [1, 2].map(JobId));
        assert_eq!(assigned(3, reserving(&[8, 9])), [1, 2, 8].map(JobId));
        // Two reservations do not block each other.
        assert_eq!(
            assignments(order, 1, &[reserving(&[]), reserving(&[9])]),
            [JobId(9)]
        );
    }
}
