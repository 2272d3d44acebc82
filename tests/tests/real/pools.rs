//! Pools on a real Spark: Spark's scheduler runs each statement in the statement's pool, and gives each pool its share.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Api, Libra, Marker, SharedSpark, SparkServer, Submit, until};
use libra_tests::scene::{repeats, succeeded};
use serde_json::json;

use crate::common::{TIME_LIMIT, coordinator, put_pool, run, sql_of, try_run};

const POOLS: [&str; 3] = ["high-priority", "interactive", "low-priority"];
/// The three statements overlap, so that a pool could leak from one to another.
const SLEEP_MS: u64 = 3_000;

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
    run(
        api,
        "SET spark.sql.legacy.setCommandRejectsSparkCoreConfs=false",
    )
    .await?;
    for sql in SETTERS {
        let ended = try_run(api, sql).await?;
        let class = ended.error_class();
        assert_eq!(class, Some("CANNOT_MODIFY_STATIC_CONFIG"), "{sql}");
    }
    // RESET restores the settings of the server, which include a pool.
    run(api, "RESET").await.map(drop)
}

#[tokio::test]
async fn real_each_statement_runs_in_its_own_pool_whatever_the_session_sets() -> Result<()> {
    let SharedSpark { address, rest, .. } = SharedSpark::find()?;
    let libra = Libra::on(&address).start().await?;
    let api = &libra.api;
    check_setters_are_refused(api).await?;
    let markers = POOLS.map(|_| Marker::new());
    try_join_all(POOLS.iter().zip(markers).map(|(pool, marker)| async move {
        let submit = Submit::sql(marker.sleeping(SLEEP_MS)).pool(*pool);
        succeeded(&api.run("default", &submit, TIME_LIMIT).await?)
    }))
    .await?;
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

/// Has its own Spark, because the pools of a server are those of the cluster that has sent them last.
#[tokio::test]
async fn real_cores_are_divided_among_pools_by_weight_and_min_share() -> Result<()> {
    // Each task sleeps for half a second. There are more of them than the test has time for.
    const WIDE: &str = "SELECT id, reflect('java.lang.Thread', 'sleep', bigint(500)) \
                        FROM range(0, 5000, 1, 5000)";
    let spark = SparkServer::builder().cores(9).with_plugin();
    let spark = spark
        .conf("spark.ui.liveUpdate.period", "0")
        .start()
        .await?;
    let (rest, libra) = (spark.rest()?, Libra::on(&spark.address()).start().await?);
    let api = &libra.api;

    let until_cores = async |what: &str, heavy: u64, light: u64| {
        until(what, TIME_LIMIT, || async {
            Ok(rest.running_tasks("heavy").await? == heavy
                && rest.running_tasks("light").await? == light)
        })
        .await
    };
    put_pool(api, "heavy", "weight", 3).await?;
    put_pool(api, "light", "weight", 1).await?;

    api.submit("default", &Submit::sql(WIDE).pool("light"))
        .await?;
    until_cores("a pool alone to have all cores but the reservation", 0, 8).await?;
    api.submit("default", &Submit::sql(WIDE).pool("heavy"))
        .await?;
    until_cores("the cores to be shared by weight", 6, 2).await?;
    put_pool(api, "light", "minShare", 5).await?;
    until_cores("minShare to count before the weight", 3, 5).await
}

/// Two users read the same view of a shared session at the same time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_each_user_sees_their_own_rows_through_one_view() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let view = "CREATE OR REPLACE TEMPORARY VIEW mine AS SELECT * FROM VALUES ('alice', 1), ('bob', 2), \
                ('alice', 3) AS t(owner, number) WHERE owner = current_user()";
    run(&libra.api, view).await?;
    let reads = |user: &'static str, wanted: serde_json::Value| {
        let api = libra.api.clone();
        async move {
            let select = sql_of(
                user,
                "SELECT owner, number, session_user() FROM mine ORDER BY number",
            );
            for _ in 0..repeats(10)? {
                let read = api.run("default", &select, TIME_LIMIT).await?;
                ensure!(json!(read.rows()) == wanted, "{user}: {:?}", read.rows());
            }
            Ok(())
        }
    };
    let alice = json!([["alice", 1, "alice"], ["alice", 3, "alice"]]);
    let bob = json!([["bob", 2, "bob"]]);
    try_join_all([reads("alice", alice), reads("bob", bob)]).await?;
    Ok(())
}
