//! Pools on a real Spark: Spark's scheduler runs each statement in the statement's pool.
//!
//! Uses the shared Spark if it has the interceptor of `coordinator/spark-plugin`, as under `tests/run real`.
//! Otherwise starts its own Spark.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{
    Api, Libra, Marker, SharedSpark, SparkRest, SparkServer, State, Submit, until,
};
use libra_tests::scene::repeats;

const CLASSES: &str = "spark.connect.grpc.interceptor.classes";
const POOLS: [&str; 3] = ["high-priority", "interactive", "low-priority"];
/// Time limit for three statements, even on a busy machine.
const TIME_LIMIT: Duration = Duration::from_secs(120);
/// Long enough for all three to run at the same time.
const SLEEP_MS: u64 = 3_000;

/// Address and REST API of a Spark with the interceptor. The third value is `Some` if this test started Spark:
/// it stops when the value is dropped.
async fn spark_with_pools() -> Result<(String, SparkRest, Option<SparkServer>)> {
    let shared = SharedSpark::find()?;
    let classes = shared.rest.setting(CLASSES).await?.unwrap_or_default();
    if classes.contains("PoolInterceptor") {
        return Ok((shared.endpoint, shared.rest, None));
    }
    let server = SparkServer::builder()
        .cores(8)
        .with_plugin()
        .conf("spark.scheduler.pool", "of-nobody")
        .start()
        .await?;
    Ok((server.endpoint(), server.rest()?, Some(server)))
}

/// Every way in which a statement can change a setting of its session.
const SETTERS: [&str; 8] = [
    "SET spark.scheduler.pool=adhoc",
    "SET `spark.scheduler.pool`=`adhoc`",
    "EXECUTE IMMEDIATE 'SET spark.scheduler.pool=adhoc'",
    "BEGIN EXECUTE IMMEDIATE 'SET spark.scheduler.pool=adhoc'; END",
    "RESET spark.scheduler.pool",
    // Cancelling needs the first two settings. Statements fail if the third has another value.
    "SET spark.job.tags=mine",
    "SET spark.job.interruptOnCancel=false",
    "SET spark.rdd.scope=mine",
];

/// Checks that Spark refuses these settings, even after a session has allowed changes of Spark's core settings.
async fn check_setters_are_refused(api: &Api) -> Result<()> {
    let allow = Submit::sql("SET spark.sql.legacy.setCommandRejectsSparkCoreConfs=false");
    assert_eq!(
        api.run("default", &allow, TIME_LIMIT).await?.state,
        State::Succeeded
    );
    for sql in SETTERS {
        let ended = api.run("default", &Submit::sql(sql), TIME_LIMIT).await?;
        let class = ended.error_class();
        assert_eq!(class, Some("CANNOT_MODIFY_STATIC_CONFIG"), "{sql}");
    }
    // RESET restores the settings of the server, which include a pool.
    let reset = api
        .run("default", &Submit::sql("RESET"), TIME_LIMIT)
        .await?;
    assert_eq!(reset.state, State::Succeeded);
    Ok(())
}

#[tokio::test]
async fn real_each_statement_runs_in_its_own_pool_whatever_the_session_sets() -> Result<()> {
    let (endpoint, rest, _own) = spark_with_pools().await?;
    let libra = Libra::on(&endpoint).start().await?;
    let api = &libra.api;
    check_setters_are_refused(api).await?;
    let markers = POOLS.map(|_| Marker::new());
    let sent = POOLS.iter().zip(markers).map(|(pool, marker)| {
        let submit = Submit::sql(marker.sleeping(SLEEP_MS)).pool(*pool);
        async move { api.try_submit("default", &submit, 0).await }
    });
    let mut jobs = Vec::new();
    for reply in try_join_all(sent).await? {
        let statement: libra_tests::harness::Statement = reply.json(&[202])?;
        jobs.push(statement.job_id);
    }
    until(
        "all three pools to be busy in Spark",
        TIME_LIMIT,
        || async {
            let busy: BTreeSet<String> = rest.active_pools().await?.into_iter().collect();
            Ok(POOLS.iter().all(|pool| busy.contains(*pool)))
        },
    )
    .await?;
    for job in &jobs {
        let ended = api.ended(job, TIME_LIMIT).await?;
        assert_eq!(ended.state, State::Succeeded, "{:?}", ended.error);
    }
    for (pool, marker) in POOLS.iter().zip(markers) {
        rest.ran(marker, 1).await?;
        until("Spark's record of its stages", TIME_LIMIT, || async {
            Ok(!rest.pools_of(marker).await?.is_empty())
        })
        .await
        .context(*pool)?;
        let seen = rest.pools_of(marker).await?;
        assert_eq!(seen, BTreeSet::from([(*pool).to_owned()]));
    }
    let log = libra.log()?;
    assert!(!log.contains("task-level pools are off"), "{log}");
    Ok(())
}

/// Two users read the same view of a shared session at the same time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_each_user_sees_their_own_rows_through_one_view() -> Result<()> {
    let (endpoint, _rest, _own) = spark_with_pools().await?;
    let libra = Libra::on(&endpoint).start().await?;
    let view = "CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT * FROM VALUES ('alice', 1), ('bob', 2), \
                ('alice', 3) AS t(owner, number) WHERE owner = current_user()";
    let made = libra
        .api
        .run("default", &Submit::sql(view), TIME_LIMIT)
        .await?;
    ensure!(made.state == State::Succeeded, "{:?}", made.error);
    let reads = |user: &'static str, wanted: serde_json::Value| {
        let api = libra.api.clone();
        async move {
            let select = Submit {
                user: Some(user.to_owned()),
                ..Submit::sql("SELECT owner, number, session_user() FROM mine ORDER BY number")
            };
            for _ in 0..repeats(10)? {
                let read = api.run("default", &select, TIME_LIMIT).await?;
                ensure!(
                    serde_json::json!(read.rows()) == wanted,
                    "{user}: {:?}",
                    read.rows()
                );
            }
            Ok(())
        }
    };
    let alice = serde_json::json!([["alice", 1, "alice"], ["alice", 3, "alice"]]);
    let bob = serde_json::json!([["bob", 2, "bob"]]);
    try_join_all([reads("alice", alice), reads("bob", bob)]).await?;
    Ok(())
}
