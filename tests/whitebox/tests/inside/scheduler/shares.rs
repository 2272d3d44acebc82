//! Four full pools on 12 slots get their shares within one slot, also after a restart of the
//! scheduler and a change of weight. Time is simulated by the runtime, so the test does not wait.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::PoolRecord;
use libra_tests::rng::{Rng, seed};
use libra_whitebox::sandbox::{MemoryRegistry, PretendSpark, pool, put_pool, submit};

use crate::scheduler::{SERVER, registry, scheduler};

const SLOTS: u32 = 12;
const STATEMENT_DURATION: Duration = Duration::from_secs(1);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
const NAMES: [&str; 4] = ["alpha", "beta", "gamma", "omega"];

#[tokio::test(start_paused = true)]
async fn shares_hold_for_random_sets_of_pools() {
    let mut rng = Rng::new(seed(), 0);
    for set in 0..8 {
        let mut pools = NAMES.map(|name| pool(name, rng.between(1, 5), rng.between(0, 4)));
        let registry = registry(SLOTS, &pools);
        for (n, pool) in std::iter::repeat_n(pools.clone(), 500)
            .flatten()
            .enumerate()
        {
            registry.apply(submit("s", &format!("user-{}", n % 3), &pool.name));
        }
        let _spark = PretendSpark::start(&registry, STATEMENT_DURATION);
        let drill = scheduler(&registry).await;
        check(&registry, &pools, &format!("set {set}")).await;

        drill.stop(Duration::from_secs(5)).await;
        let _drill = scheduler(&registry).await;
        check(&registry, &pools, &format!("set {set} after a restart")).await;

        pools[3].weight += rng.between(1, 4);
        registry.apply(put_pool(pools[3].clone()));
        check(&registry, &pools, &format!("set {set} after PUT")).await;
    }
}

/// Waits for the time of one statement, samples the next ten, and checks the shares.
async fn check(registry: &Arc<MemoryRegistry>, pools: &[PoolRecord; 4], what: &str) {
    tokio::time::sleep(STATEMENT_DURATION + SAMPLE_INTERVAL / 2).await;
    let samples =
        10 * u32::try_from(STATEMENT_DURATION.as_millis() / SAMPLE_INTERVAL.as_millis()).unwrap();
    let mut sums = [0_u32; 4];
    for _ in 0..samples {
        let demand = registry.view(|registry| registry.demand(SERVER));
        for (sum, name) in sums.iter_mut().zip(NAMES) {
            let found = demand.pools.iter().find(|pool| pool.name == name).unwrap();
            assert!(found.eligible > 0, "{what}: {name} ran dry");
            *sum += found.running;
        }
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
    let average = sums.map(|sum| f64::from(sum) / f64::from(samples));
    let spark = spark_shares(pools);
    assert!(
        average
            .iter()
            .zip(spark)
            .all(|(ours, its)| (ours - its).abs() <= 1.0),
        "{what}: {average:?}, {spark:?} of {pools:?}"
    );
}

/// Slots of each pool if Spark's own comparator assigns them one by one.
fn spark_shares(pools: &[PoolRecord; 4]) -> [f64; 4] {
    let mut running = [0.0_f64; 4];
    for _ in 0..SLOTS {
        let key = |n: usize| {
            let (weight, min_share) = (f64::from(pools[n].weight), f64::from(pools[n].min_share));
            let needy = running[n] < min_share;
            let ratio = running[n] / if needy { min_share.max(1.0) } else { weight };
            (!needy, ratio)
        };
        let first = (0..4).min_by(|a, b| key(*a).partial_cmp(&key(*b)).unwrap());
        running[first.unwrap()] += 1.0;
    }
    running
}
