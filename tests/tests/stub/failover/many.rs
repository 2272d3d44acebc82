//! A hundred sessions over three nodes, one of which dies.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use libra_tests::harness::{Cluster, Profile, until};

use super::{TIME_LIMIT, nothing_ran_twice, sql, stub, succeeded, three_nodes};

const SESSIONS: usize = 100;
const CONCURRENCY: usize = 10;

/// Runs a statement in every session, over all running nodes.
async fn run_in_all_sessions(cluster: &Cluster) -> Result<()> {
    let ids = cluster.running();
    stream::iter((0..SESSIONS).map(Ok::<_, anyhow::Error>))
        .try_for_each_concurrent(CONCURRENCY, |n| {
            let api = cluster.api(ids[n % ids.len()]).cloned();
            async move {
                let session = format!("user-{n}");
                succeeded(&api?.run(&session, &sql("rows=2"), TIME_LIMIT).await?)
            }
        })
        .await
}

async fn sessions_per_node(cluster: &Cluster) -> Result<BTreeMap<u64, usize>> {
    let owners = cluster.owners().await?.into_iter();
    Ok(owners.map(|(id, sessions)| (id, sessions.len())).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_hundred_sessions_answer_again_and_lie_evenly_on_two() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .profile(Profile::Patient)
        .isolated(SESSIONS)
        .set("libra.scheduler.slots", 2 * SESSIONS)
        .start()
        .await?;
    run_in_all_sessions(&cluster).await?;
    let before = sessions_per_node(&cluster).await?;
    ensure!(before.values().all(|n| (33..=34).contains(n)), "{before:?}");

    // Every session has a running statement when the node dies.
    let jobs: Vec<_> = stream::iter(0..SESSIONS)
        .map(|n| {
            let api = cluster.any().cloned();
            async move {
                let session = format!("user-{n}");
                anyhow::Ok(api?.submit(&session, &sql("delay_ms=8000")).await?.job_id)
            }
        })
        .buffer_unordered(CONCURRENCY)
        .try_collect()
        .await?;
    let dead = cluster.others(cluster.leader().await?)[0];
    cluster.kill9(dead)?;
    until("all sessions to have moved", TIME_LIMIT, || async {
        Ok(!sessions_per_node(&cluster).await?.contains_key(&dead))
    })
    .await?;
    let after = sessions_per_node(&cluster).await?;
    ensure!(after.values().all(|n| *n == SESSIONS / 2), "{after:?}");
    for job in &jobs {
        succeeded(&cluster.any()?.ended(job, TIME_LIMIT).await?)?;
    }
    run_in_all_sessions(&cluster).await?;
    nothing_ran_twice(&stub).await?;
    cluster.restart(dead).await?;
    run_in_all_sessions(&cluster).await?;
    cluster.until_registries_equal().await
}
