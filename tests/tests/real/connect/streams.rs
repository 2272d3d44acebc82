//! Streaming queries of PySpark.

use anyhow::Result;
use libra_tests::harness::{Libra, SharedSpark, run_users};

#[tokio::test]
async fn long_real_a_streaming_query_is_listed_until_it_is_cancelled() -> Result<()> {
    let libra = Libra::on(&SharedSpark::find()?.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.express-slots", 0)
        .set("libra.limits.streaming-queries", 6);
    run_users("real/connect/streams.py", &libra.start().await?, &[]).await
}
