//! Each statement has one trace, however many nodes work on it.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{Cluster, Reply, Statement, Submit, until, until_some};
use reqwest::Method;

use super::otlp::{Collector, SeenSpan, connected};
use super::{Roles, TIME_LIMIT, assert_succeeded, sql, stub, three_nodes, until_running};

const TRACE_ID: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
const CLIENT_SPAN_ID: &str = "00f067aa0ba902b7";

async fn submit(cluster: &Cluster, roles: &Roles, submit: &Submit, flags: &str) -> Result<Reply> {
    let api = cluster.api(roles.receiver)?;
    let path = format!("sessions/{}/statements?wait=0", roles.session);
    let request = api.request(Method::POST, &path).json(submit);
    let request = request
        .header(
            "traceparent",
            format!("00-{TRACE_ID}-{CLIENT_SPAN_ID}-{flags}"),
        )
        .header("tracestate", "vendor=1");
    api.send(request).await
}

fn span_names(spans: &[SeenSpan]) -> BTreeSet<&str> {
    spans.iter().map(|span| span.name.as_str()).collect()
}

/// Waits until the trace has spans of all these names.
async fn until_spans_named(collector: &Collector, wanted: &[&str]) -> Result<Vec<SeenSpan>> {
    let found = until_some("the whole trace", TIME_LIMIT, || async {
        let spans = collector.trace(TRACE_ID);
        let there = span_names(&spans);
        Ok(wanted
            .iter()
            .all(|name| there.contains(name))
            .then_some(spans))
    });
    let found = found.await;
    found.with_context(|| format!("seen: {:?}", span_names(&collector.trace(TRACE_ID))))
}

