//! The console's button that releases the locks of a dead Spark server.

use std::path::Path;

use anyhow::Result;
use libra_tests::harness::{Libra, Metastore, SparkServer};
use serde_json::json;

use super::browse;
use crate::catalog::dead_writer::kill_spark_in_commit;
use crate::catalog::{compile_file_system, on_file_system};

#[tokio::test]
async fn long_real_a_stuck_lock_is_released_only_after_a_confirmation() -> Result<()> {
    let (classes, metastore) = (compile_file_system()?, Metastore::start().await?);
    let spark = on_file_system(metastore.spark(SparkServer::builder()), &classes);
    let mut spark = spark.start().await?;
    let node = Libra::on(&spark.address()).start().await?;
    let folder = Path::new(&metastore.warehouse()).join("pay");
    let write = kill_spark_in_commit(&node.api, &mut spark, &folder).await?;
    let given = json!({ "nodes": [node.api.base()], "write": write });
    browse("console", "release_of_a_stuck_lock", given).await
}
