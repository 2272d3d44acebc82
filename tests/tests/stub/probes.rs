//! A read that finds no slot is probed, and passes the queue if it is small (I35).

use anyhow::Result;
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_tests::harness::{Libra, State, Statement, Submit, until};
use libra_tests::scene::{TIME_LIMIT, sql, succeeded};
use libra_tests::stub::server::StubSpark;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::support::{Admin, one_node, run_ok, sql_request};

/// A node whose only slot is taken by the returned statement.
async fn without_free_slot() -> Result<(StubSpark, Libra, Statement)> {
    let (spark, node) = one_node(&[("libra.scheduler.slots", "1")]).await?;
    // This statement finds a free slot, and opens the session.
    run_ok(&node.api, "default", &sql("probe=small")).await?;
    let holder = node.api.submit("default", &sql("hang")).await?;
    until("Spark to run the long statement", TIME_LIMIT, || async {
        Ok(spark.executions().len() == 2)
    })
    .await?;
    assert_eq!(spark.ledger(|it| it.probes().len()), 0);
    Ok((spark, node, holder))
}

fn probes_of(spark: &StubSpark, code: &str) -> usize {
    spark.ledger(|ledger| ledger.probes().iter().filter(|it| it.code == code).count())
}

async fn until_probed(spark: &StubSpark, code: &str, times: usize) -> Result<()> {
    until(&format!("{times} probes of {code}"), TIME_LIMIT, || async {
        Ok(probes_of(spark, code) == times)
    })
    .await
}

#[tokio::test]
async fn only_a_small_read_passes_the_queue() -> Result<()> {
    let (spark, node, holder) = without_free_slot().await?;
    let write = Submit::sql("/* stub: probe=small writes=1 */ INSERT INTO t SELECT 1");
    let (large, undecided, small) = (sql("rows=1"), sql("probe=unknown"), sql("probe=small"));
    let mut waiting = Vec::new();
    for statement in [&write, &large, &undecided] {
        waiting.push(node.api.submit("default", statement).await?);
    }
    until_probed(&spark, &undecided.code, 3).await?;
    run_ok(&node.api, "default", &small).await?;
    for statement in &waiting {
        let now = node.api.statement(&statement.job_id).await?;
        assert_eq!(now.state, State::Queued);
    }

    node.api.cancel("default", &holder.job_id).await?;
    for statement in &waiting {
        succeeded(&node.api.ended(&statement.job_id, TIME_LIMIT).await?)?;
    }
    let probes = [&write, &large, &undecided, &small].map(|it| probes_of(&spark, &it.code));
    assert_eq!(probes, [0, 1, 3, 1]);
    assert!(spark.ledger(|it| it.repeated_operations().is_empty()));
    Ok(())
}

#[tokio::test]
async fn a_small_query_of_a_spark_connect_client_passes_the_queue() -> Result<()> {
    let (spark, node, holder) = without_free_slot().await?;
    let url = format!("http://127.0.0.1:{}", node.connect());
    let mut rpc = SparkConnectServiceClient::new(Channel::from_shared(url)?.connect().await?);
    let (session, small) = (Uuid::new_v4().to_string(), sql("probe=small"));
    let request = sql_request(&session, &Uuid::new_v4().to_string(), &small.code);
    let read_all = async {
        let mut responses = rpc.execute_plan(request).await?.into_inner();
        while responses.message().await?.is_some() {}
        anyhow::Ok(())
    };
    tokio::time::timeout(TIME_LIMIT, read_all).await??;
    assert_eq!(probes_of(&spark, &small.code), 1);
    assert_eq!(spark.ledger(|it| it.count_of_code(&small.code)), 1);
    let holder = node.api.statement(&holder.job_id).await?;
    assert_eq!(holder.state, State::Running);
    Ok(())
}

#[tokio::test]
async fn a_small_query_does_not_wait_for_the_probes_of_a_backlog() -> Result<()> {
    let (spark, node, _) = without_free_slot().await?;
    // One user in one session. The probes of this backlog take 20 s.
    for _ in 0..30 {
        node.api.submit("default", &sql("probe_ms=2000")).await?;
    }
    let small = Submit {
        pool: Some("default".to_owned()),
        ..sql("probe=small")
    };
    run_ok(&node.api, "default", &small).await?;
    let probes = spark.ledger(|it| it.probes().to_vec());
    let ahead = probes.iter().position(|it| it.code == small.code);
    assert!(ahead.is_some_and(|it| it < 25), "{probes:?}");
    assert!(probes.iter().all(|it| it.pool == "default"), "{probes:?}");
    Ok(())
}

#[tokio::test]
async fn a_statement_is_probed_when_its_pool_is_resumed() -> Result<()> {
    let (spark, node, _) = without_free_slot().await?;
    let admin = Admin::of(&node);
    admin.script("$ pools pause default").await?;
    let small = sql("probe=small");
    let waiting = node.api.submit("default", &small).await?;
    assert_eq!(probes_of(&spark, &small.code), 0);
    admin.script("$ pools resume default").await?;
    succeeded(&node.api.ended(&waiting.job_id, TIME_LIMIT).await?)
}
