//! Statements can be found after their results have expired: on every node, on a node that lost its disk, and
//! after a restore.

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{sleep_for, until};

use super::backups::{backup, restore};
use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};
use crate::support::run_ok;

/// Nodes exchange only statements that ended more than 10 s ago.
const EXCHANGE_DELAY: Duration = Duration::from_secs(11);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_finds_statements_whose_results_have_expired() -> Result<()> {
    let stub = stub().await?;
    let few = "libra.results.retention-statements";
    let mut cluster = three_nodes(&stub).set(few, 1).start().await?;
    let api = cluster.api(1)?;
    let mut jobs = Vec::new();
    for _ in 0..3 {
        let ended = run_ok(api, "default", &sql("rows=3000 row_bytes=50")).await?;
        jobs.push(ended.job_id);
    }
    let oldest = &jobs[0];
    let result = format!("statements/{oldest}/result");
    until("the oldest result to go", TIME_LIMIT, || async {
        Ok(api.get(&result).await?.status == 410)
    })
    .await?;
    cluster.same_everywhere("statements?limit=1000").await?;

    let newest_result = api.arrow(&jobs[2]).await?;
    sleep_for(EXCHANGE_DELAY).await;
    let leader = cluster.leader().await?;
    let wiped = cluster.others(leader)[0];
    cluster.wipe(wiped)?;
    cluster.remove(leader, wiped).await?;
    cluster.restart(wiped).await?;
    let api = cluster.api(wiped)?;
    until(
        "the new disk to have the oldest statement",
        TIME_LIMIT,
        || async { Ok(api.get(&format!("statements/{oldest}")).await?.status == 200) },
    )
    .await?;

    cluster.until_voter(wiped).await?;
    assert_eq!(api.arrow(&jobs[2]).await?, newest_result);

    let file = backup(&cluster, leader).await?;
    drop(cluster);
    let new = three_nodes(&stub).set(few, 1).start().await?;
    restore(&new, 1, &file).await?;
    let restored = new.api(1)?.statement(oldest).await?;
    assert_succeeded(&restored);
    Ok(())
}
