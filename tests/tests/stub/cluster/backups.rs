//! A backup under load is restored into a new cluster, after the old nodes have lost their disks.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use libra_proto::admin::{
    ListPoolsRequest, ListSessionsRequest, ListStatementsRequest, Statement, StatementState,
};
use libra_tests::harness::{Cluster, until};
use libra_tests::load::RetryingClients;
use tempfile::{NamedTempFile, TempPath};

use super::{TIME_LIMIT, assert_succeeded, nothing_ran_twice, sql, stub, three_nodes};
use crate::support::{Admin, run_ok};

const CLIENTS: usize = 4;

/// Makes a backup with `libra admin`.
pub(super) async fn backup(cluster: &Cluster, via: u64) -> Result<TempPath> {
    let file = NamedTempFile::new()?.into_temp_path();
    Admin::of(cluster.node(via)?)
        .script(&format!("$ backup {} --force", file.display()))
        .await?;
    Ok(file)
}

pub(super) async fn restore(cluster: &Cluster, via: u64, file: &TempPath) -> Result<()> {
    Admin::of(cluster.node(via)?)
        .script(&format!("$ restore {} --yes", file.display()))
        .await
}

/// All statements, by id.
async fn statements(cluster: &Cluster, via: u64) -> Result<BTreeMap<String, Statement>> {
    let mut admin = cluster.admin(via).await?;
    let mut all = BTreeMap::new();
    let mut asked = ListStatementsRequest {
        limit: 1_000,
        ..ListStatementsRequest::default()
    };
    loop {
        let page = admin.list_statements(asked.clone()).await?.into_inner();
        let found = page.statements.into_iter();
        all.extend(found.map(|statement| (statement.job_id.clone(), statement)));
        if page.next.is_empty() {
            return Ok(all);
        }
        asked.after = page.next;
    }
}

async fn sessions_and_pools(cluster: &Cluster, via: u64) -> Result<(Vec<String>, Vec<String>)> {
    let mut admin = cluster.admin(via).await?;
    let sessions = admin.list_sessions(ListSessionsRequest::default()).await?;
    let sessions = sessions.into_inner().sessions.into_iter();
    let pools = admin.list_pools(ListPoolsRequest {}).await?.into_inner();
    let pools = pools
        .pools
        .into_iter()
        .map(|pool| pool.record.unwrap_or_default());
    Ok((
        sessions.map(|session| session.session_id).collect(),
        pools
            .map(|pool| format!("{} {} {}", pool.name, pool.weight, pool.paused))
            .collect(),
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_taken_under_load_can_be_restored() -> Result<()> {
    let stub = stub().await?;
    let mut old = three_nodes(&stub).isolated(CLIENTS + 4).start().await?;
    let kept = run_ok(old.api(1)?, "kept", &sql("rows=30")).await?;
    let hanging = old.api(2)?.submit("kept", &sql("hang")).await?;
    Admin::of(old.node(3)?)
        .script("$ pools set nightly --weight 7")
        .await?;
    let load = RetryingClients::begin(&old.apis(), CLIENTS, true);
    until("some load", TIME_LIMIT, || async {
        Ok(load.so_far().succeeded > 5 * CLIENTS)
    })
    .await?;
    let before = statements(&old, 1).await?;
    let file = backup(&old, 2).await?;
    load.finish().await?;
    let (sessions, pools) = sessions_and_pools(&old, 1).await?;
    for id in old.running() {
        old.kill9(id)?;
        old.wipe(id)?;
    }

    let new = three_nodes(&stub).isolated(CLIENTS + 4).start().await?;
    restore(&new, 3, &file).await?;
    for via in new.running() {
        assert_eq!(
            sessions_and_pools(&new, via).await?,
            (sessions.clone(), pools.clone())
        );
        let after = statements(&new, via).await?;
        for (job, was) in &before {
            let is = after.get(job).with_context(|| format!("{job} is gone"))?;
            assert_eq!((&was.code, &was.pool), (&is.code, &is.pool));
            match was.state() {
                StatementState::Queued | StatementState::Running => {}
                ended => assert_eq!(is.state(), ended, "{job}"),
            }
        }
        ensure!(
            after
                .values()
                .all(|statement| statement.completed_at_ms != 0)
        );
    }

    // Statements that had not ended have an unknown outcome. Those that had ended keep it, but their rows are lost.
    let api = new.api(1)?;
    let unknown = api.statement(&hanging.job_id).await?;
    assert_eq!(unknown.error_class(), Some("LIBRA_OUTCOME_UNKNOWN"));
    let succeeded = api.statement(&kept.job_id).await?;
    assert_succeeded(&succeeded);
    let path = format!("/api/v1/statements/{}/result", kept.job_id);
    let lost = api.get(&path).await?.problem(409)?;
    assert_eq!(lost.code, "result-lost");

    // The session works again. The response says that it has a new Spark session.
    let reply = api.try_submit("kept", &sql("rows=2"), 40).await?;
    ensure!(reply.header("libra-session-reset").is_some(), "{reply:?}");
    let first: libra_tests::harness::Statement = reply.json(&[200])?;
    assert_succeeded(&first);
    let number = |job: &str| job.trim_start_matches("job-").parse::<u64>();
    ensure!(number(&first.job_id)? > 1_000_000, "{}", first.job_id);
    new.until_registries_equal().await?;
    nothing_ran_twice(&stub).await?;
    Ok(())
}
