//! Replaces a node of the cluster by a new one.

use std::time::Duration;

use anyhow::{Context, Result};

use super::super::testbed::Testbed;
use crate::harness::{until, until_some};

/// Time limit of each step.
const DONE_WITHIN: Duration = Duration::from_secs(40);

/// Adds a node with a new id, makes it a voter, removes `old` and ends its process.
///
/// # Errors
/// If a step fails or takes too long.
pub(super) async fn replace(testbed: &mut Testbed, old: u64) -> Result<()> {
    let id = testbed.cluster.ids().last().copied().unwrap_or(0) + 1;
    let options = testbed.ground.process_options(id).await?;
    let new = testbed
        .cluster
        .prepare_new_node_with(|_| Ok(options))
        .await?;
    testbed.cluster.spawn(new)?;
    let via = *testbed
        .cluster
        .ids()
        .iter()
        .find(|id| **id != old && **id != new)
        .context("nobody is left")?;
    let cluster = &testbed.cluster;
    // Like an operator, retry when the cluster cannot change its members yet.
    retry("a node to be added", || cluster.add(via, new)).await?;
    retry("a node to get a vote", || cluster.promote(via, new)).await?;
    cluster.until_voter(new).await?;
    retry("a node to be taken out", || cluster.remove(via, old)).await?;
    until("the members to be the new ones", DONE_WITHIN, || async {
        let members = cluster.status(via).await?.members;
        Ok(members.iter().all(|member| member.node_id != old))
    })
    .await?;
    testbed.cluster.forget(old)
}

async fn retry<T, F, Fut>(what: &str, request: F) -> Result<T>
where
    F: Fn() -> Fut,
    Fut: Future<Output = Result<T>>,
{
    until_some(what, DONE_WITHIN, || {
        let response = request();
        async { Ok(response.await.ok()) }
    })
    .await
}
