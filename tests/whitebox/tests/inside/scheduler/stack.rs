//! Shares with the whole stack: real coordinators with full pools, and stubs whose statements all
//! take the same time. Also after a kill of the coordinator, and after a change of weight while
//! statements run.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_actors::fair::allocate::shares;
use libra_actors::fair::model::PoolShare;
use libra_tests::harness::{Libra, Submit};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval};

use crate::scheduler::dice::Dice;

const SETS: u32 = 20;
/// Number of coordinators that test sets in parallel, each with its own stub.
const LANES: u32 = 5;
const SLOTS: u32 = 12;
/// Sorted in the order in which `fair` breaks ties.
const NAMES: [&str; 4] = ["alpha", "beta", "gamma", "omega"];
const STATEMENT_DURATION: Duration = Duration::from_secs(1);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// Duration of the sampling, in statement durations. It begins after one statement duration.
const SAMPLED_DURATIONS: u32 = 2;
/// Minimum number of queued statements in a pool, and number of statements to submit when there are
/// fewer. They last for seven seconds with the largest share, because a busy machine can delay the
/// next look by some seconds.
const MIN_QUEUED: u64 = 36;

/// Random seed of the twenty sets of pools.
fn seed() -> Result<u64> {
    match std::env::var("LIBRA_TEST_SEED") {
        Ok(seed) => Ok(seed.parse()?),
        Err(_) => Ok(5),
    }
}

#[derive(Debug, Clone)]
struct Pool {
    name: &'static str,
    terms: PoolShare,
}

#[derive(Debug, Deserialize)]
struct Load {
    name: String,
    queued: u64,
    running: u32,
}

#[derive(Debug, Deserialize)]
struct Loads {
    pools: Vec<Load>,
}

/// A coordinator whose pools are always full, with its stub.
struct Stack {
    libra: Libra,
    _spark: StubSpark,
}

impl Stack {
    async fn start(slots: u32) -> Result<Self> {
        let spark = StubSpark::start(Settings::default()).await?;
        let libra = Libra::on(&spark.connection_string())
            .set("libra.scheduler.slots", slots)
            .start()
            .await?;
        Ok(Self {
            libra,
            _spark: spark,
        })
    }

    async fn put(&self, pool: &Pool) -> Result<()> {
        let body = json!({"weight": pool.terms.weight, "minShare": pool.terms.min_share,
            "schedulingMode": "FAIR"});
        let request = self
            .libra
            .api
            .request(Method::PUT, &format!("pools/{}", pool.name));
        let reply = self.libra.api.send(request.json(&body)).await?;
        reply.expect(&[200, 201]).map(drop)
    }

    /// Reads the pools, and submits more statements to those with a short queue.
    async fn refill(&self, pools: &[Pool]) -> Result<Vec<Load>> {
        let loads: Loads = self.libra.api.get("pools").await?.json(&[200])?;
        let load = |pool: &Pool| loads.pools.iter().position(|load| load.name == pool.name);
        let at: Option<Vec<usize>> = pools.iter().map(load).collect();
        let at = at.context("a pool is missing")?;
        let code = format!(
            "/* stub: delay_ms={} */ SELECT 1",
            STATEMENT_DURATION.as_millis()
        );
        let short = at.iter().filter(|n| loads.pools[**n].queued < MIN_QUEUED);
        let submits = short
            .flat_map(|n| {
                std::iter::repeat_n(&loads.pools[*n].name, usize::try_from(MIN_QUEUED).unwrap())
            })
            .map(|pool| Submit::sql(code.as_str()).pool(pool));
        let submits: Vec<Submit> = submits.collect();
        try_join_all(
            submits
                .iter()
                .map(|submit| self.libra.api.submit("default", submit)),
        )
        .await?;
        let mut loads: Vec<Option<Load>> = loads.pools.into_iter().map(Some).collect();
        Ok(at.into_iter().filter_map(|n| loads[n].take()).collect())
    }

