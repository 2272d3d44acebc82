//! Tests of the test clients themselves, with one node: they must notice successes and failures.

use anyhow::{Result, ensure};
use libra_tests::harness::until;
use libra_tests::load::RetryingClients;

use super::{TIME_LIMIT, nothing_ran_twice, stub, three_nodes};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_load_generator_records_a_failure_if_the_retry_also_fails() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).nodes(1).start().await?;
    assert_eq!((cluster.leader().await?, cluster.running()), (1, vec![1]));
    let load = RetryingClients::begin(&cluster.apis(), 3, false);
    until("some load", TIME_LIMIT, || async {
        Ok(load.so_far().succeeded > 5)
    })
    .await?;
    let before = load.so_far();
    assert_eq!((before.failed.len(), before.wrong.len()), (0, 0));
    cluster.kill9(1)?;
    until("a request that failed twice", TIME_LIMIT, || async {
        Ok(!load.so_far().failed.is_empty())
    })
    .await?;
    cluster.restart(1).await?;
    let met = load.finish().await?;
    ensure!(met.wrong.is_empty(), "{:?}", met.wrong);
    ensure!(met.requests > met.failed.len());
    nothing_ran_twice(&stub).await
}
