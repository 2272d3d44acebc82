//! Reading an operation's responses again: which responses are still available.

use anyhow::{Context, Result, ensure};

use super::probe::{Probe, new_id};
use super::reading::{Read, failed, refused};
use super::{Scenario, Target};
use crate::harness::Marker;

/// 37 MB in four batches.
const LARGE: &str = "SELECT id, repeat('x', 1000) AS v FROM range(0, 37000, 1, 4)";
const GONE: &str = "INVALID_CURSOR.POSITION_NOT_AVAILABLE";
const UNKNOWN: &str = "INVALID_CURSOR.POSITION_NOT_FOUND";

pub(super) const SCENARIOS: &[Scenario] = scenarios! {
    from_the_start: "reattach without a position gives the same responses again",
    after_a_response: "reattach after a response goes on behind it, and ends at once after the last",
    unknown_position: "a position that never was is not found",
    retry_buffer: "37 MB read once: gone from the start, there from each late batch",
    unread_stays: "responses not yet read stay, however many they are",
    release_until: "release_until lets go of what is before, not of what is behind",
    released_to_the_end: "an operation released to its last response is an empty stream",
    failure_again: "a failed operation fails again for whoever reattaches",
};

fn ids(read: &Read) -> Vec<String> {
    read.ids().into_iter().map(str::to_owned).collect()
}

async fn finished(probe: &Probe, sql: &str) -> Result<(String, Read)> {
    let operation = new_id();
    let read = probe.execute(&operation, sql).await.rest().await;
    ensure!(read.is_complete(), "{:?}", read.failure);
    Ok((operation, read))
}

async fn from_the_start(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let (operation, read) = finished(&probe, "SELECT id FROM range(3)").await?;
    let other = probe.elsewhere(target.endpoint()).await?;
    let again = other.reattach(&operation, None).await.rest().await;
    ensure!(again.responses == read.responses, "not the same");
    let by_execute = other.execute(&operation, "SELECT id FROM range(3)").await;
    ensure!(
        by_execute.rest().await.responses == read.responses,
        "not the same by ExecutePlan"
    );
    Ok(())
}

async fn after_a_response(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let (operation, read) = finished(&probe, "SELECT id FROM range(0, 30, 1, 3)").await?;
    for (at, id) in read.ids().iter().enumerate() {
        let rest = probe.reattach(&operation, Some(id)).await.rest().await;
        ensure!(rest.failure.is_none(), "{:?}", rest.failure);
        ensure!(
            rest.responses == read.responses[at + 1..],
            "not the same after {at}"
        );
    }
    Ok(())
}

async fn unknown_position(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let (operation, _) = finished(&probe, "SELECT 1").await?;
    let read = probe.reattach(&operation, Some(&new_id())).await;
    failed(&read.rest().await, UNKNOWN)?;
    refused(probe.release_until(&operation, &new_id()).await, UNKNOWN)
}

async fn retry_buffer(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let operation = new_id();
    let read = probe.read_all(&operation, LARGE).await?;
    ensure!(
        read.is_complete() && read.rows() == 37_000,
        "{:?}",
        read.failure
    );
    failed(&probe.reattach(&operation, None).await.rest().await, GONE)?;
    failed(&probe.execute(&operation, LARGE).await.rest().await, GONE)?;
    let batches = read.batches();
    let (first, _) = batches.first().context("no batch")?;
    let (last, _) = batches.last().context("no batch")?;
    let all = ids(&read);
    let from_first = probe.reattach(&operation, Some(&all[*first])).await;
    failed(&from_first.rest().await, GONE)?;
    let from_last = probe.reattach(&operation, Some(&all[*last])).await;
    let rest = from_last.rest().await;
    ensure!(rest.responses == read.responses[last + 1..], "not the same");
    let before_last = probe.reattach(&operation, Some(&all[*last - 1])).await;
    let rest = before_last.rest().await;
    ensure!(
        rest.responses == read.responses[*last..],
        "the last batch is lost"
    );
    Ok(())
}

async fn unread_stays(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let operation = new_id();
    let mut begun = probe.execute(&operation, LARGE).await;
    begun.first().await?;
    drop(begun);
    let other = probe.elsewhere(target.endpoint()).await?;
    let read = other.reattach(&operation, None).await.rest().await;
    ensure!(
        read.is_complete() && read.rows() == 37_000,
        "{:?}",
        read.failure
    );
    Ok(())
}

async fn release_until(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let (operation, read) = finished(&probe, "SELECT id FROM range(0, 30, 1, 3)").await?;
    let all = ids(&read);
    ensure!(
        probe.release_until(&operation, &all[1]).await?,
        "it was there"
    );
    failed(&probe.reattach(&operation, None).await.rest().await, GONE)?;
    let before = probe.reattach(&operation, Some(&all[0])).await;
    failed(&before.rest().await, GONE)?;
    let rest = probe.reattach(&operation, Some(&all[1])).await.rest().await;
    ensure!(rest.responses == read.responses[2..], "not the same");
    Ok(())
}

async fn released_to_the_end(target: &Target) -> Result<()> {
    let probe = target.probe().await?;
    let (operation, read) = finished(&probe, "SELECT 1").await?;
    let all = ids(&read);
    let last = all.last().context("no response")?;
    probe.release_until(&operation, last).await?;
    for from in [None, all.first(), Some(last)] {
        let rest = probe.reattach(&operation, from.map(String::as_str)).await;
        let rest = rest.rest().await;
        ensure!(
            rest.responses.is_empty() && rest.failure.is_none(),
            "{rest:?}"
        );
    }
    Ok(())
}

async fn failure_again(target: &Target) -> Result<()> {
    let zero = "DIVIDE_BY_ZERO";
    let probe = target.probe().await?;
    let (operation, marker) = (new_id(), Marker::new());
    let sql = format!("SELECT 1/0, id FROM {}", marker.relation());
    let read = probe.execute(&operation, &sql).await.rest().await;
    failed(&read, zero)?;
    failed(&probe.reattach(&operation, None).await.rest().await, zero)?;
    failed(&probe.execute(&operation, &sql).await.rest().await, zero)?;
    let last = ids(&read).pop();
    failed(
        &probe
            .reattach(&operation, last.as_deref())
            .await
            .rest()
            .await,
        zero,
    )
}