    /// Average number of running statements in each pool. The sampling begins after one statement
    /// duration.
    async fn averages(&self, pools: &[Pool]) -> Result<Vec<f64>> {
        let per_length =
            u32::try_from(STATEMENT_DURATION.as_millis() / SAMPLE_INTERVAL.as_millis())?;
        let mut clock = interval(SAMPLE_INTERVAL);
        clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut sums = vec![0; pools.len()];
        for tick in 0..per_length * (1 + SAMPLED_DURATIONS) {
            clock.tick().await;
            let loads = self.refill(pools).await?;
            if tick < per_length {
                continue;
            }
            for (sum, load) in sums.iter_mut().zip(&loads) {
                ensure!(load.queued > 0, "{} ran dry", load.name);
                *sum += load.running;
            }
        }
        let samples = f64::from(per_length * SAMPLED_DURATIONS);
        Ok(sums.iter().map(|sum| f64::from(*sum) / samples).collect())
    }

    /// Checks that every pool has its share within one slot.
    #[expect(clippy::print_stdout, reason = "shown when the test fails")]
    async fn check(&self, slots: u32, pools: &[Pool], what: &str) -> Result<()> {
        let terms: Vec<PoolShare> = pools.iter().map(|pool| pool.terms).collect();
        let shares = shares(slots, &terms);
        let averages = self.averages(pools).await?;
        println!("{what}: shares {shares:?}, on average {averages:.2?}");
        let mut pairs = averages.iter().zip(&shares);
        let kept = pairs.all(|(average, share)| (average - f64::from(*share)).abs() <= 1.0);
        ensure!(
            kept,
            "{what}: {averages:?} instead of {shares:?} of {pools:?}"
        );
        Ok(())
    }
}

fn terms(weight: u32, min_share: u32) -> PoolShare {
    PoolShare {
        weight,
        min_share,
        max_running: None,
    }
}

/// Draws a set of pools, and a later weight of the last pool.
fn draw(dice: &mut Dice) -> (Vec<Pool>, u32) {
    let pools = NAMES.map(|name| Pool {
        name,
        terms: terms(dice.from(1, 9), dice.from(0, 4)),
    });
    let weight = pools[3].terms.weight + dice.from(1, 4);
    (pools.to_vec(), weight)
}

/// Tests sets of pools one after another on one coordinator.
async fn lane(seed: u64, sets: Vec<(u32, (Vec<Pool>, u32))>) -> Result<()> {
    let mut stack = Stack::start(SLOTS).await?;
    for (set, (mut pools, weight)) in sets {
        let what = format!("seed {seed}, set {set}");
        for pool in &pools {
            stack.put(pool).await?;
        }
        stack.check(SLOTS, &pools, &what).await?;

        stack.libra.kill()?;
        stack.libra.start().await?;
        let after = format!("{what}, after a restart");
        stack.check(SLOTS, &pools, &after).await?;

        pools[3].terms.weight = weight;
        stack.put(&pools[3]).await?;
        let after = format!("{what}, after PUT");
        stack.check(SLOTS, &pools, &after).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stack_shares_hold_for_twenty_random_sets_of_pools() -> Result<()> {
    let seed = seed()?;
    let mut dice = Dice(seed);
    let mut lanes: Vec<Vec<_>> = (0..LANES).map(|_| Vec::new()).collect();
    for set in 0..SETS {
        let lane = usize::try_from(set % LANES)?;
        lanes[lane].push((set, draw(&mut dice)));
    }
    try_join_all(lanes.into_iter().map(|sets| lane(seed, sets))).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stack_keeps_the_guides_example() -> Result<()> {
    let pools = [
        ("high-priority", 3, 4),
        ("interactive", 2, 2),
        ("low-priority", 1, 1),
    ];
    let pools = pools.map(|(name, weight, min_share)| Pool {
        name,
        terms: terms(weight, min_share),
    });
    let given: Vec<PoolShare> = pools.iter().map(|pool| pool.terms).collect();
    assert_eq!(shares(10, &given), [5, 3, 2]);
    // These pools of the guide exist by default.
    let stack = Stack::start(10).await?;
    stack.check(10, &pools, "the guide's example").await
}
