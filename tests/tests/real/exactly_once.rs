//! A single node is killed while it stores a result of a real Spark.

use anyhow::{Result, ensure};
use libra_tests::harness::{bytes_below, until};

use crate::common::{TIME_LIMIT, begin, coordinator, finish, run};

/// 100 000 rows of about 1 KB in 40 partitions, always the same bytes.
const HUNDRED_MEGABYTES: &str = "SELECT id, repeat(sha2(cast(id AS string), 256), 16) AS text \
     FROM range(0, 100000, 1, 40)";

#[tokio::test]
async fn real_a_partly_stored_result_has_the_same_bytes_after_a_restart() -> Result<()> {
    let (_, mut libra) = coordinator().await?;
    let calm = run(&libra.api, HUNDRED_MEGABYTES).await?;
    let wanted = libra.api.arrow(&calm.job_id).await?;
    ensure!(wanted.len() > 100_000_000, "only {} bytes", wanted.len());

    let before = bytes_below(&libra.data_dir());
    let job = begin(&libra.api, HUNDRED_MEGABYTES).await?;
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

    finish(&libra.api, &job).await?;
    assert!(libra.api.arrow(&job).await? == wanted, "the bytes differ");
    Ok(())
}
