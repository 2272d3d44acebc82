//! Nodes export exactly the metrics in the table of `deploy/METRICS.md`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Cluster, State, Submit, until};
use serde_json::json;

use super::{Roles, TIME_LIMIT, assert_succeeded, sql, stub, three_nodes, until_running};
use crate::support::{Client, run_ok, scrape};

/// A metric: its type and its labels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Family {
    kind: String,
    labels: BTreeSet<String>,
    /// Values of all its labels.
    values: BTreeSet<String>,
    samples: usize,
}

type Families = BTreeMap<String, Family>;

/// Metrics in the table of `deploy/METRICS.md`.
fn documented() -> Result<Families> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/METRICS.md");
    let text = std::fs::read_to_string(path)?;
    let mut families = Families::new();
    for line in text.lines().filter(|line| line.starts_with("| `")) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, name, kind, labels, meaning, _] = cells.as_slice() else {
            anyhow::bail!("not four columns: {line}");
        };
        ensure!(!meaning.is_empty(), "{line}");
        let labels = labels
            .split(',')
            .map(|label| label.trim().trim_matches('`'));
        let labels = labels.filter(|label| !label.is_empty());
        let family = Family {
            kind: (*kind).to_owned(),
            labels: labels.map(str::to_owned).collect(),
            ..Family::default()
        };
        let name = name.trim_matches('`').to_owned();
        ensure!(families.insert(name, family).is_none(), "twice: {line}");
    }
    ensure!(families.len() > 40, "only {} metrics read", families.len());
    Ok(families)
}

/// Parses Prometheus' text format into `families`.
fn parse_metrics(text: &str, families: &mut Families) -> Result<()> {
    let mut kinds = BTreeMap::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').context("a TYPE without a type")?;
            kinds.insert(name.to_owned(), kind.to_owned());
            continue;
        }
        if line.starts_with('#') || line.is_empty() {
            continue;
        }
        let (series, _) = line.rsplit_once(' ').context("a sample without a value")?;
        let (name, labels) = series.split_once('{').unwrap_or((series, ""));
        let histogram = ["_bucket", "_sum", "_count"].iter().find_map(|suffix| {
            let base = name.strip_suffix(suffix)?;
            (kinds.get(base).map(String::as_str) == Some("histogram")).then_some(base)
        });
        let name = histogram.unwrap_or(name);
        let kind = kinds
            .get(name)
            .with_context(|| format!("no TYPE: {line}"))?;
        let family = families.entry(name.to_owned()).or_default();
        kind.clone_into(&mut family.kind);
        family.samples += 1;
        for pair in labels.trim_end_matches('}').split("\",") {
            let Some((label, value)) = pair.split_once("=\"") else {
                continue;
            };
            if !(histogram.is_some() && label == "le") {
                family.labels.insert(label.to_owned());
                family.values.insert(value.trim_end_matches('"').to_owned());
            }
        }
    }
    Ok(())
}

async fn exported(cluster: &Cluster) -> Result<Families> {
    let mut families = Families::new();
    for id in cluster.running() {
        parse_metrics(&scrape(cluster.api(id)?).await?, &mut families)?;
    }
    Ok(families)
}

