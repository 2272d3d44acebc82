//! The reported outcome of a write is true after a cancel, and when the file system or the metastore fails in a commit.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::Write;
use libra_tests::harness::{Marker, State, sleep_for};
use libra_tests::rng::seed;
use libra_tests::scene::succeeded;

use crate::common::{TIME_LIMIT, begin, coordinator, run, try_run};
use crate::compare::passes;

/// Spark plans an INSERT of this many literal values for a second or two.
const ROWS: u64 = 20_000;

#[tokio::test]
async fn real_failed_commits_report_what_they_wrote() -> Result<()> {
    passes("commits --without-hdfs --only ^overwrite --count 4", seed()).await
}

#[tokio::test]
async fn long_real_failed_commits_on_local_files_and_hdfs_report_what_they_wrote() -> Result<()> {
    passes("commits --count 12", seed()).await
}

/// The cancels come while Spark parses, plans or runs. The scenario `lake` has those at each step of a commit.
#[tokio::test]
async fn real_a_write_reports_its_true_outcome_if_it_is_cancelled_early() -> Result<()> {
    let (_, node) = coordinator().await?;
    let api = &node.api;

    let values = Vec::from_iter((0..ROWS).map(|id| format!("({id})"))).join(",");
    let insert = format!("INSERT INTO $table VALUES {values}");
    let create_as = format!("CREATE TABLE $table USING parquet AS SELECT id FROM range({ROWS})");
    let mut writes = Vec::new();
    // The last write is not cancelled. So a write that Spark has not stopped has time to commit.
    for (sql, cancel_after_ms) in [
        (&insert, Some(0)),
        (&insert, Some(300)),
        (&create_as, Some(100)),
        (&create_as, Some(400)),
        (&insert, None),
    ] {
        let table = format!("cancelled_{}", Marker::new());
        if *sql == insert {
            run(
                api,
                &format!("CREATE TABLE {table} (id BIGINT) USING parquet"),
            )
            .await?;
        }
        let job = begin(api, &sql.replace("$table", &table)).await?;
        if let Some(ms) = cancel_after_ms {
            sleep_for(Duration::from_millis(ms)).await;
            api.cancel("default", &job).await?;
        }
        writes.push((table, api.ended(&job, TIME_LIMIT).await?));
    }
    for (table, ended) in &writes {
        // Spark caches the list of files, and an interrupted write does not refresh it.
        try_run(api, &format!("REFRESH TABLE {table}")).await?;
        let count = try_run(api, &format!("SELECT int(count(*)) FROM {table}")).await?;
        let written = if count.error_class() == Some("TABLE_OR_VIEW_NOT_FOUND") {
            0
        } else {
            succeeded(&count)?;
            count.rows()[0][0].as_u64().unwrap()
        };
        let write = Write {
            rows: ROWS,
            written,
            state: ended.state,
            error_class: ended.error_class(),
        };
        assert_eq!(write.wrong(), None);
        ensure!(
            write.state != State::Failed || write.is_unknown(),
            "{write:?}"
        );
        run(api, &format!("DROP TABLE IF EXISTS {table}")).await?;
    }
    let count = |state| writes.iter().filter(|it| it.1.state == state).count();
    ensure!(count(State::Cancelled) > 0, "no cancel came in time");
    ensure!(count(State::Failed) <= 1, "several outcomes are unknown");
    Ok(())
}
