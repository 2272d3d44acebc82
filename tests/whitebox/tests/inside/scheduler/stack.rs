//! Shares with the whole stack: a real coordinator with full pools, and a stub whose statements all
//! take the same time. Also after a kill of the coordinator, and after a change of weight while
//! statements run.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_api::Pool;
use libra_tests::harness::{Api, Libra, Submit};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;
use reqwest::Method;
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
/// These pools of the guide exist by default. Their weights are 3, 2 and 1, their minShares 4, 2 and 1.
const POOLS: [&str; 3] = ["high-priority", "interactive", "low-priority"];

/// Submits more statements to a pool if its queue is short.
async fn refill(api: &Api, pool: &Pool) -> Result<()> {
    if pool.queued < MIN_QUEUED {
        let code = format!(
            "/* stub: delay_ms={} */ SELECT 1",
            STATEMENT_DURATION.as_millis()
        );
        let submit = Submit::sql(code).pool(&pool.name);
        try_join_all((0..MIN_QUEUED).map(|_| api.submit("default", &submit))).await?;
    }
    Ok(())
}

/// Keeps the pools full, and checks that each runs its share on average, within one slot.
async fn check(api: &Api, shares: [u64; 3], what: &str) -> Result<()> {
    let per_statement =
        u32::try_from(STATEMENT_DURATION.as_millis() / SAMPLE_INTERVAL.as_millis())?;
    let mut clock = interval(SAMPLE_INTERVAL);
    clock.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sums = [0_u64; 3];
    for tick in 0..per_statement * (1 + SAMPLED_DURATIONS) {
        clock.tick().await;
        let pools = api.pools().await?.pools;
        let mut refills = Vec::new();
        for (sum, name) in sums.iter_mut().zip(POOLS) {
            let pool = pools.iter().find(|it| it.name == name).context(name)?;
            refills.push(refill(api, pool));
            if tick >= per_statement {
                ensure!(pool.queued > 0, "{what}: {name} ran dry");
                *sum += pool.running;
            }
        }
        try_join_all(refills).await?;
    }
    let averages = sums.map(|sum| sum as f64 / f64::from(per_statement * SAMPLED_DURATIONS));
    let kept = averages
        .iter()
        .zip(shares)
        .all(|(average, share)| (average - share as f64).abs() <= 1.0);
    ensure!(kept, "{what}: {averages:?} instead of {shares:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stack_keeps_the_guides_shares_after_a_restart_and_follows_a_new_weight() -> Result<()> {
    let spark = StubSpark::start(Settings::default()).await?;
    let mut libra = Libra::on(&spark.connection_string())
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    check(&libra.api, [5, 3, 2], "at first").await?;

    libra.kill()?;
    libra.start().await?;
    let api = &libra.api;
    check(api, [5, 3, 2], "after a restart").await?;

    let body = json!({"weight": 9, "minShare": 1, "schedulingMode": "FAIR"});
    let request = api.request(Method::PUT, "pools/low-priority").json(&body);
    api.send(request).await?.expect(&[200])?;
    check(api, [4, 2, 4], "after PUT").await
}