/// Causes samples for every metric: statements in all pools, a failed one, a dead node, and a session over the limit.
async fn run_workload(
    cluster: &mut Cluster,
    stub: &libra_tests::stub::process::StubProcess,
) -> Result<()> {
    let roles = Roles::of(cluster).await?;
    check_values(cluster, &roles).await?;
    let api = cluster.api(roles.receiver)?.clone();
    for pool in ["default", "high-priority", "low-priority", "interactive"] {
        let ended = run_ok(&api, &roles.session, &sql("rows=50").pool(pool)).await?;
        api.pages(&ended.job_id, 20).await?;
        api.arrow(&ended.job_id).await?;
    }
    let failed = api
        .run(&roles.session, &Submit::sql("SELEC nothing"), TIME_LIMIT)
        .await?;
    assert_eq!(failed.state, State::Failed);
    let long = api.submit(&roles.session, &sql("delay_ms=5000")).await?;
    until_running(stub, &long).await?;
    cluster.kill9(roles.owner)?;
    assert_succeeded(&api.ended(&long.job_id, TIME_LIMIT).await?);
    for n in 0..40 {
        let session = json!({"sessionId": format!("secret-session-{n}"), "user": "secret-user"});
        if Client::new(&api)
            .status(&format!("POST sessions {session}"))
            .await?
            == 429
        {
            return cluster.restart(roles.owner).await;
        }
    }
    anyhow::bail!("no limit rejected a request")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exported_metrics_match_their_documentation() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(8).start().await?;
    run_workload(&mut cluster, &stub).await?;
    let documented = documented()?;
    // Some metrics follow the registry with a short delay.
    let all = until("every documented metric", TIME_LIMIT, || async {
        let shown = exported(&cluster).await?;
        Ok(documented.keys().all(|name| shown.contains_key(name)))
    });
    // The test reports missing metrics below.
    let _ = all.await;
    let shown = exported(&cluster).await?;
    assert_eq!(
        Vec::from_iter(shown.keys()),
        Vec::from_iter(documented.keys())
    );
    for (name, family) in &shown {
        let described = &documented[name];
        assert_eq!(family.kind, described.kind, "{name}");
        assert_eq!(family.labels, described.labels, "{name}");
        let secret = family.values.iter().find(|value| value.contains("secret-"));
        ensure!(secret.is_none(), "{name} has an id in a label: {secret:?}");
        let unit = ["_seconds", "_bytes", "_total", "_entries", "_index"];
        let has_unit = unit.iter().any(|unit| name.contains(unit));
        ensure!(
            has_unit || family.kind == "gauge",
            "{name} does not say its unit"
        );
        ensure!(family.samples < 2_000, "{name}: {} samples", family.samples);
    }
    Ok(())
}

/// Checks the values of some metrics in a healthy cluster.
async fn check_values(cluster: &Cluster, roles: &Roles) -> Result<()> {
    let leader = cluster.api(roles.leader)?;
    for _ in 0..5 {
        run_ok(leader, &roles.session, &sql("rows=50")).await?;
    }
    let sample = |text: &str, series: &str| -> Option<f64> {
        let line = text
            .lines()
            .find(|line| line.starts_with(&format!("{series} ")));
        line?.rsplit_once(' ')?.1.parse().ok()
    };
    let owner = cluster.api(roles.owner)?;
    until("the owner to have counted", TIME_LIMIT, || async {
        let text = scrape(owner).await?;
        let ended = sample(
            &text,
            "libra_pool_ended_total{pool=\"default\",state=\"succeeded\"}",
        );
        Ok(ended.is_some_and(|ended| ended >= 5.0))
    })
    .await?;
    let (at_leader, at_owner) = (scrape(leader).await?, scrape(owner).await?);
    for (text, series, expected) in [
        (&at_leader, "libra_raft_is_leader", 1.0),
        (&at_owner, "libra_raft_is_leader", 0.0),
        (&at_owner, "libra_raft_leader_known", 1.0),
        (&at_leader, "libra_raft_members{role=\"voter\"}", 3.0),
        (&at_owner, "libra_cluster_nodes{state=\"up\"}", 3.0),
        (&at_owner, "libra_cluster_nodes{state=\"down\"}", 0.0),
        (&at_owner, "libra_sessions_max", 8.0),
        (&at_owner, "libra_lease_held", 1.0),
        (&at_owner, "libra_lease_expirations_total", 0.0),
    ] {
        assert_eq!(sample(text, series), Some(expected), "{series}");
    }
    for series in [
        "libra_raft_term",
        "libra_raft_fsync_seconds_count",
        "libra_raft_fsync_seconds_sum",
        "libra_spark_calls_total{call=\"ExecutePlan\",code=\"OK\"}",
        "libra_results_written_bytes_total",
        "libra_lease_remaining_seconds",
        "process_resident_memory_bytes",
        "libra_disk_free_bytes",
        "libra_disk_total_bytes",
    ] {
        let value = sample(&at_owner, series).with_context(|| series.to_owned())?;
        ensure!(value > 0.0, "{series} {value}");
    }
    ensure!(at_leader.contains("libra_raft_member_lag_entries{node=\""));
    ensure!(!at_owner.contains("libra_raft_member_lag_entries{node=\""));
    Ok(())
}
