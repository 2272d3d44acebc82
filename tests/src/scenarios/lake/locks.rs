//! Two OVERWRITEs of one table, while something happens to the first. The table must never have the rows of both.

use std::cell::Cell;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join;
use libra_proto::types::LOCK_TIMEOUT;
use tokio::time::timeout;

use super::site::{Site, TIME_LIMIT, User, Write, admin, publishes};
use crate::harness::{HeldRequest, Signal, State, Statement, sleep_for, until};
use crate::report::Report;
use crate::scene::succeeded;

/// Begins an OVERWRITE with marker 1. The store holds its first file, in the commit or in a task.
async fn begin_held(
    site: &Site,
    user: &User,
    table: &str,
    in_commit: bool,
) -> Result<(String, HeldRequest)> {
    let folder = format!("/{table}/");
    let held = site.lake.store.proxy.hold(move |it| {
        it.contains(&folder)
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
    let release = format!("locks release {}", site.servers[0].endpoint());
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
    report.note(site.admin("locks list").await?.expect(0)?.out);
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

/// Replaces three coordinators and then two servers, one by one, while a user writes.
pub(super) async fn upgrade(site: &mut Site, report: &mut Report) -> Result<()> {
    const SWITCH: &str = "settings set table-locks registry";
    const RESERVE: &str = "pools set interactive --reserved-slots 1 --reserved-cores 1";
    let [ann, ben] = &site.users().await?;
    let table = &ann.create("kept", "parquet").await?;
    let (written, is_done) = (Cell::new(0), Cell::new(false));
    let load = async {
        while !is_done.get() {
            let marker = written.get() + 1;
            ann.run(&Write::Insert.sql(table, marker)).await?;
            ben.check(
                table,
                &Vec::from_iter(0..=marker),
                "writes during the upgrade",
                report,
            )
            .await?;
            written.set(marker);
        }
        anyhow::Ok(())
    };
    let replace = async {
        for id in site.cluster.ids() {
            if id > 1 {
                let refused = admin(site.cluster.node(1)?, RESERVE).await?;
                ensure!(refused.err.contains("until all nodes run"), "{refused:?}");
            }
            site.cluster.terminate(id).await?;
            site.cluster.restart(id).await?;
            let before = written.get();
            until("two more writes", TIME_LIMIT, || async {
                Ok(written.get() > before + 1)
            })
            .await?;
        }
        is_done.set(true);
        Ok(())
    };
    try_join(load, replace).await?;
    site.cluster.until_registries_equal().await?;

    let old = replace_server(site, 0).await?;
    let refused = site.admin(SWITCH).await?;
    ensure!(refused.err.contains("has an older plug-in"), "{refused:?}");
    let doctor = site.admin("doctor").await?;
    ensure!(doctor.out.contains(RESERVE), "{doctor:?}");
    site.admin(RESERVE).await?.expect(0)?;
    let [new, ben] = &site.users().await?;
    let race = async |first: &User, second: &User, table: &str| {
        first.create(table, "parquet").await?;
        let (job, held) = begin_held(site, first, table, true).await?;
        let waiter = second.begin(&Write::Overwrite.sql(table, 2)).await?;
        sleep_for(2 * LOCK_TIMEOUT).await;
        drop(held);
        succeeded(&first.ended(&job).await?)?;
        succeeded(&second.ended(&waiter).await?)
    };
    try_join(race(new, ben, "new_first"), race(ben, new, "old_first")).await?;
    new.check(
        "new_first",
        &[2],
        "the old plug-in waits for the new one",
        report,
    )
    .await?;
    ben.check(
        "old_first",
        &[2],
        "the new plug-in waits for the old one",
        report,
    )
    .await?;

    replace_server(site, 1).await?;
    ensure!(site.admin("doctor").await?.out.contains(SWITCH));
    let [ann, ben] = &site.users().await?;
    ben.check(
        table,
        &Vec::from_iter(0..=written.get()),
        "rows after the upgrade",
        report,
    )
    .await?;
    let (job, held) = begin_held(site, ann, table, true).await?;
    site.admin(SWITCH).await?.expect(0)?;
    let waiter = ben.begin(&Write::Overwrite.sql(table, 2)).await?;
    ben.until(&waiter, |it| {
        it.waiting_for.as_ref().is_some_and(|it| it.table.is_some())
    })
    .await?;
    drop(held);
    succeeded(&ann.ended(&job).await?)?;
    succeeded(&ben.ended(&waiter).await?)?;
    ann.check(table, &[2], "table-locks changes in a commit", report)
        .await?;
    site.admin(&format!("endpoints add {}", old.endpoint()))
        .await?
        .expect(0)?;
    until("the old plug-in to be refused", TIME_LIMIT, || async {
        Ok(site
            .admin("doctor")
            .await?
            .out
            .contains("locks tables only in files"))
    })
    .await
}

/// Gives the cluster a server with the new plug-in in place of this one. Returns the old server.
async fn replace_server(site: &mut Site, server: usize) -> Result<crate::harness::SparkServer> {
    let new = site.lake.spark().start().await?;
    site.admin(&format!("endpoints add {}", new.endpoint()))
        .await?
        .expect(0)?;
    let old = std::mem::replace(&mut site.servers[server], new);
    site.admin(&format!("endpoints drain {}", old.endpoint()))
        .await?
        .expect(0)?;
    let remove = format!("endpoints remove {} --yes", old.endpoint());
    until("its sessions to move", TIME_LIMIT, || async {
        Ok(site.admin(&remove).await?.code == 0)
    })
    .await?;
    Ok(old)
}
