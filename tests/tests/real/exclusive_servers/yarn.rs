//! A server whose driver runs in YARN.

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, State, Submit, Yarn};
use reqwest::Method;
use serde_json::json;

use super::{TIME_LIMIT, UNREACHABLE_SPARK, create_session};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_server_runs_on_yarn_and_leaves_no_container() -> Result<()> {
    let yarn = Yarn::start().await?;
    let cluster = yarn.configure_cluster(Cluster::on(UNREACHABLE_SPARK).isolated(5));
    let cluster = cluster.set("spark.launch.master", "yarn").start().await?;
    let api = cluster.api(1)?;
    let ann = json!({"sessionId": "ann", "conf": {"spark.executor.instances": "1"}});
    create_session(api, &ann).await?.expect(&[201])?;
    let query = Submit::sql("SELECT sum(id) FROM range(10)");
    let ended = api.run("ann", &query, TIME_LIMIT).await?;
    ensure!(ended.state == State::Succeeded, "{:?}", ended.error);
    ensure!(yarn.applications().await? == ["UNDEFINED"]);
    let close = api.request(Method::DELETE, "sessions/ann");
    api.send(close).await?.expect(&[204])?;
    yarn.until_empty(TIME_LIMIT).await
}
