//! Slots: one statement runs in each slot, and statements start in the order in which they were accepted.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_proto::types::JobId;
use libra_tests::harness::{Api, Libra, Marker, SharedSpark, Statement, Submit};

use crate::common::finish;

const STATEMENTS: usize = 64;

/// Submits 64 statements at once; returns their ids.
async fn submit_64(api: &Api, submit: &Submit) -> Result<BTreeSet<String>> {
    let sent = (0..STATEMENTS).map(|_| api.try_submit("default", submit, 0));
    let mut ids = BTreeSet::new();
    for reply in try_join_all(sent).await? {
        let statement: Statement = reply.json(&[202])?;
        ids.insert(statement.job_id);
    }
    ensure!(ids.len() == STATEMENTS, "only {} different ids", ids.len());
    Ok(ids)
}

/// Highest number of statements that ran at once, according to their start and end times.
fn max_concurrent(statements: &[Statement]) -> Result<i64> {
    let mut steps = Vec::new();
    for statement in statements {
        steps.push((statement.started_at.context("no start")?, 1));
        steps.push((statement.completed_at.context("no end")?, -1));
    }
    // At the same time, an end (-1) sorts before a start (1), because it frees the slot.
    steps.sort();
    let mut now = 0;
    let most = steps.iter().map(|(_, step)| {
        now += step;
        now
    });
    Ok(most.max().unwrap_or_default())
}

async fn check_64_statements(slots: u64) -> Result<()> {
    let spark = SharedSpark::find()?;
    let libra = Libra::on(&spark.address)
        // One slot is reserved for `interactive`.
        .set("libra.scheduler.slots", slots + 1)
        .start()
        .await?;
    let api = &libra.api;
    let marker = Marker::new();
    // All statements wait before the first one starts, however slowly they arrive.
    let admin = format!("127.0.0.1:{}", libra.grpc());
    let pool = async |verb| {
        let words = ["admin", "--endpoint", &admin, "pools", verb, "default"];
        libra_tests::harness::libra(&words).await?.expect(0)
    };
    pool("pause").await?;
    let ids = submit_64(api, &Submit::sql(marker.sleeping(200))).await?;
    pool("resume").await?;

    let mut ended = Vec::new();
    for id in &ids {
        ended.push(finish(api, id).await?);
    }

    assert_eq!(
        max_concurrent(&ended)?,
        i64::try_from(slots)?,
        "running at once, by their times"
    );
    spark.rest.ran(marker, STATEMENTS).await?;

    ended.sort_by_key(|s| {
        s.job_id
            .parse::<JobId>()
            .map(|job| job.0)
            .unwrap_or_default()
    });
    for pair in ended.windows(2) {
        let (earlier, later) = (&pair[0], &pair[1]);
        assert!(
            earlier.started_at <= later.started_at,
            "{} was accepted before {} and started after it",
            earlier.job_id,
            later.job_id
        );
    }
    Ok(())
}

#[tokio::test]
async fn real_64_statements_run_at_once_on_64_slots() -> Result<()> {
    check_64_statements(64).await
}

#[tokio::test]
async fn real_8_of_64_statements_run_at_once_on_8_slots_in_order() -> Result<()> {
    check_64_statements(8).await
}
