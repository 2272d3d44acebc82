//! `kill -9` while Spark runs a statement.

use anyhow::{Result, ensure};
use libra_tests::harness::{Cluster, Marker, SharedSpark, Submit, until};
use libra_tests::scene::{session_owned_by, succeeded};
use serde_json::json;

use crate::common::{TIME_LIMIT, finish, run_in};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_running_statement_continues_after_its_owner_node_is_killed() -> Result<()> {
    let spark = SharedSpark::find()?;
    let cluster = Cluster::on(&spark.address).isolated(40);
    let mut cluster = cluster.start().await?;
    let owner = cluster.others(cluster.leader().await?)[0];
    let session = session_owned_by(&cluster, owner).await?;
    let marker = Marker::new();
    let submit = Submit::sql(marker.sleeping(12_000));
    let job = cluster.any()?.submit(&session, &submit).await?.job_id;
    spark.rest.until_running(marker, TIME_LIMIT).await?;
    cluster.kill9(owner)?;

    // The other nodes still work: they list statements, and run new ones in this session and in new sessions.
    let ids = cluster.running();
    for (n, id) in ids.iter().enumerate() {
        let api = cluster.api(*id)?;
        until("an answer", TIME_LIMIT, || async {
            let reply = api.get("statements?limit=10").await?;
            Ok(reply.status.is_success())
        })
        .await?;
        let other = Marker::new();
        let in_session = if n == 0 {
            session.clone()
        } else {
            format!("new-{id}")
        };
        run_in(api, &in_session, &other.sleeping(1)).await?;
        spark.rest.ran(other, 1).await?;
    }
    for id in &ids {
        let ended = finish(cluster.api(*id)?, &job).await?;
        ensure!(ended.rows()[0][0] == json!(marker.number()), "{ended:?}");
    }
    spark.rest.ran(marker, 1).await?;
    cluster.restart(owner).await?;
    succeeded(&cluster.api(owner)?.statement(&job).await?)?;
    cluster.until_registries_equal().await
}
