//! Writes are stopped while the store holds one of their requests: `cancelled` must mean no row, and `succeeded` all.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep_until};

use super::site::{Site, TIME_LIMIT, User, Write, publishes};
use crate::harness::{
    GroupProcess, Lake, Libra, State, Statement, Submit, pyspark, sleep_for, until,
};
use crate::report::Report;
use crate::rng::{Rng, seed};

/// A request is held for this long after a stop, so that the stop reaches Spark first. Both orders are allowed.
const HELD_FOR: Duration = Duration::from_millis(400);
/// A notebook writes a table, and interrupts all its operations when a file appears.
const NOTEBOOK: &str = r#"
import os, sys, threading, time
from pyspark.sql import SparkSession
url, table, marker, file = sys.argv[1:]
spark = SparkSession.builder.remote(url).create()
def interrupt():
    while not os.path.exists(file):
        time.sleep(0.02)
    spark.interruptAll()
    os.remove(file)
threading.Thread(target=interrupt, daemon=True).start()
spark.range(0, 4, 1, 2).selectExpr(f"{marker}L AS marker", "id").write.insertInto(table, overwrite=True)
"#;

pub(super) async fn run(
    site: &Site,
    count: usize,
    rng: &mut Rng,
    report: &mut Report,
) -> Result<()> {
    let user = site.user_on(0).await?;
    for (format, kinds, count) in [
        ("delta", 3, count),
        ("iceberg", 3, count),
        ("parquet", 2, count.div_ceil(4).max(4)),
    ] {
        let table = &stop_writes(&site.lake, &user, format, kinds, count, rng, report).await?;
        interrupt_notebooks(site, &user, table, format, report).await?;
    }
    Ok(())
}

/// The shortest form, for one server: for each table format, cancels one INSERT in a task and one in its commit.
/// Returns the names of the tables.
///
/// # Errors
/// If a table does not match the reported state.
pub async fn cancel_inserts(lake: &Lake, node: &Libra) -> Result<Vec<String>> {
    let (user, rng, report) = (
        User::of(node, "ann"),
        &mut Rng::new(seed(), 0),
        &mut Report::default(),
    );
    let mut tables = Vec::new();
    for format in ["delta", "iceberg"] {
        tables.push(Box::pin(stop_writes(lake, &user, format, 1, 2, rng, report)).await?);
    }
    report.passed().map(|()| tables)
}

/// Stops `count` writes of the first `kinds` of [`Write::ALL`]. Returns the name of their table.
async fn stop_writes(
    lake: &Lake,
    user: &User,
    format: &'static str,
    kinds: usize,
    count: usize,
    rng: &mut Rng,
    report: &mut Report,
) -> Result<String> {
    let proxy = &lake.store.proxy;
    let table = &user.create(&format!("cancels_{format}"), format).await?;
    // For each kind of write: its requests up to the commit, all its requests, and its time.
    let mut sizes = Vec::new();
    for (marker, write) in (1..).zip(&Write::ALL[..kinds]) {
        let began = Instant::now();
        proxy.take_requests();
        user.run(&write.sql(table, marker)).await?;
        let all = proxy.take_requests();
        let commit = all
            .iter()
            .position(|it| publishes(it, format))
            .context("no commit")?;
        sizes.push((commit as u64, all.len() as u64, began.elapsed()));
    }
    let mut rows = user.rows(table).await?;
    for (marker, turn) in (10..).zip(0..count) {
        let (write, (commit, all, time)) = (Write::ALL[turn % kinds], sizes[turn % kinds]);
        // Half of the stops come before the commit's request, and half with it or after it.
        let mut is_counting = (turn / kinds).is_multiple_of(2);
        let mut left = rng.below(if is_counting { commit } else { all - commit });
        if is_counting {
            // The last requests before it belong to the commit already.
            left = left.min(rng.below(commit));
        } else if turn < 2 * kinds {
            // Each kind of write is stopped once at the commit's own request.
            left = 0;
        }
        // One write is held in a task until it has ended. So each run has a stop that comes in time.
        let is_in_task = turn == 0;
        let held = proxy.hold(move |request| {
            if is_in_task {
                return writes_rows(request);
            }
            is_counting |= publishes(request, format);
            left = left.wrapping_sub(is_counting.into());
            left == u64::MAX
        });
        let limit = (turn % 11 == 4).then_some(time);
        let submit = Submit {
            timeout_seconds: limit.map(|it| it.as_secs_f64()),
            ..Submit::sql(write.sql(table, marker))
        };
        let (job, began) = (user.submit(&submit).await?, Instant::now());
        let held = tokio::select! {
            held = held => Some(held?),
            _ = user.ended(&job) => None,
        };
        match limit {
            // Libra looks for time limits once in a second.
            Some(limit) => sleep_until(began + limit + Duration::from_secs(1)).await,
            None => drop(user.cancel(&job).await?),
        }
        if is_in_task {
            user.ended(&job).await?;
        }
        sleep_for(HELD_FOR).await;
        report.add(
            format!("{format}: stopped after their end"),
            held.is_none().into(),
        );
        drop(held);
        let ended = user.ended(&job).await?;
        let wanted = if has_written(&ended, format, report) {
            write.after(rows, marker)
        } else {
            rows
        };
        rows = user.rows(table).await?;
        if rows != wanted {
            report.broken(format!(
                "{table} has {rows:?}, not {wanted:?}, after {ended:?}"
            ));
        }
    }
    for end in ["succeeded", "stopped"] {
        report.require(&format!("{format}: {end}"), (count / 5).max(1));
    }
    Ok(table.clone())
}

