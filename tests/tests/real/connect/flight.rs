//! Arrow Flight SQL: ADBC, pandas, polars, DuckDB and SQLAlchemy.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use arrow_flight::sql::client::FlightSqlServiceClient;
use libra_tests::harness::{Cluster, Libra, Marker, SharedSpark, State};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::{interval, timeout};
use tonic::transport::Endpoint;

use super::clients::{file, program, spawn};
use super::{FOR_EVER_MS, statement_with};
use crate::common::{TIME_LIMIT, coordinator, output_of};

/// Number of rows of 1 KB: two parts of 45 MB. Each is larger than the network buffers of a client that does not read.
const ROWS: u64 = 90_000;

/// Number of rows of 60 bytes: 300 MB. Libra stores a fifth of them.
const LONG_ROWS: u64 = 5_000_000;
/// Maximum memory growth of a coordinator that forwards this result.
const MAX_MEMORY_GROWTH_MB: f64 = 100.0;

/// Runs the function `what` of `flight.py` against a node.
fn script(what: &str, node: &Libra, more: &[&str]) -> Result<std::process::Command> {
    let mut script = program("python")?;
    let address = format!("127.0.0.1:{}", node.flight());
    script
        .arg(file("flight.py"))
        .args([what, &address])
        .args(more);
    Ok(script)
}

async fn run_script(what: &str, node: &Libra, more: &[&str]) -> Result<()> {
    output_of(script(what, node, more)?, TIME_LIMIT)
        .await
        .map(drop)
}

#[tokio::test]
async fn real_flight_supports_every_type_in_results_and_parameters() -> Result<()> {
    let (_, libra) = coordinator().await?;
    run_script("types", &libra, &[]).await?;
    run_script("column_metadata", &libra, &[]).await?;
    run_script("parameters", &libra, &[]).await
}

fn long_query(rows: u64, marker: Marker) -> String {
    format!("SELECT id, repeat('x', 48) AS text FROM range(0, {rows}, 1, 20) WHERE id != {marker}")
}

fn resident_mb(libra: &Libra) -> Result<f64> {
    let pid = libra.pid().context("libra does not run")?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|rest| rest.trim().strip_suffix(" kB"));
    Ok(kib.context("no VmRSS")?.parse::<f64>()? * 1024.0 / 1e6)
}

#[tokio::test]
async fn long_real_flight_streams_five_million_rows_with_bounded_coordinator_memory() -> Result<()>
{
    let spark = SharedSpark::find()?;
    let limited = Libra::on(&spark.address).set("libra.results.max-rows", 1_000_000);
    let libra = limited.start().await?;
    let (whole, begun) = (Marker::new(), Marker::new());
    let query = long_query(LONG_ROWS, whole);
    let reads = script("long", &libra, &[&query, &LONG_ROWS.to_string()])?;
    let before = resident_mb(&libra)?;
    let mut reading = Box::pin(output_of(reads, TIME_LIMIT));
    let (mut clock, mut most) = (interval(Duration::from_millis(50)), before);
    loop {
        tokio::select! {
            printed = &mut reading => break drop(printed?),
            _ = clock.tick() => most = most.max(resident_mb(&libra)?),
        }
    }
    println!("{LONG_ROWS} rows: {before:.0} MB before, at most {most:.0} MB");
    assert!(
        most - before < MAX_MEMORY_GROWTH_MB,
        "{before} MB, then {most} MB"
    );
    let statement = statement_with(&libra.api, whole, |it| it.state.has_ended()).await?;
    assert_eq!(statement.state, State::Succeeded);

    // A client that disconnects early frees the slot.
    run_script("some", &libra, &[&long_query(LONG_ROWS, begun)]).await?;
    let statement = statement_with(&libra.api, begun, |it| it.state.has_ended()).await?;
    assert_eq!(statement.error_class(), Some("LIBRA_LIMIT_EXCEEDED"));
    Ok(())
}

#[tokio::test]
async fn long_real_database_and_data_frame_clients_work_over_flight() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let marker = Marker::new();
    let table = format!("flight_{marker}");
    run_script("database", &libra, &[&table]).await?;
    let all = libra.api.statements("limit=1000").await?.statements;
    let created = all.iter().find(|it| it.code.starts_with("CREATE VIEW"));
    let created = created.context("no view was created")?;
    assert_eq!(
        (&*created.pool, created.state),
        ("interactive", State::Succeeded)
    );
    run_script("frames", &libra, &[&table]).await?;
    Ok(())
}

/// The nodes advertise 127.0.0.1. A client that connected to another host name may be unable to reach that, so
/// it gets no addresses.
async fn check_advertised_locations(node: &Libra) -> Result<()> {
    for (host, expected) in [("127.0.0.1", 4), ("localhost", 0)] {
        let endpoint = Endpoint::from_shared(format!("http://{host}:{}", node.flight()))?;
        let mut driver = FlightSqlServiceClient::new(endpoint.connect().await?);
        let info = driver.execute("SELECT 1".to_owned(), None).await?;
        let places = &info.endpoint[0].location;
        assert_eq!(places.len(), expected, "{host}: {places:?}");
    }
    Ok(())
}

#[tokio::test]
async fn long_real_a_flight_download_fails_over_when_its_coordinator_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let builder = Cluster::on(&spark.address);
    let mut cluster = builder
        .set("libra.results.replicas", 3)
        .set("libra.results.max-rows", ROWS)
        .start()
        .await?;
    // At least one of these nodes does not run the statement itself.
    for node in [2, 3] {
        let query = long_query(3 * ROWS, Marker::new());
        run_script(
            "long",
            cluster.node(node)?,
            &[&query, &(3 * ROWS).to_string()],
        )
        .await?;
    }
    check_advertised_locations(cluster.node(1)?).await?;
    let marker = Marker::new();
    let query = format!(
        "SELECT id, repeat(sha2(CAST(id AS STRING), 256), 16) AS text FROM range(0, {ROWS}, 1, 60) \
         WHERE id != {marker}"
    );
    let command = script(
        "interrupted",
        cluster.node(1)?,
        &[&query, &ROWS.to_string()],
    )?;
    let mut client = tokio::process::Command::from(command)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()?;
    let mut said = BufReader::new(client.stdout.take().context("no output")?).lines();
    let reading = timeout(TIME_LIMIT, said.next_line()).await??;
    assert_eq!(reading.as_deref(), Some("reading"));
    cluster.kill9(1)?;
    client
        .stdin
        .take()
        .context("no input")?
        .write_all(b"\n")
        .await?;
    let status = timeout(TIME_LIMIT, client.wait()).await??;
    ensure!(status.success(), "the client failed");
    spark.rest.ran(marker, 1).await
}

#[tokio::test]
async fn real_a_flight_query_is_cancelled_when_its_client_is_killed() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let (abandoned, cancelled) = (Marker::new(), Marker::new());
    let waiting = |marker: Marker| script("waiting", &libra, &[&marker.sleeping(FOR_EVER_MS)]);
    let mut killed = spawn(waiting(abandoned)?)?;
    let told = tokio::spawn(output_of(waiting(cancelled)?, TIME_LIMIT));
    let running = |it: &libra_tests::harness::Statement| it.state == State::Running;
    statement_with(&libra.api, abandoned, running).await?;
    killed.kill()?;
    statement_with(&libra.api, abandoned, |it| it.state == State::Cancelled).await?;
    let statement = statement_with(&libra.api, cancelled, running).await?;
    let (session, job) = (&statement.session_id, &statement.job_id);
    libra.api.cancel(session, job).await?;
    told.await?.map(drop)
}
