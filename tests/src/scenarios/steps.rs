//! The clients, faults and queries that several scenarios share.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result};
use reqwest::RequestBuilder;
use serde::Deserialize;

use crate::fault_loop::Client;
use crate::harness::{Api, Cluster, GroupProcess, Reply, Submit, sleep_for, until};
use crate::report::Report;
use crate::rng::Rng;
use crate::scene::succeeded;

/// Sleeps for a random time below `max_ms`.
pub(super) async fn pause(rng: &mut Rng, max_ms: u64) {
    sleep_for(Duration::from_millis(rng.below(max_ms))).await;
}

/// Kills a node, and starts it again after a random time below `max_down_ms`.
pub(super) async fn kill_and_restart(
    cluster: &mut Cluster,
    id: u64,
    rng: &mut Rng,
    max_down_ms: u64,
) -> Result<()> {
    cluster.kill9(id)?;
    pause(rng, max_down_ms).await;
    cluster.restart(id).await
}

/// A program that works by itself, and prints a line `step OUTCOME` after each step.
impl Client for &GroupProcess {
    async fn step(&mut self, _: &mut Report) -> Result<()> {
        let program = *self;
        let before = printed_steps(program)?.len();
        until(
            "the next step of a program",
            Duration::from_secs(180),
            || async { Ok(printed_steps(program)?.len() > before) },
        )
        .await
        .with_context(|| program.tail(40))
    }
}

/// The outcome of each step that a program has printed.
pub(super) fn printed_steps(program: &GroupProcess) -> Result<Vec<String>> {
    let printed = program.printed()?;
    let steps = printed.lines().filter_map(|it| it.strip_prefix("step "));
    Ok(steps.map(str::to_owned).collect())
}

/// Adds the counts and the broken guarantees that a script has printed as its last line of JSON.
pub(super) fn add_outcome(printed: &str, report: &mut Report) -> Result<()> {
    #[derive(Deserialize)]
    struct Outcome {
        counts: BTreeMap<String, usize>,
        broken: Vec<String>,
    }
    let line = printed.lines().rfind(|line| line.starts_with('{'));
    let outcome: Outcome = serde_json::from_str(line.context("no outcome")?)?;
    for (name, count) in outcome.counts {
        report.add(name, count);
    }
    for guarantee in outcome.broken {
        report.broken(guarantee);
    }
    Ok(())
}

/// Sends a request. `None` if a client would send it again: there was no response, or one that asks for a retry.
pub(super) async fn try_send(api: &Api, request: RequestBuilder) -> Option<Reply> {
    let reply = api.send(request).await.ok()?;
    (!reply.status.is_server_error() && reply.status != 429).then_some(reply)
}

/// Counts the rows of a table for each value of its column `marker`.
pub(super) async fn count_markers(
    api: &Api,
    session: &str,
    table: &str,
    limit: Duration,
) -> Result<BTreeMap<String, u64>> {
    let code = format!(
        "SELECT CAST(marker AS STRING) AS name, count(*) AS times FROM {table} GROUP BY marker"
    );
    let counted = api.run(session, &Submit::sql(code), limit).await?;
    succeeded(&counted).with_context(|| format!("cannot read {table}"))?;
    let mut counts = BTreeMap::new();
    for (page, _) in api.pages(&counted.job_id, 1_000).await? {
        for row in page.rows.values() {
            let marker = row.first().and_then(|it| it.as_str());
            let times = row.get(1).and_then(number).context("no count")?;
            counts.insert(marker.context("no marker")?.to_owned(), times);
        }
    }
    Ok(counts)
}

/// Reads a number of a result. It can be a string, because JSON has no integers of 64 bits.
pub(super) fn number(value: &serde_json::Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

/// Records how a part of a scenario has ended. An error is a broken guarantee.
pub(super) fn record_end(part: &str, ended: Result<()>, report: &mut Report) {
    match ended {
        Ok(()) => report.add_note(format!("the {part} have passed")),
        Err(error) => {
            report.add_note(format!("{error:#}"));
            report.broken(format!("the {part} have failed"));
        }
    }
}
