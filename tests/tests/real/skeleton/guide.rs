//! The guide's example with three terminals.

use anyhow::Result;
use futures::future::try_join_all;
use libra_tests::harness::{Api, Statement};
use reqwest::Method;
use serde_json::{Value, json};

use crate::common::{coordinator, finish, run};

/// Submits a request body from the guide, without URL parameters, and waits for the end of the statement.
async fn submit_and_wait(api: &Api, body: Value) -> Result<Statement> {
    let path = "/api/v1/sessions/default/statements";
    let reply = api
        .send(api.request(Method::POST, path).json(&body))
        .await?;
    let accepted: Statement = reply.json(&[200, 202])?;
    finish(api, &accepted.job_id).await
}

#[tokio::test]
async fn real_the_example_queries_of_the_guide_return_correct_rows() -> Result<()> {
    let (_spark, libra) = coordinator().await?;
    let api = &libra.api;
    // The tests' Spark has no optimizing compiler. There, ANSI's overflow checks of a billion rows take minutes.
    run(api, "SET spark.sql.ansi.enabled = false").await?;
    let cases = [
        (
            "SELECT COUNT(*) FROM range(1000000000)",
            "low-priority",
            json!(1_000_000_000),
        ),
        ("SELECT 1", "interactive", json!(1)),
        (
            "SELECT AVG(id) FROM range(1000000)",
            "high-priority",
            json!(499_999.5),
        ),
    ];
    let ended = try_join_all(cases.iter().map(|(code, pool, _)| {
        submit_and_wait(api, json!({"code": code, "kind": "sql", "pool": pool}))
    }))
    .await?;

    for (statement, (code, pool, value)) in ended.iter().zip(&cases) {
        assert_eq!(statement.session_id, "default");
        assert_eq!(
            (statement.code.as_str(), statement.pool.as_str()),
            (*code, *pool)
        );
        assert_eq!(statement.rows(), [vec![value.clone()]], "{code}");
        let listed = api
            .statements(&format!("session=default&pool={pool}"))
            .await?;
        let ids = Vec::from_iter(listed.statements.iter().map(|it| &it.job_id));
        assert_eq!(ids, [&statement.job_id], "statements in {pool}");
    }
    Ok(())
}
