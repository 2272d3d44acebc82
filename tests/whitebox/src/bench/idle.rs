//! `libra-bench idle`: measures the memory of many idle sessions, with the stub.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use reqwest::Method;
use serde_json::json;

use super::clients::{all, seconds};
use super::process;
use super::report::{Goal, Report};
use libra_tests::harness::{Libra, SessionList, SessionState, until};
use libra_tests::scene::stub;

const MAX_IDLE_MB: Goal = Goal::AtMost(256.0);
/// Number of sessions that are created at the same time.
const PARALLEL_CREATES: usize = 64;
const OPEN_WITHIN: Duration = Duration::from_secs(600);
const PAGE_SIZE: usize = 1000;
/// Interval of memory measurements. Memory shrinks slowly, because channels are closed after an
/// idle minute.
const MEASURE_INTERVAL: Duration = Duration::from_secs(5);

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Idle sessions.
    #[arg(long, default_value_t = 10_000)]
    pub sessions: usize,
    /// Seconds that memory may settle after the last session is open.
    #[arg(long, default_value = "130", value_parser = seconds)]
    pub settle: Duration,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("idle")?;
    let stub = stub().await?;
    let sessions = options.sessions;
    let libra = Libra::on(stub.connection_string())
        .set("libra.session.mode", "ISOLATED")
        .set("libra.session.max-sessions", sessions)
        .start()
        .await?;
    let pid = libra.pid().context("libra does not run")?;
    let empty = process::memory(pid)?.resident;
    report.row("memory without sessions", 0, "libra", empty, "MB");
    let begun = Instant::now();
    all(sessions, PARALLEL_CREATES, |n| make(&libra, n)).await?;
    until("all sessions to be open", OPEN_WITHIN, || async {
        Ok(idle(&libra).await? == sessions)
    })
    .await?;
    let took = begun.elapsed().as_secs_f64();
    report.figure(format!("{sessions} sessions opened in"), took, "s");
    let settled = settle(pid, options.settle, &mut report).await?;
    ensure!(idle(&libra).await? == sessions, "sessions were lost");
    report.figure("peak memory", process::memory(pid)?.peak, "MB");
    report.judge(
        format!("memory with {sessions} idle sessions"),
        settled,
        "MB",
        MAX_IDLE_MB,
    );
    report.end()
}

async fn make(libra: &Libra, n: usize) -> Result<()> {
    let body = json!({"sessionId": format!("idle-{n}")});
    let request = libra.api.request(Method::POST, "sessions").json(&body);
    libra.api.send(request).await?.expect(&[201])?;
    Ok(())
}

/// Number of open, idle sessions.
async fn idle(libra: &Libra) -> Result<usize> {
    let (mut idle, mut after) = (0, String::new());
    loop {
        let path = format!("sessions?limit={PAGE_SIZE}{after}");
        let page: SessionList = libra.api.get(&path).await?.json(&[200])?;
        let fitting = page
            .sessions
            .iter()
            .filter(|s| s.state == SessionState::Idle);
        idle += fitting.count();
        match page.next {
            Some(next) => after = format!("&after={next}"),
            None => return Ok(idle),
        }
    }
}

/// Records the memory during `span`. Returns the last value.
async fn settle(pid: u32, span: Duration, report: &mut Report) -> Result<f64> {
    let begun = Instant::now();
    let mut turn = 0;
    loop {
        let resident = process::memory(pid)?.resident;
        report.row("memory with idle sessions", turn, "libra", resident, "MB");
        if begun.elapsed() >= span {
            return Ok(resident);
        }
        tokio::time::sleep(MEASURE_INTERVAL).await;
        turn += 1;
    }
}
