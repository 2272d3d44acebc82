//! Full disks: another node stores the result, and the statement runs only once.

use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Cluster, State, Statement};

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, session_and_victim, sql, stub, three_nodes,
    until_succeeded,
};

/// A directory in which not even root can create files.
const UNWRITABLE_DIRECTORY: &str = "/sys/kernel";

/// Makes these nodes fail to store the result of the next statement, in every epoch: its directory becomes a link
/// to [`UNWRITABLE_DIRECTORY`]. No other client may submit meanwhile.
async fn refuse_next_result(cluster: &Cluster, nodes: &[u64]) -> Result<()> {
    for node in nodes {
        let directory = directory_of_next_result(cluster, *node).await?.0;
        std::fs::remove_dir(&directory)?;
        symlink(UNWRITABLE_DIRECTORY, directory)?;
    }
    Ok(())
}

/// Simulates a full disk for the result of the next statement, in this epoch only: the node can open the file,
/// but not write to it.
async fn fill_disk_for_next_result(cluster: &Cluster, node: u64, epoch: u64) -> Result<()> {
    let (directory, job) = directory_of_next_result(cluster, node).await?;
    let name = format!("job-{job}-epoch-{epoch}.result");
    Ok(symlink("/dev/full", directory.join(name))?)
}

/// Directory in which a node will store the result of the next statement, and the number of that statement.
async fn directory_of_next_result(cluster: &Cluster, node: u64) -> Result<(PathBuf, u64)> {
    let newest = cluster.any()?.statements("limit=1").await?;
    let newest = newest.statements.first().context("no statement yet")?;
    let number = newest.job_id.strip_prefix("job-").context("a job's id")?;
    let job = number.parse::<u64>()? + 1;
    let results = cluster.node(node)?.data_dir().join("results");
    Ok((results.join(format!("{:02x}", job % 256)), job))
}

/// Submits a statement and waits for its end.
async fn run(cluster: &Cluster, session: &str) -> Result<Statement> {
    let submit = sql("rows=20000 row_bytes=30 batch_rows=1000 delay_ms=300");
    let submitted = cluster.any()?.submit(session, &submit).await?;
    cluster.any()?.ended(&submitted.job_id, TIME_LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_node_stores_the_result_when_the_owners_disk_is_full() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, _) = session_and_victim(&cluster, Role::Owner).await?;
    for full in 1..=2 {
        for turn in 0..2 {
            let before = cluster.any()?.session(&session).await?;
            let owner = before.owner.node_id;
            let others = cluster.others(owner);
            let nodes = [owner, others[turn]];
            match full {
                1 => fill_disk_for_next_result(&cluster, owner, before.epoch).await?,
                _ => refuse_next_result(&cluster, &nodes).await?,
            }
            let ended = run(&cluster, &session).await?;
            until_succeeded(&cluster, &cluster.ids(), &ended.job_id).await?;
            let wanted = cluster.any()?.arrow(&ended.job_id).await?;
            ensure!(wanted.len() > 600_000, "only {} bytes", wanted.len());
            for id in cluster.ids() {
                let read = cluster.api(id)?.arrow(&ended.job_id).await?;
                ensure!(read == wanted, "other bytes at node {id}");
            }
            let after = cluster.any()?.session(&session).await?;
            let moves = after.epoch - before.epoch;
            ensure!((1..=full as u64).contains(&moves), "{moves} moves");
            ensure!(!nodes[..full].contains(&after.owner.node_id), "{after:?}");
            ensure!(after.resets.is_empty(), "{after:?}");
            let runs = stub.executions_of(&ended.operation_id).await?;
            ensure!(runs.len() == 1, "{runs:?}");
        }
    }
    nothing_ran_twice(&stub).await
}

/// A replica that other nodes cannot store does not move the session.
async fn check_full_replicas(cluster: &Cluster, session: &str) -> Result<()> {
    let before = cluster.any()?.session(session).await?;
    let others = cluster.others(before.owner.node_id);
    for full in 1..=2 {
        refuse_next_result(cluster, &others[..full]).await?;
        let ended = run(cluster, session).await?;
        until_succeeded(cluster, &cluster.ids(), &ended.job_id).await?;
    }
    let after = cluster.any()?.session(session).await?;
    ensure!(after.epoch == before.epoch, "it moved for nothing");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_result_is_lost_only_if_no_node_can_store_it() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, _) = session_and_victim(&cluster, Role::Owner).await?;
    let before = cluster.any()?.session(&session).await?;
    refuse_next_result(&cluster, &cluster.ids()).await?;
    let ended = run(&cluster, &session).await?;
    let class = ended.error_class();
    ensure!(
        ended.state == State::Failed && class == Some("LIBRA_RESULT_LOST"),
        "{ended:?}"
    );
    let runs = stub.executions_of(&ended.operation_id).await?;
    ensure!(runs.len() == 1, "{runs:?}");
    let after = cluster.any()?.session(&session).await?;
    ensure!(
        after.epoch == before.epoch + 2,
        "each node has its turn, once"
    );
    // The session still works.
    check_full_replicas(&cluster, &session).await?;
    nothing_ran_twice(&stub).await
}
