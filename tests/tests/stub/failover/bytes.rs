//! Every node returns the same bytes of a result, even if a node dies while the result is written, or later.

use anyhow::{Result, ensure};
use bytes::Bytes;
use libra_tests::harness::{Cluster, Submit, bytes_below, until};

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, session_and_victim, sql, stub, three_nodes,
    until_succeeded,
};
use crate::support::{run_ok, until_ready};

/// 23 MB in 200 batches, in about four seconds.
const BIG: &str = "/* stub: rows=80000 row_bytes=280 batch_rows=400 batch_delay_ms=20 */ SELECT 1";
/// Too large for the registry, so two nodes store it as a file.
const MEDIUM: &str = "/* stub: rows=8000 row_bytes=280 batch_rows=400 */ SELECT 1";
const MEDIUM_BYTES: u64 = 2_200_000;

/// Runs a statement. Returns its id and its result.
async fn run(cluster: &Cluster, session: &str, code: &str) -> Result<(String, Bytes)> {
    let api = cluster.any()?;
    let ended = run_ok(api, session, &Submit::sql(code)).await?;
    let bytes = api.arrow(&ended.job_id).await?;
    Ok((ended.job_id, bytes))
}

/// Checks that each running node returns these results.
async fn check_results(cluster: &Cluster, results: &[(String, Bytes)]) -> Result<()> {
    for id in cluster.running() {
        let api = cluster.api(id)?;
        until_ready(api).await?;
        for (job, wanted) in results {
            ensure!(api.arrow(job).await? == *wanted, "{job} at node {id}");
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_result_is_complete_after_its_writer_dies_in_mid_stream() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, victim) = session_and_victim(&cluster, Role::Owner).await?;
    let (_, wanted) = run(&cluster, &session, BIG).await?;
    ensure!(wanted.len() > 22_000_000, "only {} bytes", wanted.len());

    let results = cluster.node(victim)?.data_dir().join("results");
    let before = bytes_below(&results);
    let job = cluster
        .any()?
        .submit(&session, &Submit::sql(BIG))
        .await?
        .job_id;
    until("a part of the result", TIME_LIMIT, || {
        let part = bytes_below(&results).saturating_sub(before);
        async move { Ok(part > 6_000_000) }
    })
    .await?;
    cluster.kill9(victim)?;
    let part = bytes_below(&results).saturating_sub(before);
    ensure!(
        part < 20_000_000,
        "killed too late: {part} bytes were there"
    );

    until_succeeded(&cluster, &cluster.running(), &job).await?;
    let results = [(job, wanted)];
    check_results(&cluster, &results).await?;
    cluster.restart(victim).await?;
    check_results(&cluster, &results).await?;
    nothing_ran_twice(&stub).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_replica_of_a_result_is_replaced() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let result = run(&cluster, "default", MEDIUM).await?;
    let holds = |cluster: &Cluster, id: u64| -> Result<bool> {
        let results = cluster.node(id)?.data_dir().join("results");
        Ok(bytes_below(&results) > MEDIUM_BYTES)
    };
    let (replicas, spare): (Vec<_>, Vec<_>) = cluster
        .ids()
        .into_iter()
        .partition(|id| holds(&cluster, *id).unwrap_or(false));
    ensure!(replicas.len() == 2, "held by {replicas:?}");
    // A node with a replica dies, so another node gets one.
    cluster.kill9(replicas[0])?;
    until("a new replica", TIME_LIMIT, || async {
        holds(&cluster, spare[0])
    })
    .await?;
    cluster.restart(replicas[0]).await?;
    cluster.wipe(replicas[1])?;
    check_results(&cluster, &[result]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inline_results_and_result_files_survive_the_death_of_any_node() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).start().await?;
    let files = |cluster: &Cluster| -> Result<u64> {
        let ids = cluster.ids().into_iter();
        let bytes = ids.map(|id| Ok(bytes_below(&cluster.node(id)?.data_dir().join("results"))));
        bytes.sum()
    };
    let empty = files(&cluster)?;
    let mut results = Vec::new();
    for rows in [0, 1, 3] {
        let code = sql(&format!("rows={rows} row_bytes=4")).code;
        results.push(run(&cluster, "default", &code).await?);
    }
    ensure!(files(&cluster)? == empty, "a small result became a file");
    run(&cluster, "default", &sql("rows=1 row_bytes=1024").code).await?;
    ensure!(files(&cluster)? > empty + 2 * 1024, "no two files");
    results.push(run(&cluster, "default", MEDIUM).await?);

    // Reads the results with each node dead in turn, then after a restart of all nodes.
    for dead in cluster.ids() {
        cluster.kill9(dead)?;
        check_results(&cluster, &results).await?;
        cluster.restart(dead).await?;
    }
    for id in cluster.ids() {
        cluster.kill9(id)?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    check_results(&cluster, &results).await?;

    nothing_ran_twice(&stub).await
}
