//! One node after another is stopped with SIGTERM and started again, while clients work.

use anyhow::{Result, ensure};
use libra_tests::load::RetryingClients;

use super::{
    TIME_LIMIT, nothing_ran_twice, sql, stub, three_nodes, until_running, until_succeeded,
};

const CLIENTS: usize = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_need_at_most_one_retry_during_a_rolling_restart() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(CLIENTS + 3).start().await?;
    // One long statement at each node runs during all restarts.
    let mut long = Vec::new();
    for id in cluster.ids() {
        let session = format!("long-{id}");
        let submitted = cluster
            .api(id)?
            .submit(&session, &sql("delay_ms=20000"))
            .await?;
        until_running(&stub, &submitted).await?;
        long.push(submitted);
    }
    let load = RetryingClients::begin(&cluster.apis(), CLIENTS, true);
    for id in cluster.ids() {
        load.until_each_client_progressed(TIME_LIMIT).await?;
        let status = cluster.terminate(id).await?;
        ensure!(status.success(), "{status}");
        load.until_each_client_progressed(TIME_LIMIT).await?;
        cluster.restart(id).await?;
    }
    crate::finish_load(load).await?;
    for job in &long {
        until_succeeded(&cluster, &cluster.ids(), &job.job_id).await?;
    }
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_hands_off_its_sessions_when_it_stops() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(12).start().await?;
    for n in 0..9 {
        let session = format!("user-{n}");
        // A node that waits for its statements would never leave.
        let running = cluster.any()?.submit(&session, &sql("hang")).await?;
        until_running(&stub, &running).await?;
    }
    let nodes = cluster.any()?.cluster().await?.nodes;
    ensure!(nodes.iter().all(|node| node.sessions == 3), "{nodes:?}");
    let leaving = cluster.leader().await?;
    ensure!(cluster.terminate(leaving).await?.success());
    // Other nodes own the sessions at once, without waiting for the end of a lease.
    let owners = cluster.owners().await?;
    ensure!(!owners.contains_key(&leaving), "{owners:?}");
    let counts: Vec<_> = owners
        .values()
        .map(std::collections::BTreeSet::len)
        .collect();
    ensure!(
        counts.iter().sum::<usize>() == 9 && counts.iter().all(|n| (4..=5).contains(n)),
        "{owners:?}"
    );
    Ok(())
}
