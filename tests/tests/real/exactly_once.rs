//! One node with a real Spark runs each statement exactly once, even if `libra` is killed.
//!
//! **Invariant:** Spark counts what it ran, never Libra.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Marker, SharedSpark, State, Submit, bytes_below, until};
use serde_json::json;

const TIME_LIMIT: Duration = Duration::from_secs(120);

/// 100 000 rows of about 1 KB in 40 partitions, always the same bytes.
const HUNDRED_MEGABYTES: &str = "SELECT id, repeat(sha2(cast(id AS string), 256), 16) AS text \
     FROM range(0, 100000, 1, 40)";

#[tokio::test]
async fn real_killed_in_the_middle_of_a_statement_it_goes_on_and_spark_ran_it_once() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut libra = Libra::on(&spark.address).start().await?;
    let (marker, next) = (Marker::new(), Marker::new());
    let submit = Submit::sql(marker.sleeping(10_000));
    let job = libra.api.submit("default", &submit).await?.job_id;
    spark.rest.until_running(marker, TIME_LIMIT).await?;

    libra.kill()?;
    libra.start().await?;

    let after = libra
        .api
        .submit("default", &Submit::sql(next.sleeping(1)))
        .await?
        .job_id;
    for (job, marker) in [(job, marker), (after, next)] {
        let ended = libra.api.ended(&job, TIME_LIMIT).await?;
        assert_eq!(ended.state, State::Succeeded, "{:?}", ended.error);
        assert_eq!(ended.rows()[0][0], json!(marker.number()));
        spark.rest.ran(marker, 1).await?;
    }
    Ok(())
}

#[tokio::test]
async fn real_killed_in_the_middle_of_a_result_its_bytes_are_those_of_a_calm_run() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut libra = Libra::on(&spark.address).start().await?;
    let calm = libra
        .api
        .run("default", &Submit::sql(HUNDRED_MEGABYTES), TIME_LIMIT)
        .await?;
    assert_eq!(calm.state, State::Succeeded, "{:?}", calm.error);
    let wanted = libra.api.arrow(&calm.job_id).await?;
    ensure!(wanted.len() > 100_000_000, "only {} bytes", wanted.len());

    let before = bytes_below(&libra.data_dir());
    let job = libra
        .api
        .submit("default", &Submit::sql(HUNDRED_MEGABYTES))
        .await?
        .job_id;
    until("a part of the result", TIME_LIMIT, || {
        let part = bytes_below(&libra.data_dir()).saturating_sub(before);
        async move { Ok(part > 10_000_000) }
    })
    .await?;
    libra.kill()?;
    let part = bytes_below(&libra.data_dir()).saturating_sub(before);
    ensure!(
        part < 100_000_000,
        "killed too late: {part} bytes were there"
    );
    libra.start().await?;

    let ended = libra.api.ended(&job, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Succeeded, "{:?}", ended.error);
    assert!(libra.api.arrow(&job).await? == wanted, "the bytes differ");
    Ok(())
}
