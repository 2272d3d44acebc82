//! Clients can use any node: they submit to one, another runs the statement, and a third returns the result.

use anyhow::Result;
use libra_tests::harness::{State, until_some};

use super::{
    TIME_LIMIT, assert_succeeded, nothing_ran_twice, session_owned_by, sql, stub, three_nodes,
    until_running,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_is_accessible_through_every_node() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).isolated(20).start().await?;
    let (one, three) = (cluster.api(1)?, cluster.api(3)?);
    let session = session_owned_by(&cluster, 2).await?;

    let submitted = one
        .submit(&session, &sql("rows=2500 row_bytes=20 batch_rows=500"))
        .await?;
    // Read-your-writes: every node knows the statement at once.
    for id in cluster.ids() {
        let newest = cluster.api(id)?.statements("limit=1").await?;
        assert_eq!(newest.statements[0].job_id, submitted.job_id);
        let seen = cluster.api(id)?.statement(&submitted.job_id).await?;
        assert_eq!((seen.code, seen.owner_node_id), (submitted.code.clone(), 2));
    }
    let ended = three.ended(&submitted.job_id, TIME_LIMIT).await?;
    assert_succeeded(&ended);
    let pages = three.pages(&submitted.job_id, 400).await?;
    let rows: usize = pages.iter().map(|(page, _)| page.rows.values().len()).sum();
    assert_eq!((pages.len(), rows), (7, 2500));
    for id in cluster.ids() {
        let api = cluster.api(id)?;
        let again = api.pages(&submitted.job_id, 400).await?;
        let same = again.iter().zip(&pages).all(|((_, a), (_, b))| a == b);
        assert!(same && again.len() == pages.len(), "node {id}");
        assert_eq!(
            api.arrow(&submitted.job_id).await?,
            three.arrow(&submitted.job_id).await?
        );
        assert_eq!(
            api.csv(&submitted.job_id).await?,
            three.csv(&submitted.job_id).await?
        );
    }

    let hanging = three.submit(&session, &sql("hang")).await?;
    until_running(&stub, &hanging).await?;
    for api in cluster.apis() {
        until_some("progress at each node", TIME_LIMIT, || async {
            Ok(api.statement(&hanging.job_id).await?.progress)
        })
        .await?;
    }
    let cancel = one.cancel(&session, &hanging.job_id).await?;
    assert!(cancel.cancel_requested_at.is_some() || cancel.state.has_ended());
    let ended = cluster.api(2)?.ended(&hanging.job_id, TIME_LIMIT).await?;
    assert_eq!(ended.state, State::Cancelled, "{:?}", ended.error);

    cluster.same_everywhere("statements?limit=100").await?;
    cluster
        .same_everywhere(&format!("sessions/{session}/statements"))
        .await?;
    nothing_ran_twice(&stub).await?;
    cluster.until_registries_equal().await
}
