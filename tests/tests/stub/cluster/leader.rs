//! The leader is killed under load: no acknowledged statement is lost, none starts twice, slots and shares of
//! pools hold, and writes continue.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::select_ok;
use libra_tests::harness::{Api, Cluster, State};
use libra_tests::kill::{Load, Referee, Setup, Verdict};

use super::{TIME_LIMIT, nothing_ran_twice, repeats, sql, stub, three_nodes};

/// Goal for the time from the kill to the first acknowledged write, at the 99th percentile.
const FAILOVER_GOAL: Duration = Duration::from_millis(1_500);
/// Extra time for a machine that is busy with other tests.
const BUSY_MACHINE_ALLOWANCE: Duration = Duration::from_secs(2);
/// The 99th percentile is checked only with at least this many kills.
const MIN_KILLS_FOR_PERCENTILE: usize = 30;
const DEFAULT_KILLS: usize = 3;
const SLOTS: usize = 4;
const CLIENTS: usize = 6;

/// Sends writes to one node until it acknowledges one. Returns the time of that response.
async fn first_acknowledged_write(api: &Api) -> Result<Instant> {
    let deadline = Instant::now() + TIME_LIMIT;
    while Instant::now() < deadline {
        let reply = api.try_submit("probe", &sql("rows=1"), 0).await?;
        if reply.status.is_success() {
            return Ok(reply.at);
        }
    }
    anyhow::bail!("no write was acknowledged within {TIME_LIMIT:?}")
}

/// Kills the leader. Returns the time until another node acknowledged a write.
async fn kill_leader(cluster: &mut Cluster, load: &mut Load) -> Result<Duration> {
    let leader = cluster.leader().await?;
    let others = cluster.others(leader);
    let apis = others.iter().map(|id| cluster.api(*id).cloned());
    let apis = apis.collect::<Result<Vec<_>>>()?;
    load.record_fault("kill -9, leader");
    cluster.kill9(leader)?;
    let began = Instant::now();
    let first = select_ok(
        apis.iter()
            .map(|api| Box::pin(first_acknowledged_write(api))),
    )
    .await?;
    cluster.restart(leader).await?;
    Ok(first.0 - began)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_leader_killed_under_load_loses_nothing_and_grants_nothing_twice() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .isolated(CLIENTS + 1)
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let repeats = repeats(DEFAULT_KILLS)?;
    let setup = Setup {
        seed: 11,
        clients: CLIENTS,
        slots: SLOTS,
        least: 10 * repeats,
        own_sessions: true,
    };
    let mut load = Load::begin(&cluster.apis(), Referee::stub(&stub), setup);
    let mut took = Vec::new();
    for _ in 0..repeats {
        load.until_acknowledged(10, TIME_LIMIT).await?;
        took.push(kill_leader(&mut cluster, &mut load).await?);
    }
    let report = load.finish().await;
    println!("{report}");
    took.sort_unstable();
    let (p50, max) = (took[took.len() / 2], *took.last().context("no kill")?);
    let p99 = took[(took.len() - 1) * 99 / 100];
    println!("kill to first write: p50 {p50:.2?}, p99 {p99:.2?}, max {max:.2?} of {took:.2?}");
    assert_eq!(report.verdict, Verdict::Pass);
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await?;
    if repeats >= MIN_KILLS_FOR_PERCENTILE {
        ensure!(p99 <= FAILOVER_GOAL, "p99 {p99:?}");
    }
    ensure!(max <= FAILOVER_GOAL + BUSY_MACHINE_ALLOWANCE, "{max:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_pools_keep_their_shares_over_a_change_of_leader() -> Result<()> {
    const POOLS: [(&str, u64); 3] = [
        ("low-priority", 2),
        ("interactive", 3),
        ("high-priority", 5),
    ];
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .set("libra.scheduler.slots", 10)
        .start()
        .await?;
    let mut jobs = Vec::new();
    for n in 0..150 {
        let (pool, _) = POOLS[n % POOLS.len()];
        let submit = sql("delay_ms=800").pool(pool);
        let api = cluster.api(u64::try_from(n % 3)? + 1)?;
        jobs.push(api.submit("default", &submit).await?.job_id);
    }
    let leader = cluster.leader().await?;
    cluster.kill9(leader)?;
    let api = cluster.any()?.clone();
    // While all pools have queued statements, each pool has its share of the slots, plus or minus one.
    let mut looks = 0;
    let deadline = Instant::now() + TIME_LIMIT;
    while Instant::now() < deadline {
        let Ok(reply) = api.get("statements?limit=1000").await?.json(&[200]) else {
            continue;
        };
        let list: libra_tests::harness::StatementList = reply;
        let count = |pool: &str, state: State| {
            let all = list.statements.iter();
            all.filter(|s| s.pool == pool && s.state == state).count()
        };
        if POOLS
            .iter()
            .any(|(pool, _)| count(pool, State::Queued) == 0)
        {
            break;
        }
        let running: Vec<_> = POOLS
            .iter()
            .map(|(pool, _)| count(pool, State::Running))
            .collect();
        let total: usize = running.iter().sum();
        ensure!(total <= 10, "{running:?}");
        if total == 10 {
            looks += 1;
            for ((pool, share), running) in POOLS.iter().zip(&running) {
                ensure!(
                    running.abs_diff(usize::try_from(*share)?) <= 1,
                    "{pool}: {running}"
                );
            }
        }
    }
    ensure!(
        looks > 0,
        "all slots were never taken while all pools waited"
    );
    for job in &jobs {
        let ended = api.ended(job, TIME_LIMIT).await?;
        super::assert_succeeded(&ended);
    }
    nothing_ran_twice(&stub).await
}
