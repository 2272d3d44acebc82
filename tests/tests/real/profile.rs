//! Why a statement is slow, as a real Spark knows it. Two users run their queries at once, and each learns about their
//! own.
//!
//! Needs what `tests/run real` provides: `LIBRA_TEST_SPARK` with Libra's plug-in, and the built binary `libra`.

use anyhow::{Result, ensure};
use libra_api::Profile;
use libra_tests::harness::{Api, Marker, libra, until_some};
use libra_tests::scene::TIME_LIMIT;

use crate::common::{contains_all, coordinator, finish, run, sql_of, try_run};

/// Half of the rows have the same customer.
const ROWS: u64 = 12_000;
const SAME: u64 = 6_000;

/// Runs a query, and waits until Spark has counted the rows of an operator that returns `rows` of them.
async fn explain(api: &Api, user: &str, query: String, rows: u64) -> Result<Profile> {
    let job = api.submit("default", &sql_of(user, &query)).await?.job_id;
    finish(api, &job).await?;
    until_some("Spark to count the rows", TIME_LIMIT, || async {
        let profile = api.get(&format!("statements/{job}/profile")).await?;
        let profile: Profile = profile.json(&[200])?;
        let mut operators = profile.plan.iter().flat_map(|step| &step.operators);
        let is_counted = operators.any(|operator| operator.rows == Some(rows));
        Ok(is_counted.then_some(profile))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_the_profile_has_files_and_computed_keys_and_claims_no_policy() -> Result<()> {
    let (_, node) = coordinator().await?;
    let (api, table) = (&node.api, format!("sales_{}", Marker::new()));
    let rows = "SELECT id AS shop, id % 3 AS day FROM range(0, 12, 1, 2)";
    let create = format!("CREATE TABLE {table} USING parquet PARTITIONED BY (day) AS {rows}");
    run(api, &create).await?;
    let query = format!(
        "SELECT rank() OVER (PARTITION BY shop % 5 ORDER BY day) FROM {table} WHERE day > 0"
    );
    let job = run(api, &query).await?.job_id;
    let shown = async |job: &str, format: &str, part: &str| {
        until_some(part, TIME_LIMIT, || async {
            let shown = libra(&["profile", job, "-o", format, "--url", api.base()]).await?;
            Ok(Some(shown.out).filter(|it| it.contains(part)))
        })
        .await
    };
    let profile = shown(&job, "json", "in 4 files of 2 partitions").await?;
    contains_all(&profile, &["for each `(shop % 5)`"])?;
    let failed = try_run(api, &format!("SELECT missing FROM {table}")).await?;
    shown(&failed.job_id, "table", "Spark reports no tasks").await?;
    run(api, &format!("DROP TABLE {table}")).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_write_of_many_small_files_gets_advice_that_helps() -> Result<()> {
    let (_, node) = coordinator().await?;
    let (api, table) = (&node.api, format!("clicks_{}", Marker::new()));
    let create =
        format!("CREATE TABLE {table} (id BIGINT, day INT) USING parquet PARTITIONED BY (day)");
    run(api, &create).await?;
    let insert = format!("INSERT INTO {table} SELECT id, id % 10 FROM range(0, 100, 1, 10)");
    let advice_after = async |files: u64| {
        let job = run(api, &insert).await?.job_id;
        until_some("the written files", TIME_LIMIT, || async {
            let shown = api.get(&format!("statements/{job}")).await?;
            let shown: serde_json::Value = shown.json(&[200])?;
            Ok((shown["usage"]["writtenFiles"] == files).then_some(()))
        })
        .await?;
        let profile = api.get(&format!("statements/{job}/profile")).await?;
        let mut insights = profile.json::<Profile>(&[200])?.insights.into_iter();
        anyhow::Ok(
            insights
                .find(|it| it.kind == "small-files-written")
                .map(|it| it.advice),
        )
    };
    let set = "SET spark.libra.write.rebalance = true";
    contains_all(&advice_after(100).await?.unwrap_or_default(), &[set])?;
    run(api, set).await?;
    ensure!(advice_after(10).await?.is_none());
    run(api, &format!("DROP TABLE {table}")).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_the_profile_reports_a_skewed_join() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let (api, shop) = (&libra.api, format!("shop_{}", Marker::new()));
    run(api, &format!("CREATE SCHEMA {shop}")).await?;
    // Spark's default. The servers of tests have fewer partitions.
    run(api, "SET spark.sql.shuffle.partitions = 200").await?;
    for table in ["orders", "visits"] {
        let customer = format!("if(id < {SAME}, 7, id) AS customer");
        let rows = format!("SELECT {customer} FROM range({ROWS})");
        let create = format!("CREATE TABLE {shop}.{table} USING parquet AS {rows}");
        run(api, &create).await?;
    }
    // Spark would put all rows into one task, because they are few.
    let spread = |table: &str| {
        format!("(SELECT /*+ REPARTITION(8, customer) */ customer FROM {shop}.{table})")
    };
    let join = format!(
        "SELECT /*+ MERGE(v) */ max(crc32(string(o.customer + v.customer))) FROM {} o JOIN {} v ON o.customer = v.customer",
        spread("orders"),
        spread("visits")
    );
    let even = format!("SELECT count(DISTINCT customer) FROM {shop}.visits");
    let (join, even) = tokio::try_join!(
        explain(api, "ann", join, SAME * SAME + ROWS - SAME),
        explain(api, "bob", even, ROWS)
    )?;
    run(api, &format!("DROP SCHEMA {shop} CASCADE")).await?;

    let text = join.summary().join("\n");
    for part in [
        "Most of the time",
        "joining `orders` with `visits` on `customer`",
        " tasks read",
        "divided the rows by `customer`",
        "Spark made 36,0",
    ] {
        ensure!(text.contains(part), "{part}: {text}");
    }
    let reads = |table: &str| {
        let mut operators = even.plan.iter().flat_map(|step| &step.operators);
        operators.any(|it| it.what == format!("reading `{table}`"))
    };
    ensure!(reads("visits") && !reads("orders"), "{even:?}");
    Ok(())
}
