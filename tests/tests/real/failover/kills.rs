//! `kill -9` while Spark runs a statement.

use anyhow::{Result, ensure};
use libra_tests::harness::{Marker, SharedSpark, Submit, until};
use serde_json::json;

use super::{TIME_LIMIT, session_owned_by, succeeded, three_nodes};

async fn check_kill(owner_leads: bool) -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut cluster = three_nodes(&spark).start().await?;
    let leader = cluster.leader().await?;
    let follower = cluster.others(leader)[0];
    let owner = if owner_leads { leader } else { follower };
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
        let submit = Submit::sql(other.sleeping(1));
        succeeded(&api.run(&in_session, &submit, TIME_LIMIT).await?)?;
        spark.rest.ran(other, 1).await?;
    }
    for id in &ids {
        let ended = cluster.api(*id)?.ended(&job, TIME_LIMIT).await?;
        succeeded(&ended)?;
        ensure!(ended.rows()[0][0] == json!(marker.number()), "{ended:?}");
    }
    spark.rest.ran(marker, 1).await?;
    cluster.restart(owner).await?;
    succeeded(&cluster.api(owner)?.statement(&job).await?)?;
    cluster.until_registries_equal().await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_statement_outlives_the_owner_of_its_session() -> Result<()> {
    check_kill(false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_statement_outlives_an_owner_that_leads() -> Result<()> {
    check_kill(true).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_statement_outlives_two_owners_with_a_restart_between() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut cluster = three_nodes(&spark).start().await?;
    let mut victim = cluster.leader().await?;
    let session = session_owned_by(&cluster, victim).await?;
    let marker = Marker::new();
    let submit = Submit::sql(marker.sleeping(25_000));
    let job = cluster.any()?.submit(&session, &submit).await?.job_id;
    spark.rest.until_running(marker, TIME_LIMIT).await?;
    for _ in 0..2 {
        cluster.kill9(victim)?;
        let next = cluster.others(victim);
        until("the session to move", TIME_LIMIT, || async {
            let reply = cluster
                .api(next[0])?
                .get(&format!("sessions/{session}"))
                .await?;
            let seen = reply.json::<libra_tests::harness::Session>(&[200]).ok();
            Ok(seen.is_some_and(|seen| seen.owner.node_id != victim))
        })
        .await?;
        cluster.restart(victim).await?;
        victim = cluster.owner_of(&session).await?;
    }
    for id in cluster.ids() {
        succeeded(&cluster.api(id)?.ended(&job, TIME_LIMIT).await?)?;
    }
    spark.rest.ran(marker, 1).await
}
