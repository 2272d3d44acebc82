//! A single node is killed while it stores a result of a real Spark.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, SharedSpark, State, Submit, bytes_below, until};

const TIME_LIMIT: Duration = Duration::from_secs(120);

/// 100 000 rows of about 1 KB in 40 partitions, always the same bytes.
const HUNDRED_MEGABYTES: &str = "SELECT id, repeat(sha2(cast(id AS string), 256), 16) AS text \
     FROM range(0, 100000, 1, 40)";

#[tokio::test]
async fn real_a_partly_stored_result_has_the_same_bytes_after_a_restart() -> Result<()> {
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
