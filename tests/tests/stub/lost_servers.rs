//! A short run of `libra-lost-servers`.

use anyhow::Result;
use libra_tests::lost_servers::{Options, run};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_keep_their_state_while_spark_servers_are_killed() -> Result<()> {
    let options = Options {
        kills: 25,
        servers: 2,
        users: 4,
        seed: 7,
    };
    let report = run(options).await?;
    assert!(report.faults.is_empty(), "{report}");
    Ok(())
}
