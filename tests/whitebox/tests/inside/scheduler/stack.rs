//! Shares with the whole stack: a real coordinator with full pools, and a stub whose statements all
//! take the same time. Also after a kill of the coordinator, and after a change of weight while
//! statements run.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_proto::types::{PoolShare, shares};
use libra_tests::harness::{Libra, Submit};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use reqwest::Method;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{MissedTickBehavior, interval};

const SLOTS: u32 = 10;
const STATEMENT_DURATION: Duration = Duration::from_secs(1);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// Duration of the sampling, in statement durations. It begins after one statement duration.
const SAMPLED_DURATIONS: u32 = 2;
/// Minimum number of queued statements in a pool, and number of statements to submit when there are
/// fewer. They last for seven seconds with the largest share, because a busy machine can delay the
/// next look by some seconds.
const MIN_QUEUED: u64 = 36;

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
    async fn start() -> Result<Self> {
        let spark = StubSpark::start(Settings::default()).await?;
        let libra = Libra::on(&spark.connection_string())
            .set("libra.scheduler.slots", SLOTS)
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
    async fn check(&self, pools: &[Pool], what: &str) -> Result<()> {
        let terms: Vec<PoolShare> = pools.iter().map(|pool| pool.terms).collect();
        let shares = shares(SLOTS, &terms);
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stack_keeps_the_guides_shares_after_a_restart_and_follows_a_new_weight() -> Result<()> {
    let pools = [
        ("high-priority", 3, 4),
        ("interactive", 2, 2),
        ("low-priority", 1, 1),
    ];
    let mut pools = pools.map(|(name, weight, min_share)| Pool {
        name,
        terms: terms(weight, min_share),
    });
    let given: Vec<PoolShare> = pools.iter().map(|pool| pool.terms).collect();
    assert_eq!(shares(SLOTS, &given), [5, 3, 2]);
    // These pools of the guide exist by default.
    let mut stack = Stack::start().await?;
    stack.check(&pools, "at first").await?;

    stack.libra.kill()?;
    stack.libra.start().await?;
    stack.check(&pools, "after a restart").await?;

    pools[2].terms.weight = 9;
    stack.put(&pools[2]).await?;
    stack.check(&pools, "after PUT").await
}
