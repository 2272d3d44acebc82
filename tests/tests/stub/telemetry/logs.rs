//! Log lines: the whole cluster logs each change of state once, with the documented fields.

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Cluster, Statement, until, until_some};
use serde_json::{Map, Value, json};

use super::{Roles, TIME_LIMIT, assert_succeeded, sql, stub, three_nodes, until_running};
use crate::support::Admin;

type Line = Map<String, Value>;

/// Lines of all nodes with this message. Checks that every line is a JSON object with the common fields.
fn log_lines(cluster: &Cluster, message: &str) -> Result<Vec<Line>> {
    let mut found = Vec::new();
    for id in cluster.ids() {
        for text in cluster.node(id)?.log()?.lines() {
            let Ok(line) = serde_json::from_str::<Line>(text) else {
                // Lines of the operating system need not be JSON, but all lines of Libra must be.
                ensure!(!text.contains("libra"), "node {id}: no JSON: {text}");
                continue;
            };
            for name in ["timestamp", "level", "target", "message", "cluster", "node"] {
                ensure!(line.contains_key(name), "node {id}: no {name}: {text}");
            }
            ensure!(line["node"] == json!(id), "node {id}: {text}");
            if line["message"] == json!(message) {
                found.push(line);
            }
        }
    }
    Ok(found)
}

/// Waits for the line with this message and this value of a field. Fails if the cluster has logged several.
async fn only_line(cluster: &Cluster, message: &str, field: &str, value: Value) -> Result<Line> {
    until_some(message, TIME_LIMIT, || async {
        let mut lines = log_lines(cluster, message)?;
        lines.retain(|line| line.get(field) == Some(&value));
        ensure!(lines.len() <= 1, "{lines:?}");
        Ok(lines.pop())
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cluster_logs_each_state_change_once() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .isolated(30)
        .set("libra.log.format", "json")
        .set("libra.scheduler.slots", 1)
        .start()
        .await?;
    let roles = Roles::of(&cluster).await?;
    let api = cluster.api(roles.receiver)?;
    let first = api.submit(&roles.session, &sql("hang")).await?;
    until_running(&stub, &first).await?;
    let trace = "0af7651916cd43dd8448eb211c80319c";
    let path = format!("sessions/{}/statements?wait=0", roles.session);
    let request = api
        .request(reqwest::Method::POST, &path)
        .json(&sql("rows=5"));
    let request = request.header("traceparent", format!("00-{trace}-b7ad6b7169203331-00"));
    let second: Statement = api.send(request).await?.json(&[202])?;
    api.cancel(&roles.session, &first.job_id).await?;
    assert_succeeded(&api.ended(&second.job_id, TIME_LIMIT).await?);
    only_line(&cluster, "statement ended", "job_id", json!(second.job_id)).await?;

    let mut index = 0;
    for message in ["statement queued", "statement started", "statement ended"] {
        let line = only_line(&cluster, message, "job_id", json!(second.job_id)).await?;
        let fields = ["node", "session_id", "pool", "epoch", "trace_id"].map(|it| line.get(it));
        assert_eq!(
            json!(fields),
            json!([roles.owner, roles.session, "default", 1, trace])
        );
        let at = line["log_index"].as_u64().context("log_index")?;
        ensure!(at > index, "{message}: {line:?}");
        index = at;
        ensure!(
            !line.values().any(|v| v.to_string().contains("SELECT")),
            "{line:?}"
        );
    }
    // The first statement was never queued.
    let queued = log_lines(&cluster, "statement queued")?;
    assert!(queued.iter().all(|line| line["job_id"] != first.job_id));
    only_line(
        &cluster,
        "session created",
        "session_id",
        json!(roles.session),
    )
    .await?;
    for line in log_lines(&cluster, "this node is the leader")? {
        only_line(
            &cluster,
            "this node is the leader",
            "term",
            line["term"].clone(),
        )
        .await?;
    }

    Admin::of(cluster.node(roles.receiver)?)
        .script("$ pools set etl --weight 7")
        .await?;
    until("one line about the new pool", TIME_LIMIT, || async {
        let lines = log_lines(&cluster, "pool changed")?;
        let changes = lines.iter().filter_map(|line| line["change"].as_str());
        Ok(changes.filter(|it| it.contains(r#""weight":7"#)).count() == 1)
    })
    .await?;

    cluster.kill9(roles.owner)?;
    let taken = only_line(
        &cluster,
        "session taken over",
        "session_id",
        json!(roles.session),
    )
    .await?;
    assert_eq!([&taken["from_node"], &taken["epoch"]], [roles.owner, 2]);
    let down = only_line(&cluster, "node down", "node_id", json!(roles.owner)).await?;
    assert_eq!(down["level"], "WARN");
    Ok(())
}
