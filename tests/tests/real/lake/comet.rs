//! Libra with Apache DataFusion Comet.

use anyhow::Result;
use libra_tests::harness::{Libra, SparkServer};

use crate::privileges::run_with_authorization;

#[tokio::test]
async fn real_cache_profile_usage_and_policies_work_with_comet() -> Result<()> {
    run_cases("local[3]", &[]).await
}

#[tokio::test]
async fn long_real_comet_works_on_a_separate_executor_which_survives_a_cancellation() -> Result<()>
{
    run_cases("local-cluster[1,3,1024]", &["--long"]).await
}

async fn run_cases(master: &str, arguments: &[&str]) -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .at_noon()
        .master(master)
        .conf("spark.sql.shuffle.partitions", "2")
        .with_shipped_task_settings()
        .comet()?;
    let spark = spark.start().await?;
    run_with_authorization(Libra::on(&spark.address()), "real/lake/comet.py", arguments).await?;
    Ok(())
}
