//! No client gives up on a statement that sends nothing for minutes.
//!
//! Needs all clients that `tests/run all` installs.

use anyhow::Result;
use libra_tests::harness::{HiveDriver, Libra, SparkServer, run_users};

/// Each client has a task that sleeps, so this is more than there are clients.
const CORES: u32 = 48;
const SILENCE_SECONDS: &str = "300";

#[tokio::test]
async fn long_real_clients_do_not_time_out_during_a_ten_minute_wait() -> Result<()> {
    let spark = SparkServer::builder().cores(CORES).with_plugin();
    let spark = spark.start().await?;
    let node = Libra::on(&spark.address())
        .set("libra.scheduler.slots", CORES)
        .set("libra.scheduler.express-slots", 0);
    let node = node.start().await?;
    let arguments = [
        &format!("127.0.0.1:{}", node.thrift()),
        &format!("127.0.0.1:{}", node.livy()),
        &HiveDriver::Hive2.class_path()?,
        &HiveDriver::Hive4.class_path()?,
        SILENCE_SECONDS,
    ];
    run_users("real/silence/main.py", &node, &arguments).await
}
