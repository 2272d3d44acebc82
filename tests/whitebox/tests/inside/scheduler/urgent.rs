//! A pool below its minShare goes first, no matter how many statements wait in other pools.

use libra_whitebox::sandbox::{pool, put_pool, submit};

use crate::scheduler::{registry, scheduler, started_after};

#[tokio::test]
async fn a_pool_gets_the_next_slot_if_it_is_below_its_min_share() {
    // By weight alone, the second urgent statement would wait for a hundred others.
    let pools = [pool("low-priority", 100, 1), pool("interactive", 1, 2)];
    let registry = registry(10, &pools);
    let _scheduler = scheduler(&registry).await;
    for _ in 0..5_010 {
        registry.apply(submit("s", "ann", "low-priority"));
    }
    let urgent = [5_011, 5_012];
    for _ in urgent {
        registry.apply(submit("s", "bob", "interactive"));
    }
    for (n, urgent) in (1..).zip(urgent) {
        let started = started_after(&registry, n).await;
        assert_eq!(started, [urgent]);
    }
}

#[tokio::test]
async fn a_pool_update_takes_effect_when_the_next_slot_is_granted() {
    let registry = registry(2, &[pool("a", 1, 0), pool("b", 1, 0)]);
    let _scheduler = scheduler(&registry).await;
    for n in 0..20 {
        registry.apply(submit("s", "ann", ["a", "b"][n % 2]));
    }
    registry.apply(put_pool(pool("b", 1, 2)));
    // job-1 (a) and job-2 (b) run; b is below its minShare now.
    let started = started_after(&registry, 1).await;
    assert_eq!(started, [4], "the oldest of b, though job-3 of a is older");
}
