//! A server whose driver runs in YARN.

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Yarn};
use libra_tests::scene::NOWHERE;
use serde_json::json;

use crate::common::{TIME_LIMIT, close_session, create_session, run_in};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_stopped_server_leaves_no_yarn_container() -> Result<()> {
    let yarn = Yarn::start().await?;
    let cluster = yarn.configure_cluster(Cluster::on(NOWHERE).isolated(5));
    let cluster = cluster.set("spark.launch.master", "yarn").start().await?;
    let api = cluster.api(1)?;
    let ann = json!({"sessionId": "ann", "conf": {"spark.executor.instances": "1"}});
    create_session(api, &ann).await?;
    run_in(api, "ann", "SELECT sum(id) FROM range(10)").await?;
    ensure!(yarn.applications().await? == ["UNDEFINED"]);
    close_session(api, "ann").await?;
    yarn.until_empty(TIME_LIMIT).await
}
