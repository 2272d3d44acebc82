//! `libra-bench limits`: the time of a cancel, of a long poll, of a pool's limits, and of answers without a quorum.
//!
//! Tests check what these answers say. They do not limit the time, because they share the machine.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use libra_tests::figures::quantile;
use libra_tests::harness::{State, until};
use libra_tests::scene::{TIME_LIMIT, sql, stub, three_nodes, until_running};
use reqwest::Method;
use serde_json::json;

use super::report::{Goal, Report};

const CANCEL: &str = "cancel of a running statement";
const POLL: &str = "from the first node to the last that ends a long poll";
const RUN_LIMIT: &str = "stop of a statement over maxRunSeconds";
const READ_LIMIT: &str = "stop of a statement over maxReadBytes";
const REFUSAL: &str = "503 without a quorum";
const STALE: &str = "stale read without a quorum";
/// Limits at p99, in ms. A request may wait 2 s for a leader before it is refused.
const LIMITS: [(&str, f64); 6] = [
    (CANCEL, 100.0),
    (POLL, 700.0),
    (RUN_LIMIT, 3_000.0),
    (READ_LIMIT, 3_000.0),
    (REFUSAL, 2_700.0),
    (STALE, 500.0),
];

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Statements that are cancelled.
    #[arg(long, default_value = "200")]
    pub cancels: std::num::NonZeroUsize,
}

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or an answer is wrong.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("limits")?;
    let mut note = |measure, begun: Instant| {
        report.next_row(measure, "libra", begun.elapsed().as_secs_f64() * 1e3, "ms");
    };
    let stub = stub().await?;
    // With this list, the stub answers as Libra's plug-in does.
    let operations = |list| stub.configure(json!({"operations": {"next": 1, "operations": list}}));
    operations(json!({})).await?;
    let mut cluster = three_nodes(&stub).start().await?;
    for api in cluster.apis().iter().cycle().take(options.cancels.get()) {
        let running = api.submit("default", &sql("hang")).await?;
        until_running(&stub, &running).await?;
        let begun = Instant::now();
        api.cancel("default", &running.job_id).await?;
        let ended = api.ended(&running.job_id, TIME_LIMIT).await?;
        note(CANCEL, begun);
        ensure!(ended.state == State::Cancelled, "{ended:?}");
    }
    let apis = cluster.apis();
    for api in &apis {
        let job = api.submit("default", &sql("delay_ms=500")).await?.job_id;
        let path = format!("statements/{job}?wait=30");
        let replies = try_join_all(apis.iter().map(|api| api.get(&path))).await?;
        let first = replies.iter().map(|reply| reply.at).min();
        note(POLL, first.context("no node")?);

        for (measure, limit) in [(RUN_LIMIT, "maxRunSeconds"), (READ_LIMIT, "maxReadBytes")] {
            let pool = json!({"weight": 1, "minShare": 0, "schedulingMode": "FAIR", limit: 1});
            let put = api.request(Method::PUT, &format!("pools/{limit}"));
            api.send(put.json(&pool)).await?.expect(&[200, 201])?;
            let mut exceeded = Instant::now() + Duration::from_secs(1);
            let running = api.submit("default", &sql("hang").pool(limit)).await?;
            if measure == READ_LIMIT {
                until_running(&stub, &running).await?;
                operations(json!({&running.operation_id: {"readBytes": 2}})).await?;
                exceeded = Instant::now();
            }
            let ended = api.ended(&running.job_id, TIME_LIMIT).await?;
            note(measure, exceeded);
            let class = ended.error_class();
            ensure!(class == Some("LIBRA_LIMIT_EXCEEDED"), "{ended:?}");
        }
    }
    let leader = cluster.leader().await?;
    cluster.kill9(leader)?;
    cluster.kill9(cluster.running()[0])?;
    let api = cluster.any()?;
    until("the node to miss its quorum", TIME_LIMIT, || async {
        Ok(!api.ready().await)
    })
    .await?;
    for path in ["sessions", "statements"] {
        let begun = Instant::now();
        api.get(path).await?.problem(503)?;
        note(REFUSAL, begun);
        let begun = Instant::now();
        api.try_submit("default", &sql("rows=1"), 0)
            .await?
            .problem(503)?;
        note(REFUSAL, begun);
        let begun = Instant::now();
        api.get(&format!("{path}?stale=true"))
            .await?
            .expect(&[200])?;
        note(STALE, begun);
    }
    for (measure, limit) in LIMITS {
        let p99 = quantile(&report.values(measure, "libra"), 0.99);
        report.judge(format!("{measure}, p99"), p99, "ms", Goal::AtMost(limit));
    }
    report.end()
}
