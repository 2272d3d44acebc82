//! Small queries and metadata statements pass a queue of long statements (I35).

use anyhow::Result;
use libra_tests::harness::{ADMIN_TOKEN, BorrowedSpark, Libra, run_users, tokens_of_users};

#[tokio::test]
async fn real_small_queries_pass_the_queue_on_every_port() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    let node = Libra::on(&spark.address).set("libra.scheduler.slots", 1);
    let node = node.set("libra.authorization", "on").with_logins();
    let node = node.start().await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let thrift = node.thrift().to_string();
    run_users("real/probes.py", &node, &[&tokens, &thrift]).await
}
