//! `libra-bench flood`: one user takes all they can get of a coordinator with the stub. Measures what the others notice,
//! and the memory of the coordinator.
//!
//! **Invariant:** the flood has a processor core of its own. Coordinator, stub and the measuring clients share another.

use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::figures::quantile;
use libra_tests::flood::{Size, Target, pause_pool};
use libra_tests::harness::{
    Api, GroupProcess, Libra, built_binary, create_token, sleep_for, until,
};
use libra_tests::scene::{TIME_LIMIT, stub};
use reqwest::Method;
use serde_json::json;

use super::clients::seconds;
use super::process;
use super::report::{Goal, Report};

const ADMIN: &str = "a-token-for-this-benchmark-only";
const CORE: &str = "0";
const CORE_OF_FLOOD: &str = "1";
const ALONE: &str = "alone";
const FLOODED: &str = "flooded";
/// The others' response time during the flood, compared with the time without it.
const MAX_RATIO: Goal = Goal::AtMost(2.0);
const NO_ERRORS: Goal = Goal::AtMost(0.0);
/// Maximum memory of the coordinator, in MB.
const MAX_PEAK_MB: Goal = Goal::AtMost(1_000.0);

/// How much is measured, and the size of the flood.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Seconds of each measurement.
    #[arg(long = "seconds", default_value = "30", value_parser = seconds)]
    pub span: Duration,
    /// Seconds from the start of the flood to the measurement.
    #[arg(long, default_value = "20", value_parser = seconds)]
    pub build_up: Duration,
    #[command(flatten)]
    pub size: Size,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or the flood is not refused anything.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("flood")?;
    // The processes that are started from now on stay on this core too.
    let me = std::process::id().to_string();
    let pinned = Command::new("taskset").args(["-acp", CORE, &me]).output()?;
    ensure!(pinned.status.success(), "{pinned:?}");
    let stub = stub().await?;
    let node = Libra::on(stub.connection_string())
        .set("libra.security.authentication", "token")
        .env("LIBRA_BOOTSTRAP_TOKEN", ADMIN)
        .start()
        .await?;
    let token = create_token(&node, ADMIN, "ann", None).await?;
    let target = Target::of(&node, &create_token(&node, ADMIN, "flood", None).await?)?;
    pause_pool(&node, ADMIN).await?;

    let base = node.api.base();
    let _warm_up = measure(base, &token, Duration::from_secs(2)).await?;
    let alone = measure(base, &token, options.span).await?;
    let folder = tempfile::tempdir()?;
    let _flood = GroupProcess::start(
        "flood",
        command(&target, &options.size)?,
        &folder.path().join("log"),
    )?;
    sleep_for(options.build_up).await;
    until("the flood to reach its share", TIME_LIMIT, || async {
        let request = node.api.request(Method::GET, "me");
        let reply = node.api.send(request.bearer_auth(&target.token)).await?;
        Ok(reply.status == 429)
    })
    .await?;
    let flooded = measure(base, &token, options.span).await?;

    let mut errors = 0;
    for (side, measured) in [(ALONE, &alone), (FLOODED, &flooded)] {
        for (name, share) in [("p50", 0.5), ("p99", 0.99)] {
            let value = quantile(&measured.taken_ms, share);
            report.row(&format!("statement, {name}"), 0, side, value, "ms");
        }
        errors += measured.errors.len();
        report.tables.extend(measured.errors.first().cloned());
    }
    let p99 = |side| quantile(&report.values("statement, p99", side), 1.0);
    let ratio = p99(FLOODED) / p99(ALONE);
    report.judge("p99 with the flood, to without", ratio, "", MAX_RATIO);
    let errors = f64::from(u32::try_from(errors)?);
    report.judge("errors of others", errors, "", NO_ERRORS);
    let peak = process::memory(node.coordinator()?)?.peak;
    report.judge("peak memory of the coordinator", peak, "MB", MAX_PEAK_MB);
    report.end()
}

/// The program that floods, on its own core.
fn command(target: &Target, size: &Size) -> Result<Command> {
    let mut command = Command::new("taskset");
    command.args(["-c", CORE_OF_FLOOD]);
    command
        .arg(built_binary("libra-chaos", "libra-tests")?)
        .arg("flood");
    command.args(["--http", &target.http.to_string()]);
    command.args(["--connect", &target.connect.to_string()]);
    command.args(["--token", &target.token]);
    for (name, count) in [
        ("--requests", size.requests),
        ("--streams", size.streams),
        ("--silent", size.silent),
        ("--sessions", size.sessions),
        ("--plans", size.plans),
        ("--plan-mb", size.plan_mb),
    ] {
        command.args([name, &count.to_string()]);
    }
    Ok(command)
}

#[derive(Debug, Default)]
struct Measured {
    taken_ms: Vec<f64>,
    errors: Vec<String>,
}

/// Runs small statements during `span`, one after another, each on a connection of its own.
async fn measure(base: &str, token: &str, span: Duration) -> Result<Measured> {
    let mut measured = Measured::default();
    let begun = Instant::now();
    while begun.elapsed() < span {
        let api = Api::new(base)?;
        let request = api
            .request(Method::POST, "sessions/default/statements?wait=10")
            .bearer_auth(token)
            .json(&json!({"code": "SELECT 1"}));
        let sent = Instant::now();
        let reply = api.send(request).await;
        measured.taken_ms.push(sent.elapsed().as_secs_f64() * 1e3);
        match reply {
            Ok(reply) if reply.status == 200 => {}
            Ok(reply) => measured.errors.push(reply.text()),
            Err(error) => measured.errors.push(format!("{error:#}")),
        }
    }
    Ok(measured)
}
