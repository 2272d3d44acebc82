//! What statements consume, on a real Spark: Libra's numbers are those of Spark itself.
//!
//! The statements have a pool of their own, so that the tasks of other tests on the shared Spark do not count.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use libra_tests::harness::{Marker, UsageList, until_some};
use libra_tests::scene::{TIME_LIMIT, repeats, succeeded};

use crate::common::{coordinator, put_pool, sql_of};

const USERS: [&str; 2] = ["ann", "bob"];
/// Maximum difference of the core time, as a part of what Spark says.
const MAX_DIFFERENCE: f64 = 0.05;

/// Statements that compute, shuffle, join and write, and one that needs no task.
fn statement(n: usize, directory: &Path) -> String {
    match n % 5 {
        0 => format!("SELECT count(*) FROM range(10000000) WHERE id % 7 = {n}"),
        1 => "SELECT id % 1000 AS k, sum(id) FROM range(3000000) GROUP BY k ORDER BY k".to_owned(),
        2 => "SELECT count(*) FROM range(1000000) a JOIN range(1000000) b ON a.id = b.id * 2"
            .to_owned(),
        3 => format!(
            "INSERT OVERWRITE DIRECTORY '{}' USING parquet SELECT sha2(string(id), 256) FROM range(200000)",
            directory.join(n.to_string()).display()
        ),
        _ => "SELECT 1".to_owned(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn real_the_core_time_of_two_users_matches_sparks_metrics() -> Result<()> {
    let (spark, libra) = coordinator().await?;
    let pool = &format!("usage-{}", Marker::new());
    put_pool(&libra.api, pool, "weight", 1).await?;
    let directory = tempfile::tempdir()?;
    let of_each = repeats(5)?;
    let run_all = USERS.map(|user| {
        let (api, directory) = (&libra.api, directory.path().join(user));
        async move {
            for n in 0..of_each {
                let submit = sql_of(user, &statement(n, &directory)).pool(pool);
                succeeded(&api.run("default", &submit, TIME_LIMIT).await?)?;
            }
            Ok::<_, anyhow::Error>(())
        }
    });
    try_join_all(run_all).await?;

    let (sums, work) = until_some("the usage of all tasks", TIME_LIMIT, || async {
        let usage: UsageList = libra.api.get("usage?by=user").await?.json(&[200])?;
        let work = spark.rest.work_in(pool).await?;
        let work = work.context("Spark ran no task")?;
        let tasks: u64 = usage.usage.iter().map(|sum| sum.usage.tasks).sum();
        Ok((tasks == work.tasks).then_some((usage.usage, work)))
    })
    .await?;
    for user in USERS {
        let sum = sums.iter().find(|sum| sum.name == user).context(user)?;
        ensure!(sum.statements == of_each as u64, "{sum:?}");
        ensure!(sum.usage.core_seconds > 0.0, "{sum:?}");
    }
    let core_seconds: f64 = sums.iter().map(|sum| sum.usage.core_seconds).sum();
    let of_spark = work.run.as_secs_f64();
    ensure!(
        (core_seconds - of_spark).abs() <= of_spark * MAX_DIFFERENCE,
        "{core_seconds} s, but Spark says {of_spark} s"
    );
    Ok(())
}
