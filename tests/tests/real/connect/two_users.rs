//! Two users of one Spark, who write and read the same tables.

use anyhow::Result;
use libra_tests::harness::{Marker, State, run_users};

use crate::common::{TIME_LIMIT, begin, coordinator};

#[tokio::test]
async fn long_real_what_a_user_keeps_hides_no_rows_and_shows_none_of_others() -> Result<()> {
    let (_, libra) = coordinator().await?;
    let prefix = format!("two_users_{}", Marker::new());
    run_users("real/connect/two_users.py", &libra, &[&prefix]).await
}

#[tokio::test]
async fn real_a_statement_that_waits_for_a_table_can_be_cancelled() -> Result<()> {
    let (spark, libra) = coordinator().await?;
    let marker = Marker::new();
    let create = |query: &str| format!("CREATE TABLE waiting_{marker} AS {query}");
    let first = begin(&libra.api, &create(&marker.sleeping(600_000))).await?;
    spark.rest.until_running(marker, TIME_LIMIT).await?;

    let second = begin(&libra.api, &create("SELECT 1 AS id")).await?;
    libra.api.cancel("default", &second).await?;

    assert_eq!(
        libra.api.ended(&second, TIME_LIMIT).await?.state,
        State::Cancelled
    );
    assert_eq!(libra.api.statement(&first).await?.state, State::Running);
    libra.api.cancel("default", &first).await?;
    assert_eq!(
        libra.api.ended(&first, TIME_LIMIT).await?.state,
        State::Cancelled
    );
    Ok(())
}
