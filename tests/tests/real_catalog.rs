//! Two Spark servers that have the same tables.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, State, Submit, until};
use libra_tests::writes::{Options, Places, Setup, run};

const TIME_LIMIT: Duration = Duration::from_secs(90);
/// How soon tables work again after their metastore is back.
const RECOVERY_LIMIT: Duration = Duration::from_secs(10);

#[tokio::test]
async fn real_two_servers_share_tables_lose_no_rows_and_outlive_their_metastore() -> Result<()> {
    let setup = Setup {
        spark_servers: 2,
        coordinators: 1,
        has_application: false,
        has_plugin: true,
    };
    let mut places = Places::start(setup).await?;
    let report = run(&places, Options::SHORT).await;
    assert!(report.is_clean(), "{report}");

    let [one, other] = [0, 1].map(|place: usize| places.all[place].cluster.any().cloned());
    let (one, other) = (one?, other?);
    run_sql(&one, "CREATE TABLE kept USING parquet AS SELECT 7 AS id").await?;
    run_sql(&one, "CREATE SCHEMA dropped").await?;
    run_sql(&other, "DROP SCHEMA dropped").await?;
    places.metastore.kill()?;
    let lost = ended(&other, "SELECT * FROM kept").await?;
    assert_eq!(lost.0, State::Failed, "{lost:?}");
    run_sql(&other, "SELECT 1").await?;
    places.metastore.restart().await?;
    until("the table to work again", RECOVERY_LIMIT, || async {
        let (state, _) = ended(&other, "SELECT * FROM kept").await?;
        Ok(state == State::Succeeded)
    })
    .await
}

/// Runs a statement. Returns its state and its error.
async fn ended(api: &Api, sql: &str) -> Result<(State, String)> {
    let job = api.submit("default", &Submit::sql(sql)).await?.job_id;
    let statement = api.ended(&job, TIME_LIMIT).await?;
    let error = statement.error.map(|error| error.message);
    Ok((statement.state, error.unwrap_or_default()))
}

async fn run_sql(api: &Api, sql: &str) -> Result<()> {
    let (state, error) = ended(api, sql).await?;
    ensure!(state == State::Succeeded, "`{sql}`: {error}");
    Ok(())
}
