//! Cancelled statements whose tasks ignore the interrupt, on a real Standalone cluster.

use std::time::Duration;

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, Marker, SparkServer, Standalone, State, WaitReason, until};

use crate::common::{TIME_LIMIT, finish, sql_of};

/// Spark's generated code checks for an interrupt once in a thousand rows. Here that takes minutes.
const JOIN: &str = "SELECT /*+ BROADCAST(b) */ count(*) FROM range(0, 3000, 1, 3) AS a \
                    JOIN range(0, 100000, 1, 1) AS b ON sha2(concat(a.id, '-', b.id), 512) = 'x'";
/// The pool of the join.
const POOL: &str = "low-priority";
/// Without the task reaper, others wait as long as the join runs, which is minutes.
const ANSWER_WITHIN: Duration = Duration::from_secs(45);
/// Long enough to be hit by the end of its executor.
const LONG_MS: u64 = 15_000;

/// Ann cancels the join, Bob waits for its cores, and Cleo's statement runs in the same executors.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_cancelled_join_frees_its_cores_even_if_it_ignores_interrupts() -> Result<()> {
    let cluster = Standalone::start(4, 2).await?;
    let spark = SparkServer::builder()
        .master(&cluster.master())
        .with_plugin()
        .conf("spark.cores.max", "4")
        .conf("spark.executor.cores", "2")
        .conf("spark.executor.memory", "512m")
        .with_shipped_task_settings();
    let spark = spark.start().await?;
    let rest = spark.rest()?;
    let libra = Libra::on(&spark.address()).start().await?;
    let api = &libra.api;

    let anns = sql_of("ann", JOIN).pool(POOL);
    let anns = api.submit("default", &anns).await?;
    until("the join to take three cores", TIME_LIMIT, || async {
        Ok(rest.running_tasks(POOL).await? == 3)
    })
    .await?;
    let long = Marker::new();
    let cleos = sql_of("cleo", &long.sleeping(LONG_MS)).pool("interactive");
    let cleos = api.submit("default", &cleos).await?;
    rest.until_running(long, TIME_LIMIT).await?;
    // He asks before the join is cancelled: its executors end only seconds later.
    let bobs = sql_of("bob", "SELECT count(*) FROM range(1000)");
    let bobs = api.submit("default", &bobs).await?;

    api.cancel("default", &anns.job_id).await?;
    until("Bob to read what he waits for", ANSWER_WITHIN, || async {
        let waiting_for = api.statement(&bobs.job_id).await?.waiting_for;
        Ok(waiting_for.is_some_and(|it| {
            it.reason == WaitReason::SparkBusy && it.job_ids == [anns.job_id.as_str()]
        }))
    })
    .await?;
    let counted = api.ended(&bobs.job_id, ANSWER_WITHIN).await?;
    assert_eq!(counted.state, State::Succeeded, "{:?}", counted.error);
    let cancelled = api.ended(&anns.job_id, TIME_LIMIT).await?;
    assert_eq!(cancelled.state, State::Cancelled);

    finish(api, &cleos.job_id).await?;
    until("Ann's slot to be free", TIME_LIMIT, || async {
        Ok(api.statement(&anns.job_id).await?.spark_busy.is_none())
    })
    .await
    .context("its tasks are gone")
}
