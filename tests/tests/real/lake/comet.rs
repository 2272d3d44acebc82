//! Libra with Apache DataFusion Comet, on a separate executor with the task reaper.

use anyhow::Result;
use libra_tests::harness::{Libra, SparkServer};

use crate::privileges::run_with_authorization;

#[tokio::test]
async fn long_real_cache_profile_usage_policies_and_cancellation_work_with_comet() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .at_noon()
        .master("local-cluster[1,3,1024]")
        .conf("spark.sql.shuffle.partitions", "2")
        .with_shipped_task_settings()
        .comet()?;
    let spark = spark.start().await?;
    run_with_authorization(Libra::on(&spark.address()), "real/lake/comet.py", &[]).await?;
    Ok(())
}
