//! Concurrent clients. Each begins its next statement when the previous one has ended.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, State, Statement, Submit};
use reqwest::Method;
use tokio::task::JoinSet;

/// Time limit of a statement.
const LIMIT: Duration = Duration::from_secs(900);

/// Runs `SELECT 1` in the default session, and reads its row.
pub(super) async fn select_one(api: &Api) -> Result<()> {
    let request = api.request(
        Method::POST,
        "sessions/default/statements?wait=60&rows=1000",
    );
    let request = request.json(&Submit::sql("SELECT 1"));
    let mut statement: Statement = api.send(request).await?.json(&[200, 202])?;
    if !statement.state.has_ended() {
        statement = api.ended(&statement.job_id, LIMIT).await?;
    }
    ensure!(statement.state == State::Succeeded, "{statement:?}");
    Ok(())
}

/// Runs [`select_one`] in concurrent clients during `span`, on all nodes in turn. Returns the throughput in
/// statements per second.
pub(super) async fn per_second(nodes: &[Api], clients: usize, span: Duration) -> Result<f64> {
    let sent = Arc::new(AtomicUsize::new(0));
    let begun = Instant::now();
    let mut running = JoinSet::new();
    for _ in 0..clients {
        let (nodes, sent) = (nodes.to_vec(), Arc::clone(&sent));
        running.spawn(async move {
            while begun.elapsed() < span {
                let turn = sent.fetch_add(1, Ordering::Relaxed);
                select_one(&nodes[turn % nodes.len()]).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(client) = running.join_next().await {
        client??;
    }
    Ok(sent.load(Ordering::Relaxed) as f64 / begun.elapsed().as_secs_f64())
}

/// Parses a time in seconds from the command line.
pub(super) fn seconds(text: &str) -> Result<Duration> {
    Ok(Duration::try_from_secs_f64(text.parse()?)?)
}
