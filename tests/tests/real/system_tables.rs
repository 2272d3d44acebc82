//! `information_schema` and `libra.system` (I37). The plug-in's `SystemTablesTest` has the rules of names and conditions.

use anyhow::{Result, ensure};
use libra_tests::harness::{
    ADMIN_TOKEN, Api, BorrowedSpark, Cluster, Libra, SharedSpark, SparkServer, Submit, run_users,
    tokens_of_users, until,
};
use libra_tests::scene::session_owned_by;
use serde_json::{Value, json};

use crate::common::{TIME_LIMIT, finish, run_in};

async fn run_cases(spark: &str) -> Result<()> {
    let node = Libra::on(spark)
        .with_logins()
        .set("libra.authorization", "on")
        .set("libra.scheduler.slots", 1)
        .start()
        .await?;
    let tokens = tokens_of_users(&node, ADMIN_TOKEN).await?;
    let ports = [node.thrift(), node.livy()].map(|port| port.to_string());
    run_users(
        "real/system_tables.py",
        &node,
        &[&tokens, &ports[0], &ports[1]],
    )
    .await
}

#[tokio::test]
async fn real_system_tables_have_what_rest_shows_each_user() -> Result<()> {
    let spark = BorrowedSpark::take()?;
    run_cases(&spark.address).await
}

#[tokio::test]
async fn long_real_system_tables_work_with_separate_executors() -> Result<()> {
    let spark = SparkServer::builder()
        .with_plugin()
        .with_two_executors()
        .start()
        .await?;
    run_cases(&spark.address()).await
}

/// Checks that `statements` has each id once, from the first to that of the query. Returns the state of `job`.
async fn state_of(api: &Api, job: &str) -> Result<Value> {
    let sql = "SELECT statement_id, execution_status FROM libra.system.statements";
    let query = run_in(api, "reader", sql).await?;
    let rows = query.rows();
    let mut ids = Vec::from_iter(rows.iter().map(|row| row[0].clone()));
    ids.sort_by_key(|id| (id.to_string().len(), id.to_string()));
    let expected = Vec::from_iter((1..=ids.len()).map(|number| json!(format!("job-{number}"))));
    ensure!(
        ids == expected && ids.last() == Some(&json!(query.job_id)),
        "{rows:?}"
    );
    let row = rows.into_iter().find(|row| row[0] == job);
    Ok(row.map_or(Value::Null, |row| row[1].clone()))
}

async fn require_state_everywhere(cluster: &Cluster, job: &str, state: &str) -> Result<()> {
    for id in cluster.running() {
        let found = state_of(cluster.api(id)?, job).await?;
        ensure!(found == state, "node {id}: {job} is {found}, not {state}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_a_statement_is_listed_once_in_each_state_and_after_a_failover() -> Result<()> {
    let spark = SharedSpark::find()?;
    let mut cluster = Cluster::on(&spark.address).isolated(40).start().await?;
    let leader = cluster.leader().await?;
    let session = session_owned_by(&cluster, leader).await?;
    let survivor = cluster.others(leader)[0];
    crate::common::admin(cluster.node(survivor)?, "pools pause interactive").await?;
    let sleeping = Submit {
        pool: Some("interactive".to_owned()),
        ..Submit::sql("SELECT reflect('java.lang.Thread', 'sleep', 600000L) FROM range(0, 1, 1, 1)")
    };
    let api = cluster.api(survivor)?.clone();
    let job = api.submit(&session, &sleeping).await?.job_id;
    require_state_everywhere(&cluster, &job, "queued").await?;

    crate::common::admin(cluster.node(survivor)?, "pools resume interactive").await?;
    until("the statement to run", TIME_LIMIT, || async {
        Ok(state_of(&api, &job).await? == "running")
    })
    .await?;
    // This query has begun before the leader's death, or begins during the election.
    let count =
        Submit::sql("SELECT count(*) = count(DISTINCT statement_id) FROM libra.system.statements");
    let interrupted = api.submit("reader", &count).await?.job_id;
    cluster.kill9(leader)?;
    until("a new leader", TIME_LIMIT, || async {
        Ok(api
            .statement(&job)
            .await
            .is_ok_and(|it| it.owner_node_id != leader))
    })
    .await?;
    assert_eq!(finish(&api, &interrupted).await?.rows(), [[json!(true)]]);
    require_state_everywhere(&cluster, &job, "running").await?;

    api.cancel(&session, &job).await?;
    api.ended(&job, TIME_LIMIT).await?;
    cluster.restart(leader).await?;
    require_state_everywhere(&cluster, &job, "cancelled").await?;
    api.close_sessions().await
}
