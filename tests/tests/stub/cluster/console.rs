//! The console's banner and charts on three nodes.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Api, until, until_some};

use super::{TIME_LIMIT, assert_succeeded, sql, stub, three_nodes};

/// How long a node waits for the answer of another. A page that waited for a hanging node would take that long.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The part of the overview between two texts.
async fn overview_between(api: &Api, start: &str, end: &str) -> Result<String> {
    let page = until_some("a leader to answer", TIME_LIMIT, || async {
        let reply = api.get_as("/", "text/html").await?;
        Ok((reply.status != 503).then(|| reply.text()))
    })
    .await?;
    let part = page
        .split_once(start)
        .and_then(|(_, rest)| rest.split_once(end));
    Ok(part
        .with_context(|| format!("no {start} in {page}"))?
        .0
        .to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unresponsive_node_does_not_block_the_console() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).start().await?;
    let followers = cluster.others(cluster.leader().await?);
    let (api, hanging) = (cluster.api(followers[0])?, followers[1]);
    let banner = || overview_between(api, "id=\"banner\"", "</aside>");
    cluster.suspend(hanging)?;
    until("the banner to name the node", TIME_LIMIT, || async {
        let text = banner().await?;
        Ok(text.contains(&format!("Node {hanging}: ")) && !text.contains("lease has expired"))
    })
    .await?;
    let begun = Instant::now();
    let text = banner().await?;
    ensure!(begun.elapsed() < NODE_TIMEOUT);
    ensure!(text.contains("2 of 3 voters work"), "{text}");
    cluster.resume(hanging)?;
    until("the banner to go", TIME_LIMIT, || async {
        Ok(!banner().await?.contains("voters"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn charts_are_the_same_on_all_nodes_and_after_a_restart() -> Result<()> {
    let stub = stub().await?;
    let nodes = three_nodes(&stub).set("libra.scheduler.slots", 1);
    let mut cluster = nodes
        .set("libra.results.retention-statements", 1)
        .start()
        .await?;
    let (api, slow) = (cluster.api(1)?, sql("delay_ms=1500"));
    let run = || api.run("default", &slow, TIME_LIMIT);
    let (_, second) = tokio::try_join!(run(), run())?;
    assert_succeeded(&second);
    let longest_wait =
        async |api: &Api| overview_between(api, "Queue time. default: up to ", "\"").await;
    let expected = longest_wait(api).await?;
    cluster.kill9(2)?;
    cluster.restart(2).await?;
    cluster.wait_ready().await?;
    for api in cluster.apis() {
        assert_eq!(longest_wait(&api).await?, expected);
    }
    Ok(())
}
