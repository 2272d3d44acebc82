//! How the tests use a node: as its operator, and as a client.

mod admin;
mod client;
mod codec;

use anyhow::Result;
use libra_proto::spark::execute_plan_request::{RequestOption, request_option};
use libra_proto::spark::{
    ExecutePlanRequest, Plan, ReattachOptions, Relation, Sql, plan, relation,
};
use libra_tests::harness::{Api, Libra, ProcessOptions, Statement, Submit, until, until_some};
use libra_tests::scene::{TIME_LIMIT, succeeded};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;

pub(crate) use admin::Admin;
pub(crate) use client::Client;
pub(crate) use codec::Bytes;

/// Starts a stub in this process, and one node with these settings in front of it.
pub(crate) async fn one_node(settings: &[(&str, &str)]) -> Result<(StubSpark, Libra)> {
    let spark = StubSpark::start(Settings::default()).await?;
    let node = Libra::on(&spark.connection_string());
    let node = settings
        .iter()
        .fold(node, |it, (key, value)| it.set(key, value));
    Ok((spark, node.start().await?))
}

/// Runs a statement, which must succeed.
pub(crate) async fn run_ok(api: &Api, session: &str, submit: &Submit) -> Result<Statement> {
    let ended = api.run(session, submit, TIME_LIMIT).await?;
    succeeded(&ended)?;
    Ok(ended)
}

/// Runs a statement as clients do: after a 503 it repeats the request with the same `Idempotency-Key`.
pub(crate) async fn run_with_key(
    api: &Api,
    session: &str,
    key: &str,
    submit: &Submit,
) -> Result<Statement> {
    let line = format!("POST sessions/{session}/statements idempotency-key:{key}");
    let accepted = until_some("the statement to be accepted", TIME_LIMIT, || async {
        let reply = api
            .send(Client::new(api).request(&line)?.json(submit))
            .await?;
        (reply.status != 503)
            .then(|| reply.json::<Statement>(&[200, 202]))
            .transpose()
    });
    api.ended(&accepted.await?.job_id, TIME_LIMIT).await
}

/// Gives a node a disk of 160 MiB at `directory`, in a user namespace of its own.
pub(crate) fn with_small_disk(directory: &std::path::Path) -> ProcessOptions {
    let mount = r#"mount -t tmpfs -o size=160m none "$0" && exec "$@""#;
    let disk = directory.display().to_string();
    let prefix = [
        "unshare",
        "--map-root-user",
        "--mount",
        "sh",
        "-c",
        mount,
        &disk,
    ];
    ProcessOptions {
        prefix: prefix.map(str::to_owned).into(),
        home: Some(directory.to_owned()),
        ..ProcessOptions::default()
    }
}

pub(crate) async fn until_ready(api: &Api) -> Result<()> {
    until("readiness", TIME_LIMIT, || async { Ok(api.ready().await) }).await
}

/// Waits until a node ends by itself, with a failure.
pub(crate) async fn until_dead(node: &mut Libra) -> Result<()> {
    until("the node to fail", TIME_LIMIT, || {
        let exited = node.exited();
        async move { Ok(exited?.is_some_and(|status| !status.success())) }
    })
    .await
}

pub(crate) fn livy_port(node: &Libra) -> Result<Api> {
    Api::new(&format!("http://127.0.0.1:{}", node.livy()))
}

/// All metrics of a node, in the text format of Prometheus.
pub(crate) async fn scrape(api: &Api) -> Result<String> {
    Ok(api
        .get("/actuator/prometheus")
        .await?
        .expect(&[200])?
        .text())
}

pub(crate) async fn until_logged(node: &Libra, text: &str) -> Result<()> {
    until(text, TIME_LIMIT, || async {
        Ok(node.log()?.contains(text))
    })
    .await
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

/// A query of a Spark Connect client, whose response can be read again.
pub(crate) fn execute_request(session: &str, operation: &str) -> ExecutePlanRequest {
    sql_request(session, operation, "SELECT 1")
}

/// Builds a reattachable request that runs this SQL text.
pub(crate) fn sql_request(session: &str, operation: &str, text: &str) -> ExecutePlanRequest {
    let sql = Sql {
        query: text.to_owned(),
        ..Sql::default()
    };
    let root = Relation {
        rel_type: Some(relation::RelType::Sql(sql)),
        ..Relation::default()
    };
    let reattachable = ReattachOptions { reattachable: true };
    let reattachable = request_option::RequestOption::ReattachOptions(reattachable);
    ExecutePlanRequest {
        session_id: session.to_owned(),
        operation_id: Some(operation.to_owned()).filter(|id| !id.is_empty()),
        plan: Some(Plan {
            op_type: Some(plan::OpType::Root(root)),
        }),
        request_options: vec![RequestOption {
            request_option: Some(reattachable),
        }],
        ..ExecutePlanRequest::default()
    }
}
