//! Writes to Iceberg that another extension of Spark takes over, so that their commit bypasses the plug-in.

use anyhow::{Result, ensure};
use serde_json::json;

use super::cancels::writes_rows;
use super::site::{ROWS, Rows, User, Write};
use crate::harness::{Lake, Libra, SparkServer, State};

/// Cancels one such write, and kills the server in the commit of another. `take_over` is the statement that makes the
/// extension take the writes of a session.
///
/// # Errors
/// If a row is doubled, or Libra claims to know an outcome that it cannot know.
pub async fn stop_writes_of_an_extension(
    lake: &Lake,
    spark: &mut SparkServer,
    node: &Libra,
    take_over: &str,
) -> Result<()> {
    let (user, proxy) = (User::of(node, "ann"), &lake.store.proxy);
    let table = user.create("taken_over", "iceberg").await?;
    let receipts = format!("SELECT 1 FROM {table}.snapshots WHERE summary['libra.attempt'] > ''");
    let receipts = user.run(&receipts).await?.rows();
    ensure!(receipts.len() == 1, "an ordinary write has no receipt");
    user.run(take_over).await?;

    let task = proxy.hold(writes_rows);
    let job = user.begin(&Write::Insert.sql(&table, 1)).await?;
    let task = task.await?;
    user.cancel(&job).await?;
    let cancelled = user.ended(&job).await?;
    drop(task);

    let commit = proxy
        .hold(|it| it.starts_with("POST ") && it.contains("/tables/") && !it.contains("/metrics"));
    let job = user.begin(&Write::Insert.sql(&table, 2)).await?;
    let commit = commit.await?;
    spark.kill()?;
    let status = commit.deliver().await;
    ensure!(
        status.as_deref() == Some("200"),
        "the commit got {status:?}"
    );
    spark.restart().await?;
    let killed = user.ended(&job).await?;

    let rows = user.rows(&table).await?;
    let once = Rows::from([(0, ROWS), (2, ROWS)]);
    ensure!(rows == once, "{table} has {rows:?} after {killed:?}");
    for ended in [cancelled, killed] {
        let is_unknown = ended.state == State::Failed && json!(ended.written) == "unknown";
        ensure!(is_unknown && ended.attempts == 1, "{ended:?}");
    }
    Ok(())
}
