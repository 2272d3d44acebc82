//! A session actor that panics, and a coordinator that is restarted.

use anyhow::Result;
use libra_proto::types::JobId;
use libra_tests::harness::{Api, Libra, Marker, SessionState, SharedSpark, Statement};
use serde_json::{Value, json};

use crate::common::{TIME_LIMIT, begin, coordinator, finish, result, run, try_run};

/// Session actors pass this fail point often. It panics once, at the 21st pass, when the coordinator has started.
const PANIC_FAILPOINT: &str = "session-actor-panic=20*off->1*panic";

#[tokio::test]
async fn real_statements_continue_after_their_session_actor_panics() -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        .env("FAILPOINTS", PANIC_FAILPOINT)
        .start()
        .await?;
    let api = &libra.api;
    let long = Marker::new();
    let running = begin(api, &long.sleeping(10_000)).await?;
    spark.rest.until_running(long, TIME_LIMIT).await?;

    let mut others = Vec::new();
    while !libra.log()?.contains("failpoint session-actor-panic panic") {
        let state = api.statement(&running).await?.state;
        assert!(
            !state.has_ended(),
            "the actor did not panic while a statement ran"
        );
        let marker = Marker::new();
        let job = begin(api, &marker.sleeping(10)).await?;
        others.push((job, marker));
    }
    for (job, marker) in others.iter().chain([&(running, long)]) {
        let ended = finish(api, job).await?;
        assert_eq!(ended.rows()[0][0], json!(marker.number()));
        spark.rest.ran(*marker, 1).await?;
    }
    let session = api.session("default").await?;
    assert_eq!(
        (session.state, session.resets.len()),
        (SessionState::Idle, 0),
        "{session:?}"
    );
    run(api, "SELECT 1").await.map(drop)
}

async fn list(api: &Api) -> Result<Vec<Statement>> {
    let list = api.statements("limit=10").await?.statements.into_iter();
    // The usage is recorded some seconds after the end.
    Ok(list.map(|it| Statement { usage: None, ..it }).collect())
}

/// The session, without the fields that a restart may change.
async fn lasting_session_fields(api: &Api) -> Result<Value> {
    let mut session: Value = api.get("sessions/default").await?.json(&[200])?;
    if let Some(fields) = session.as_object_mut() {
        fields.remove("lastActivity");
        fields.remove("state");
        fields.remove("epoch");
    }
    Ok(session)
}

#[tokio::test]
async fn real_results_and_views_survive_a_coordinator_restart() -> Result<()> {
    let (_spark, mut libra) = coordinator().await?;
    run(
        &libra.api,
        "CREATE TEMPORARY VIEW kept AS SELECT 42 AS answer",
    )
    .await?;
    let rows = "SELECT id, uuid() AS random, array(id, NULL) AS list FROM range(500)";
    let rows = run(&libra.api, rows).await?;
    let failed = try_run(&libra.api, "SELEC 1").await?;
    let results = result(&libra.api, &rows).await?;
    let listed = list(&libra.api).await?;
    let session = lasting_session_fields(&libra.api).await?;

    for kill in [true, false] {
        if kill {
            libra.kill()?;
        } else {
            let status = libra.stop().await?;
            assert!(status.success(), "SIGTERM ended it with {status}");
        }
        libra.start().await?;

        assert_eq!(result(&libra.api, &rows).await?, results);
        assert_eq!(libra.api.statement(&failed.job_id).await?, failed);
        assert_eq!(list(&libra.api).await?, listed);
        assert_eq!(lasting_session_fields(&libra.api).await?, session);
    }
    let next = run(&libra.api, "SELECT answer FROM kept").await?;
    assert_eq!(
        next.rows(),
        [vec![json!(42)]],
        "the Spark session is the same one"
    );
    let job = |statement: &Statement| statement.job_id.parse::<JobId>();
    assert_eq!(job(&next)?.0, job(&failed)?.0 + 1);
    Ok(())
}
