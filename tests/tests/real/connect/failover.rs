//! A notebook uses one of three coordinators. That coordinator is killed, and the cell continues at another.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Cluster, ClusterBuilder, Marker, SharedSpark, Signal, SparkServer, State, sleep_for, until,
};
use serde_json::json;

use super::clients::{Notebook, first_id};
use super::{occupy_slot, statement_with};
use crate::common::TIME_LIMIT;

/// Number of rows of 1 KB: much more than the flow-control window of `notebook.py`.
const ROWS: u64 = 60_000;

/// Long enough for a kill in the middle, even on a busy machine.
const SLEEP_MS: u64 = 10_000;

/// Starts the cluster, and a notebook at its first node.
async fn start_with_notebook(builder: ClusterBuilder) -> Result<(Cluster, Notebook)> {
    let cluster = builder.start().await?;
    let mut notebook = Notebook::at_any(&cluster, &[1, 2, 3])?;
    notebook.run("spark.sql('SELECT 1').collect()").await?;
    Ok((cluster, notebook))
}

#[tokio::test]
async fn real_a_query_and_a_write_continue_after_their_coordinator_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let (mut cluster, mut reader) = start_with_notebook(Cluster::on(&spark.address)).await?;
    let mut writer = Notebook::at_any(&cluster, &[1, 2, 3])?;
    let (read, written) = (Marker::new(), Marker::new());
    let table = format!("failover_{written}");
    let create = format!("spark.sql('CREATE TABLE {table} (id BIGINT, slept STRING)')");
    writer.run(&create).await?;

    reader.begin(&first_id(&read.sleeping(SLEEP_MS))).await?;
    let insert = format!("INSERT INTO {table} {}", written.sleeping(SLEEP_MS));
    writer.begin(&format!("spark.sql(\"{insert}\")")).await?;
    for marker in [read, written] {
        spark.rest.until_running(marker, TIME_LIMIT).await?;
    }
    cluster.kill9(1)?;
    assert_eq!(reader.value().await?, json!(read.number()));
    writer.value().await?;
    spark.rest.ran(read, 1).await?;
    let rows = format!("spark.table('{table}').count()");
    assert_eq!(writer.run(&rows).await?, json!(1));
    Ok(())
}

#[tokio::test]
async fn long_real_a_query_continues_after_a_spark_pause_breaks_its_connection() -> Result<()> {
    let spark = SparkServer::builder().with_plugin().start().await?;
    let (_cluster, mut notebook) = start_with_notebook(Cluster::on(&spark.address())).await?;
    let (marker, rest) = (Marker::new(), spark.rest()?);
    notebook.begin(&first_id(&marker.sleeping(60_000))).await?;
    rest.until_running(marker, TIME_LIMIT).await?;
    // The client releases the reports of progress, of which Spark sends one every 2 s.
    sleep_for(Duration::from_secs(6)).await;
    spark.signal(Signal::STOP)?;
    sleep_for(Duration::from_secs(35)).await;
    spark.signal(Signal::CONT)?;
    assert_eq!(notebook.value().await?, json!(marker.number()));
    rest.ran(marker, 1).await
}

#[tokio::test]
async fn real_a_download_continues_after_its_coordinator_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let (mut cluster, mut notebook) = start_with_notebook(Cluster::on(&spark.address)).await?;
    let marker = Marker::new();
    let query = format!(
        "SELECT id, repeat(sha2(CAST(id AS STRING), 256), 16) AS text \
         FROM range(0, {ROWS}, 1, 60) WHERE id != {marker}"
    );
    let begin = format!("rows = spark.sql('{query}').toLocalIterator(); next(rows).id");
    notebook.run(&begin).await?;
    // Then Spark has filled the client's window, and is further ahead of it than the 10 MB that plain Spark keeps.
    until("Spark to compute all rows", TIME_LIMIT, || async {
        let all = spark.rest.executions_of(marker).await?;
        Ok(all.iter().any(|execution| execution.status == "COMPLETED"))
    })
    .await?;
    let statement = statement_with(cluster.api(2)?, marker, |_| true).await?;
    assert_eq!(statement.state, State::Running, "killed too late");
    cluster.kill9(1)?;
    let rest = notebook.run("[row.id for row in rows]").await?;
    let expected: Vec<u64> = (1..ROWS).collect();
    ensure!(rest == json!(expected), "rows are missing, or there twice");
    spark.rest.ran(marker, 1).await
}

#[tokio::test]
async fn real_a_queued_query_runs_after_its_coordinator_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let builder = Cluster::on(&spark.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.express-slots", 0);
    let (mut cluster, mut notebook) = start_with_notebook(builder).await?;
    let slot = occupy_slot(cluster.api(2)?).await?;
    let marker = Marker::new();
    let query = format!("SELECT id FROM {}", marker.relation());
    notebook.begin(&first_id(&query)).await?;
    statement_with(cluster.api(2)?, marker, |it| it.state == State::Queued).await?;
    cluster.kill9(1)?;
    until("the slot to be free", TIME_LIMIT, || async {
        Ok(cluster.api(2)?.cancel("default", &slot).await.is_ok())
    })
    .await?;
    assert_eq!(notebook.value().await?, json!(marker.number()));
    spark.rest.ran(marker, 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_no_cell_fails_or_runs_twice_while_coordinators_are_killed() -> Result<()> {
    libra_tests::scenarios::run("connect --short")
        .await?
        .passed()
}
