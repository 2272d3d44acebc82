//! Clients that read results slowly, stop reading, or vanish. They cost little memory, and what they used is freed.
//!
//! **Invariant:** the result is much larger than the memory limit for all readers together.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Libra, Submit, until};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use crate::support::one_node;

const TIME_LIMIT: Duration = Duration::from_secs(60);
const READERS: usize = 50;
/// 200 000 rows of 258 bytes: 50 MB, in batches of a quarter of a megabyte.
const BIG: &str = "/* stub: rows=200000 row_bytes=250 batch_rows=1000 */ SELECT 1";
const BIG_BYTES: usize = 50_000_000;
/// Maximum memory growth with 50 readers at once: a few batches each, not the whole result.
const MAX_MEMORY_GROWTH_MB: f64 = 150.0;

const STREAMS_METRIC: &str = "libra.http.streams";
const REQUESTS_METRIC: &str = "http.server.requests.active";

/// Sends a request over a connection with a small receive buffer, and reads nothing yet.
async fn send_request(libra: &Libra, path: &str, accept: &str) -> Result<TcpStream> {
    let base = libra.api.base();
    let address = base.strip_prefix("http://").context("no address")?;
    let socket = TcpSocket::new_v4()?;
    socket.set_recv_buffer_size(4_096)?;
    let mut stream = socket.connect(address.parse()?).await?;
    let head =
        format!("GET /api/v1/{path} HTTP/1.1\r\nHost: localhost\r\nAccept: {accept}\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    Ok(stream)
}

/// Sends a request, and reads the first KiB of the response.
async fn start_reading(libra: &Libra, path: &str, accept: &str) -> Result<TcpStream> {
    let mut stream = send_request(libra, path, accept).await?;
    let mut first = [0; 1_024];
    tokio::time::timeout(TIME_LIMIT, stream.read_exact(&mut first)).await??;
    ensure!(
        first.starts_with(b"HTTP/1.1 200 "),
        "{}",
        first.escape_ascii()
    );
    Ok(stream)
}

/// Starts readers that use both formats.
async fn start_readers(libra: &Libra, job: &str) -> Result<Vec<TcpStream>> {
    let path = format!("statements/{job}/result");
    let forms = ["application/vnd.apache.arrow.stream", "text/csv"];
    let readers = (0..READERS).map(|n| start_reading(libra, &path, forms[n % forms.len()]));
    try_join_all(readers).await
}

async fn metric(libra: &Libra, name: &str) -> Result<f64> {
    let path = format!("/actuator/metrics/{name}");
    let view: Value = libra.api.get(&path).await?.json(&[200])?;
    view["measurements"][0]["value"]
        .as_f64()
        .context("no value")
}

async fn until_metric(libra: &Libra, name: &str, wanted: f64) -> Result<()> {
    until(&format!("{name} to be {wanted}"), TIME_LIMIT, || async {
        Ok(metric(libra, name).await? <= wanted)
    })
    .await
}

/// `field` is `VmRSS:` for the present memory, and `VmHWM:` for its peak.
fn memory_mb(libra: &Libra, field: &str) -> Result<f64> {
    let pid = libra.pid().context("libra does not run")?;
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix(field));
    let kib = line.and_then(|rest| rest.trim().strip_suffix(" kB"));
    Ok(kib.context("no such field")?.parse::<f64>()? * 1024.0 / 1e6)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_stays_bounded_when_readers_stall() -> Result<()> {
    let (_stub, libra) = one_node(&[("libra.limits.stalled-reader-seconds", "10")]).await?;
    let job = libra
        .api
        .run("default", &Submit::sql(BIG), TIME_LIMIT)
        .await?
        .job_id;
    ensure!(libra.api.arrow(&job).await?.len() > BIG_BYTES);
    let before = memory_mb(&libra, "VmRSS:")?;

    let stalled = start_readers(&libra, &job).await?;
    assert_eq!(metric(&libra, STREAMS_METRIC).await?, READERS as f64);
    let grown = memory_mb(&libra, "VmRSS:")? - before;
    println!("{READERS} stalled readers: {grown:.1} MB over {before:.1} MB");
    assert!(grown < MAX_MEMORY_GROWTH_MB, "{grown} MB");
    until_metric(&libra, STREAMS_METRIC, 0.0).await?;
    drop(stalled);

    // Readers that vanish give their streams back too.
    drop(start_readers(&libra, &job).await?);
    until_metric(&libra, STREAMS_METRIC, 0.0).await?;

    // A reader that does not stop gets all its rows.
    let path = format!("statements/{job}/result?limit=20000");
    let mut reader = start_reading(&libra, &path, "text/csv").await?;
    let (mut total, mut buffer) = (0, vec![0; 64 << 10]);
    loop {
        let read = tokio::time::timeout(TIME_LIMIT, reader.read(&mut buffer)).await??;
        total += read;
        if read == 0 || buffer[..read].ends_with(b"\r\n0\r\n\r\n") {
            break;
        }
    }
    assert!(total > 5_000_000, "{total} bytes");
    Ok(())
}

/// Lets 200 clients ask for one large cell in all formats, half of them while its statement runs. Returns the
/// node's peak memory in MB.
async fn stall_on_a_cell(cell_bytes: usize, limit: &str) -> Result<f64> {
    let (_stub, libra) = one_node(&[("libra.limits.response-bytes", limit)]).await?;
    let run = async |code: &str| {
        libra
            .api
            .run("default", &Submit::sql(code), TIME_LIMIT)
            .await
    };
    let cell = format!("/* stub: rows=1 row_bytes={cell_bytes} delay_ms=1000 */ SELECT 1");
    let job = libra
        .api
        .submit("default", &Submit::sql(cell))
        .await?
        .job_id;
    let forms = [
        "application/vnd.apache.arrow.stream",
        "text/csv",
        "application/json",
    ];
    let ask = async |query: &str, forms: &[&str]| {
        let path = format!("statements/{job}/result{query}");
        try_join_all((0..100).map(|n| send_request(&libra, &path, forms[n % forms.len()]))).await
    };
    let mut stalled = ask("?follow=true", &forms[..2]).await?;
    libra.api.ended(&job, TIME_LIMIT).await?;
    stalled.extend(ask("", &forms).await?);
    let mut statuses = BTreeSet::new();
    for reader in &mut stalled {
        let mut status = [0; 12];
        tokio::time::timeout(TIME_LIMIT, reader.read_exact(&mut status)).await??;
        statuses.insert(status.escape_ascii().to_string());
    }
    assert_eq!(Vec::from_iter(statuses), ["HTTP/1.1 200", "HTTP/1.1 429"]);

    let other = run("/* stub: rows=4000 row_bytes=250 batch_rows=1000 */ SELECT 2").await?;
    ensure!(libra.api.arrow(&other.job_id).await?.len() > 1_000_000);
    let peak = memory_mb(&libra, "VmHWM:")?;
    drop(stalled);
    ensure!(libra.api.arrow(&job).await?.len() > cell_bytes);
    Ok(peak)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_of_a_large_cell_are_refused_beyond_the_limit_and_others_are_served() -> Result<()>
{
    let peak = stall_on_a_cell(10_000_000, "51MiB").await?;
    assert!(peak < 300.0, "{peak} MB");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_readers_of_a_cell_of_100_mb_keep_the_node_below_1_gb() -> Result<()> {
    let peak = stall_on_a_cell(100_000_000, "512MiB").await?;
    println!("200 stalled readers: at most {peak:.0} MB");
    assert!(peak < 1_000.0, "{peak} MB");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn abandoned_polls_and_unread_event_streams_are_released() -> Result<()> {
    let (_stub, libra) = one_node(&[]).await?;
    let hanging = Submit::sql("/* stub: hang */ SELECT 1");
    let job = libra.api.submit("default", &hanging).await?.job_id;

    let path = format!("statements/{job}?wait=60");
    let polls = (0..READERS).map(|_| send_request(&libra, &path, "application/json"));
    let polls = try_join_all(polls).await?;
    until("the polls to wait", TIME_LIMIT, || async {
        Ok(metric(&libra, REQUESTS_METRIC).await? > READERS as f64)
    })
    .await?;
    drop(polls);
    // The request for the metric counts itself.
    until_metric(&libra, REQUESTS_METRIC, 1.0).await?;

    let path = format!("statements/{job}/events");
    let unread = (0..READERS).map(|_| send_request(&libra, &path, "text/event-stream"));
    let mut unread = try_join_all(unread).await?;
    until("the streams to be open", TIME_LIMIT, || async {
        Ok(metric(&libra, STREAMS_METRIC).await? >= READERS as f64)
    })
    .await?;
    // Half of the clients disconnect. The others stay, but never read.
    unread.truncate(READERS / 2);
    until_metric(&libra, STREAMS_METRIC, (READERS / 2) as f64).await?;
    libra.api.cancel("default", &job).await?;
    until_metric(&libra, STREAMS_METRIC, 0.0).await?;
    drop(unread);
    Ok(())
}
