//! Two OVERWRITEs of one table, while something happens to the first. The table must never have the rows of both.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::types::LOCK_TIMEOUT;
use tokio::time::timeout;

use super::site::{Site, User, Write, publishes};
use crate::harness::{HeldRequest, Signal, State, Statement};
use crate::report::Report;
use crate::scene::succeeded;

/// Begins an OVERWRITE with marker 1. The store holds its first file, in the commit or in a task.
async fn begin_held(
    site: &Site,
    user: &User,
    table: &str,
    in_commit: bool,
) -> Result<(String, HeldRequest)> {
    let directory = format!("/{table}/");
    let held = site.lake.store.proxy.hold(move |it| {
        it.contains(&directory)
            && it.starts_with("PUT ")
            && it.ends_with(".parquet")
            && publishes(it, "parquet") == in_commit
    });
    Ok((
        user.begin(&Write::Overwrite.sql(table, 1)).await?,
        held.await?,
    ))
}

/// Waits until a statement says that the owner of its lock is silent.
async fn until_blocked(user: &User, job: &str) -> Result<()> {
    let is_blocked = |it: &Statement| format!("{:?}", it.waiting_for).contains("does not answer");
    let waiter = user.until(job, is_blocked).await?;
    ensure!(
        waiter.state == State::Running,
        "it has not waited: {waiter:?}"
    );
    Ok(())
}

pub(super) async fn run(site: &mut Site, report: &mut Report) -> Result<()> {
    let [ann, ben] = &site.users().await?;
    for table in ["publishes", "computes", "begun", "waits", "killed"] {
        ann.create(table, "parquet").await?;
    }
    the_owner_is_paused(site, ann, ben, report).await?;
    the_quorum_is_lost(site, ann, ben, report).await?;
    the_owner_dies(site, ann, ben, report).await
}

async fn the_owner_is_paused(
    site: &Site,
    ann: &User,
    ben: &User,
    report: &mut Report,
) -> Result<()> {
    let (publishing, in_commit) = begin_held(site, ann, "publishes", true).await?;
    let (computing, in_task) = begin_held(site, ann, "computes", false).await?;
    site.servers[0].signal(Signal::STOP)?;
    drop((in_commit, in_task));
    let waiter = ben.begin(&Write::Overwrite.sql("publishes", 2)).await?;
    ben.run(&Write::Overwrite.sql("computes", 2)).await?;
    until_blocked(ben, &waiter).await?;
    site.servers[0].signal(Signal::CONT)?;
    succeeded(&ann.ended(&publishing).await?)?;
    succeeded(&ben.ended(&waiter).await?)?;
    let error = format!("{:?}", ann.ended(&computing).await?.error);
    ensure!(error.contains("nothing was written"), "{error}");
    ben.check(
        "publishes",
        &[2],
        "the owner is paused in its commit",
        report,
    )
    .await?;
    ben.check(
        "computes",
        &[2],
        "the owner is paused before its commit",
        report,
    )
    .await
}

async fn the_quorum_is_lost(
    site: &mut Site,
    ann: &User,
    ben: &User,
    report: &mut Report,
) -> Result<()> {
    let (publishing, in_commit) = begin_held(site, ann, "begun", true).await?;
    let (computing, in_task) = begin_held(site, ann, "waits", false).await?;
    let waiter = ben.begin(&Write::Overwrite.sql("begun", 2)).await?;
    let waiting = ben
        .until(&waiter, |it| {
            it.waiting_for.as_ref().is_some_and(|it| it.table.is_some())
        })
        .await?;
    ensure!(
        waiting
            .waiting_for
            .as_ref()
            .is_some_and(|it| it.job_ids == [publishing.as_str()]),
        "{waiting:?}"
    );
    let followers = site.cluster.others(site.cluster.leader().await?);
    followers
        .iter()
        .try_for_each(|id| site.cluster.kill9(*id))?;
    let proxy = &site.lake.store.proxy;
    let finished = proxy.hold(|it| it.starts_with("PUT ") && it.ends_with("/begun/_SUCCESS"));
    drop(in_commit);
    drop(finished.await?);
    let next = proxy.hold(|it| publishes(it, "parquet"));
    drop(in_task);
    if timeout(LOCK_TIMEOUT + Duration::from_secs(2), next)
        .await
        .is_ok()
    {
        report.broken("a commit has begun without a quorum");
    }
    for id in followers {
        site.cluster.restart(id).await?;
    }
    for (user, job) in [(ann, publishing), (ann, computing), (ben, waiter)] {
        succeeded(&user.ended(&job).await?)?;
    }
    ben.check("begun", &[2], "the quorum is lost in a commit", report)
        .await?;
    ben.check("waits", &[1], "the quorum is lost before a commit", report)
        .await
}

async fn the_owner_dies(
    site: &mut Site,
    ann: &User,
    ben: &User,
    report: &mut Report,
) -> Result<()> {
    let (_, in_commit) = begin_held(site, ann, "killed", true).await?;
    let release = format!("locks release {}", site.servers[0].address());
    let refused = site.admin(&format!("{release} --yes")).await?;
    ensure!(refused.err.contains("may still write"), "{refused:?}");
    site.servers[0].kill()?;
    drop(in_commit);
    let cancelled = ben.begin(&Write::Insert.sql("killed", 3)).await?;
    let waiter = ben.begin(&Write::Overwrite.sql("killed", 2)).await?;
    until_blocked(ben, &waiter).await?;
    ben.cancel(&cancelled).await?;
    ensure!(ben.ended(&cancelled).await?.state == State::Cancelled);
    let doctor = site.admin("doctor").await?.out;
    ensure!(doctor.contains(&release), "{doctor}");
    report.add_note(site.admin("locks list").await?.expect(0)?.out);
    site.admin(&format!("{release} --yes")).await?.expect(0)?;
    succeeded(&ben.ended(&waiter).await?)?;
    ben.check(
        "killed",
        &[2],
        "an operator frees the lock of a dead server",
        report,
    )
    .await
}