/// Waits until all spans have a parent. A parent may arrive later than its children, from another node or in
/// another batch.
async fn until_connected(collector: &Collector) -> Result<()> {
    let check = || connected(&collector.trace(TRACE_ID), CLIENT_SPAN_ID);
    let whole = until("the trace to be one tree", TIME_LIMIT, || async {
        Ok(check().is_ok())
    });
    whole.await.or_else(|_| check())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_spans_of_a_statement_on_three_nodes_form_one_tree() -> Result<()> {
    let (stub, collector) = (stub().await?, Collector::start().await?);
    let cluster = three_nodes(&stub)
        .isolated(30)
        .set("libra.scheduler.slots", 1)
        .set("libra.telemetry.otlp-endpoint", collector.endpoint())
        .start()
        .await?;
    let roles = Roles::of(&cluster).await?;

    // This statement takes the only slot, so that the next one is queued.
    let before = cluster.api(roles.receiver)?;
    let before = before.submit(&roles.session, &sql("hang")).await?;
    until_running(&stub, &before).await?;
    let traced = submit(&cluster, &roles, &sql("rows=300"), "01").await?;
    let answered = traced.header("traceresponse").unwrap_or_default();
    ensure!(
        answered.starts_with(&format!("00-{TRACE_ID}-")),
        "{answered}"
    );
    let statement: Statement = traced.json(&[202])?;
    // The time of this poll is the least that the span of the queue must show.
    let api = cluster.any()?;
    api.get(&format!("statements/{}?wait=0.2", statement.job_id))
        .await?;
    api.cancel(&roles.session, &before.job_id).await?;
    let ended = cluster.any()?.ended(&statement.job_id, TIME_LIMIT).await?;
    assert_succeeded(&ended);

    let route = "POST /api/v1/sessions/{sessionId}/statements";
    let spans = until_spans_named(
        &collector,
        &[
            route,
            "statement.submit",
            "raft.forward",
            "libra.raft.v1.Raft/Propose",
            "raft.commit",
            "raft.apply",
            "statement.queue",
            "statement.grant",
            "statement.run",
            "spark.ExecutePlan",
            "libra.peer.v1.Peer/StoreResult",
            "result.replicate",
            "statement.finish",
            "spark.ReleaseExecute",
        ],
    )
    .await?;
    // The submit and the `finish` of the owner are both forwarded to the leader.
    until("both proposals of the trace", TIME_LIMIT, || async {
        let spans = collector.trace(TRACE_ID);
        let forwards = spans.iter().filter(|span| span.name == "raft.forward");
        Ok(forwards.count() == 2)
    })
    .await?;
    until_connected(&collector).await?;

    let of = |name: &str| {
        let found = spans.iter().find(|span| span.name == name);
        found.with_context(|| format!("no span {name}"))
    };
    assert_eq!(of(route)?.node, roles.receiver);
    assert_eq!(
        of(route)?.parent_id,
        CLIENT_SPAN_ID,
        "the client's span is the parent"
    );
    assert_eq!(of("statement.grant")?.node, roles.leader);
    for name in ["statement.run", "spark.ExecutePlan", "statement.queue"] {
        assert_eq!(of(name)?.node, roles.owner, "{name}");
        let parent = &of(name)?.parent_id;
        assert_eq!(*parent, of("statement.submit")?.span_id, "{name}");
    }
    let queue = of("statement.queue")?;
    ensure!(queue.end_ns - queue.start_ns > 100_000_000, "{queue:?}");
    let run = of("statement.run")?;
    assert_eq!(run.attributes["job_id"], statement.job_id);
    assert_eq!(run.attributes["session_id"], roles.session);
    assert_eq!(run.attributes["outcome"], "ended");
    let status = &of(route)?.attributes["http.response.status_code"];
    assert_eq!(status, "202");
    for span in &spans {
        let told = format!("{:?}", span.attributes);
        ensure!(!told.contains("SELECT"), "a statement's text: {span:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_continues_on_the_next_owner_after_a_failover() -> Result<()> {
    let (stub, collector) = (stub().await?, Collector::start().await?);
    let mut cluster = three_nodes(&stub)
        .isolated(30)
        .set("libra.telemetry.otlp-endpoint", collector.endpoint())
        .start()
        .await?;
    let roles = Roles::of(&cluster).await?;
    let long = sql("rows=300 delay_ms=7000");
    let statement: Statement = submit(&cluster, &roles, &long, "01").await?.json(&[202])?;
    until_running(&stub, &statement).await?;
    until_spans_named(&collector, &["statement.submit", "spark.ExecutePlan"]).await?;
    cluster.kill9(roles.owner)?;
    let ended = cluster.any()?.ended(&statement.job_id, TIME_LIMIT).await?;
    assert_succeeded(&ended);

    let wanted = ["spark.ReattachExecute", "statement.finish", "statement.run"];
    until_spans_named(&collector, &wanted).await?;
    until_connected(&collector).await?;
    let spans = collector.trace(TRACE_ID);
    let reattach = spans.iter().find(|span| span.name == wanted[0]);
    let reattach = reattach.context("no reattach")?;
    ensure!(reattach.node != roles.owner, "{reattach:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_is_not_exported_if_the_client_disables_sampling() -> Result<()> {
    let (stub, collector) = (stub().await?, Collector::start().await?);
    let endpoint = collector.endpoint().to_owned();
    let mut cluster = three_nodes(&stub)
        .isolated(30)
        .set("libra.telemetry.otlp-endpoint", &endpoint)
        .set("libra.telemetry.sampling-ratio", 0)
        .start()
        .await?;
    let roles = Roles::of(&cluster).await?;
    let run = async |flags: &str| {
        let submitted = submit(&cluster, &roles, &sql("rows=3"), flags).await?;
        let statement: Statement = submitted.json(&[200, 202])?;
        assert_succeeded(&cluster.any()?.ended(&statement.job_id, TIME_LIMIT).await?);
        anyhow::Ok(())
    };
    run("00").await?;
    run("01").await?;
    // Each node exports its own spans, so those of the owner may arrive first.
    until_spans_named(&collector, &["statement.finish", "statement.submit"]).await?;
    let spans = collector.spans();
    let others = spans.iter().find(|span| span.trace_id != TRACE_ID);
    ensure!(others.is_none(), "a ratio of 0 keeps none: {others:?}");
    let submits = spans.iter().filter(|span| span.name == "statement.submit");
    assert_eq!(submits.count(), 1, "the client said no to the first");

    drop(collector);
    for _ in 0..5 {
        run("01").await?;
    }

    let status = cluster.terminate(roles.receiver).await?;
    ensure!(status.success(), "{status}");

    Ok(())
}
