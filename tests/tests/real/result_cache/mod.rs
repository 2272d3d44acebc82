//! Queries get the results of equal ones, but never a stale one. `libra-chaos compare` checks that with random statements.

use anyhow::{Result, ensure};
use libra_tests::harness::{
    Api, BorrowedSpark, Cluster, Libra, LibraBuilder, SparkBuilder, SparkServer, Submit, until,
};
use libra_tests::rng::seed;
use libra_tests::scene::{TIME_LIMIT, session_owned_by};

use crate::common::{run, run_in};
use crate::compare::passes;
use crate::privileges::run_with_authorization;

const QUERY: &str = "SELECT id FROM numbers ORDER BY id";

async fn start_at_noon(spark: SparkBuilder) -> Result<SparkServer> {
    spark.at_noon().with_plugin().start().await
}

async fn run_attacks(node: LibraBuilder, inline_bytes: &str, form: &str) -> Result<()> {
    let node = node.set("libra.results.inline-bytes", inline_bytes);
    run_with_authorization(node, "real/result_cache/attacks.py", &[form]).await?;
    Ok(())
}

#[tokio::test]
async fn real_a_cached_result_is_never_stale_or_unauthorized() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    run_attacks(Libra::on(&spark.address), "1KiB", "--short").await
}

#[tokio::test]
async fn long_real_cached_results_stay_correct_if_spark_caches_file_listings() -> Result<()> {
    let spark = SparkServer::builder().conf("spark.sql.filesourceTableRelationCacheSize", "1000");
    let spark = start_at_noon(spark).await?;
    let node = Libra::on(&spark.address()).set("libra.tables.writers", "plugin");
    run_attacks(node, "0", "--long").await
}

#[tokio::test]
async fn long_real_an_unknown_extension_prevents_caching() -> Result<()> {
    // Spark only warns of an extension whose class is missing.
    let spark = SparkServer::builder().conf("spark.sql.extensions", "org.example.Checks");
    let spark = start_at_noon(spark).await?;
    let node = Libra::on(&spark.address()).start().await?;
    run(
        &node.api,
        "CREATE TABLE numbers USING parquet AS SELECT 1 AS id",
    )
    .await?;
    for _ in 0..2 {
        let reason = run(&node.api, QUERY).await?.cache.miss_reason;
        ensure!(reason.is_some_and(|it| it.contains("org.example.Checks")));
    }
    Ok(())
}

#[tokio::test]
async fn long_real_a_coordinator_cache_hit_is_never_stale_or_unauthorized() -> Result<()> {
    passes("coordinator-cache", seed()).await
}

#[tokio::test]
async fn long_real_the_coordinator_cache_returns_correct_results_in_all_scenarios() -> Result<()> {
    passes("coordinator-cache --only .", seed()).await
}

/// Submits [`QUERY`], and returns its id once it waits for this reason.
async fn submit_waiting(api: &Api, session: &str, reason: &str) -> Result<String> {
    let job = api.submit(session, &Submit::sql(QUERY)).await?.job_id;
    until(reason, TIME_LIMIT, || async {
        Ok(serde_json::json!(api.statement(&job).await?.waiting_for)["reason"] == reason)
    })
    .await?;
    Ok(job)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_deduplicated_queries_and_cached_results_survive_coordinator_kills() -> Result<()>
{
    // The queries must wait for a core, and a small one would borrow the reserved core.
    let spark = SparkServer::builder().conf("spark.libra.smallQueries.enabled", "false");
    let spark = start_at_noon(spark).await?;
    let cluster = Cluster::on(&spark.address()).isolated(40);
    let mut cluster = cluster.start().await?;
    let (first, second) = (
        session_owned_by(&cluster, 1).await?,
        session_owned_by(&cluster, 2).await?,
    );
    let api = cluster.api(3)?.clone();
    run_in(
        &api,
        &first,
        "CREATE TABLE numbers USING parquet AS SELECT id FROM range(5000)",
    )
    .await?;
    let sleep =
        Submit::sql("SELECT reflect('java.lang.Thread', 'sleep', 600000L) FROM range(0, 2, 1, 2)");
    let blocker = api.submit(&first, &sleep).await?.job_id;
    until("the cores to be taken", TIME_LIMIT, || async {
        Ok(api.statement(&blocker).await?.usage.is_some())
    })
    .await?;
    let source = submit_waiting(&api, &first, "core").await?;
    let follower = submit_waiting(&api, &second, "equal-query").await?;
    for (node, session) in [(1, &first), (2, &second)] {
        cluster.kill9(node)?;
        until("another owner", TIME_LIMIT, || async {
            Ok(api
                .session(session)
                .await
                .is_ok_and(|it| it.owner.node_id != node))
        })
        .await?;
        cluster.restart(node).await?;
    }
    api.cancel(&first, &blocker).await?;
    let ended = api.ended(&follower, TIME_LIMIT).await?;
    ensure!(
        ended.cache.source_job_id.as_ref() == Some(&source),
        "{ended:?}"
    );
    let rows = api.csv(&source).await?;
    ensure!(rows.lines().count() == 5001);

    // A node dies after Spark has skipped a query, and before the registry knows it.
    let victim = 1;
    cluster.kill9(victim)?;
    cluster
        .node_mut(victim)?
        .set_env("FAILPOINTS", Some("skipped-not-committed=return(kill)"));
    cluster.restart(victim).await?;
    let session = session_owned_by(&cluster, victim).await?;
    let job = api.submit(&session, &Submit::sql(QUERY)).await?.job_id;
    until("the hit", TIME_LIMIT, || async {
        Ok(api.statement(&job).await.is_ok_and(|it| it.cache.hit))
    })
    .await?;
    let hit = api.statement(&job).await?;
    ensure!(hit.owner_node_id != victim, "{hit:?}");
    cluster.kill9(victim)?;
    for node in cluster.running() {
        ensure!(cluster.api(node)?.csv(&hit.job_id).await? == rows);
    }

    // All replicas of the result are lost, but the registry does not know that.
    for node in cluster.running() {
        cluster.kill9(node)?;
    }
    for node in cluster.ids() {
        cluster.node_mut(node)?.set_env("FAILPOINTS", None);
        std::fs::remove_dir_all(cluster.node(node)?.data_dir().join("results"))?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    for is_hit in [false, true] {
        let statement = run_in(&api, &second, QUERY).await?;
        ensure!(
            statement.cache.hit == is_hit && api.csv(&statement.job_id).await? == rows,
            "{statement:?}"
        );
    }
    cluster.until_registries_equal().await
}
