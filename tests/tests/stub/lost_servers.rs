//! A short run of `libra-chaos lost-servers`.

use anyhow::Result;
use libra_tests::scenarios::run;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sessions_keep_their_state_while_spark_servers_are_killed() -> Result<()> {
    let line = "lost-servers --short --servers 2 --users 4 --seed 7";
    run(line).await?.passed()
}
