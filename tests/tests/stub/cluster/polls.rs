//! Long polls and event streams on nodes that do not own the session.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Reply, State};
use reqwest::Method;
use serde_json::json;
use tokio::time::timeout;

use super::{assert_succeeded, sql, stub, three_nodes, until_running};

/// A client that nobody wakes gets its answer after this time, in seconds.
const WAIT: u64 = 40;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_poll_on_any_node_returns_when_the_statement_ends() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).start().await?;
    let (apis, before_the_wait_ends) = (cluster.apis(), Duration::from_secs(WAIT / 2));
    for api in &apis {
        let running = api.submit("default", &sql("delay_ms=1500")).await?;
        let path = format!("statements/{}?wait={WAIT}", running.job_id);
        let polls = try_join_all(apis.iter().map(|api| api.get(&path)));
        for reply in timeout(before_the_wait_ends, polls).await?? {
            assert_succeeded(&reply.json(&[200])?);
        }
        let submit = sql("delay_ms=300");
        let submitted = timeout(
            before_the_wait_ends,
            api.try_submit("default", &submit, WAIT),
        );
        assert_succeeded(&submitted.await??.json(&[200])?);
    }
    Ok(())
}

/// Name and id of each event in a stream that has ended.
fn events(reply: &Reply) -> Vec<(String, String)> {
    let text = reply.text();
    let blocks = text.split("\n\n").filter(|block| block.contains("event:"));
    let field = |block: &str, name: &str| {
        let mut lines = block.lines();
        let found = lines.find_map(|line| line.strip_prefix(name));
        found.unwrap_or_default().trim().to_owned()
    };
    blocks
        .map(|block| (field(block, "event:"), field(block, "id:")))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_stream_can_be_read_and_resumed_on_every_node() -> Result<()> {
    let stub = stub().await?;
    stub.configure(json!({"progress_interval_ms": 100})).await?;
    let cluster = three_nodes(&stub).start().await?;
    let owner = cluster.owner_of("default").await?;
    let api = cluster.api(owner)?;
    let running = api.submit("default", &sql("delay_ms=5000")).await?;
    until_running(&stub, &running).await?;
    let path = format!("sessions/default/statements/{}/events", running.job_id);
    let apis = cluster.apis();
    let replies = try_join_all(apis.iter().map(|api| api.get(&path))).await?;
    let streams: Vec<_> = replies.iter().map(events).collect();
    for (id, stream) in cluster.ids().into_iter().zip(&streams) {
        let names: Vec<_> = stream.iter().map(|(name, _)| name.as_str()).collect();
        ensure!(names.contains(&"progress"), "node {id}: {names:?}");
        ensure!(names.last() == Some(&"end"), "node {id}: {names:?}");
        ensure!(names.iter().filter(|name| **name == "end").count() == 1);
    }
    // A client that resumes its stream at another node gets no event twice.
    let (_, last) = streams[0].first().context("no event")?;
    for id in cluster.ids() {
        let api = cluster.api(id)?;
        let request = api
            .request(Method::GET, &path)
            .header("Last-Event-ID", last);
        let resumed = events(&api.send(request).await?);
        ensure!(
            resumed.last().is_some_and(|(name, _)| name == "end"),
            "node {id}: {resumed:?}"
        );
        ensure!(
            resumed.iter().all(|(_, id)| id != last),
            "node {id} tells {last} again"
        );
    }
    let ended = cluster.api(1)?.statement(&running.job_id).await?;
    assert_eq!(ended.state, State::Succeeded);
    Ok(())
}