pub(super) fn writes_rows(request: &str) -> bool {
    request.starts_with("PUT ") && request.ends_with(".parquet")
}

fn has_written(ended: &Statement, format: &str, report: &mut Report) -> bool {
    let class = ended.error.as_ref().map(|it| it.error_class.as_str());
    match (ended.state, class) {
        (State::Succeeded, _) => report.add(format!("{format}: succeeded"), 1),
        (State::Cancelled, _) | (_, Some("LIBRA_TIMEOUT")) => {
            report.add(format!("{format}: stopped"), 1)
        }
        _ => report.broken(format!("{}: {:?}", ended.code, ended.error)),
    }
    ended.state == State::Succeeded
}

/// A client of Spark Connect interrupts one write in its commit, and one in its tasks.
async fn interrupt_notebooks(
    site: &Site,
    user: &User,
    table: &str,
    format: &'static str,
    report: &mut Report,
) -> Result<()> {
    for (marker, wanted) in [("5", State::Succeeded), ("6", State::Cancelled)] {
        let held = site.lake.store.proxy.hold(move |request| match wanted {
            State::Succeeded => publishes(request, format),
            _ => writes_rows(request),
        });
        let directory = tempfile::tempdir()?;
        let (node, file) = (site.cluster.node(1)?, directory.path().join("now"));
        let url = format!("sc://127.0.0.1:{}/;user_id=notebook", node.connect());
        let mut command = pyspark()?;
        command
            .args(["-c", NOTEBOOK, &url, table, marker])
            .arg(&file);
        let mut notebook =
            GroupProcess::start("the notebook", command, &directory.path().join("log"))?;
        let held = held.await.with_context(|| notebook.tail(10))?;
        let running = node.api.statements("state=running").await?.statements;
        let job = &running.first().context("the write does not run")?.job_id;
        std::fs::write(&file, "")?;
        until("the interrupt", TIME_LIMIT, || async { Ok(!file.exists()) }).await?;
        if wanted == State::Succeeded {
            // Longer than Libra waits for other operations to stop.
            sleep_for(Duration::from_secs(4)).await;
        } else {
            user.ended(job).await?;
        }
        drop(held);
        let (status, ended) = (notebook.ended(TIME_LIMIT).await?, user.ended(job).await?);
        ensure!(
            ended.state == wanted && status.success() == (wanted == State::Succeeded),
            "{ended:?}\n{}",
            notebook.tail(10)
        );
        user.check(table, &[5], "interrupts of a notebook", report)
            .await?;
    }
    Ok(())
}
