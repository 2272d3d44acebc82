//! Two of three writers write one table at once: a user on each server, and a batch. The store holds the first commit
//! back until the second has had its chance. Then coordinators and servers are killed.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use futures::future::try_join3;
use reqwest::Method;
use serde_json::json;
use tokio::time::timeout;

use super::site::{ROWS, Rows, Site, TIME_LIMIT, User, Write, publishes};
use crate::harness::until_some;
use crate::report::Report;
use crate::rng::Rng;

/// The first commit waits this long for the second. Under a lock the second does not come.
const RACE_TIME: Duration = Duration::from_millis(700);
const UNKNOWN: &str = "LIBRA_OUTCOME_UNKNOWN";
/// How table formats refuse the second of two writes that conflict.
const CONFLICTS: [&str; 3] = ["DELTA_CONCURRENT", "conflicting", "CommitFailedException"];
/// The batch runs each statement that appears in a directory, and writes its error there.
const PROGRAM: &str = r#"
import pathlib, sys, time
from pyspark.sql import SparkSession
spark, directory = SparkSession.builder.getOrCreate(), pathlib.Path(sys.argv[1])
while directory.exists():
    for file in directory.glob("*.sql"):
        try:
            spark.sql(file.read_text())
            file.write_text("")
        except Exception as error:
            file.write_text(str(error)[:1000])
        file.rename(file.with_suffix(".done"))
    time.sleep(0.02)
"#;

pub(super) async fn run(
    site: &mut Site,
    count: usize,
    rng: &mut Rng,
    report: &mut Report,
) -> Result<()> {
    let directory = tempfile::tempdir()?;
    let api = site.cluster.any()?;
    api.send(api.request(Method::PUT, "files/writer.py").body(PROGRAM))
        .await?
        .expect(&[200])?;
    let batch = json!({"file": "libra:writer.py", "args": [directory.path()]});
    api.send(api.request(Method::POST, "batches").json(&batch))
        .await?
        .expect(&[201])?;
    let mut users = site.users().await?;
    for (format, kinds) in [("parquet", 2), ("delta", 3), ("iceberg", 3)] {
        let table = &users[0].create(&format!("pairs_{format}"), format).await?;
        let mut rows = users[1].rows(table).await?;
        for (number, turn) in (1_u64..).zip(0..count) {
            // So a short run has two INSERTs too.
            let kinds = if turn == 0 { 1 } else { kinds };
            let writes = [0, 1].map(|it| (Write::ALL[rng.below(kinds) as usize], 2 * number + it));
            let [first, second] = [0, 1].map(|it: usize| {
                // The third writer is the batch.
                write(
                    users.get((turn + it) % 3),
                    directory.path(),
                    writes[it].0.sql(table, writes[it].1),
                )
            });
            let victim = (turn % 33 == 15).then(|| rng.below(2) as usize);
            let kills_node = (turn % 5 == 2).then(|| rng.below(6));
            let (first, second, ()) =
                try_join3(first, second, race(site, format, kills_node, victim)).await?;
            report.add("kills of coordinators", kills_node.is_some().into());
            if let Some(server) = victim {
                report.add("kills of servers", 1);
                users[server] = site.user_on(server).await?;
            }
            // An INSERT reads nothing of its table, so no format has a reason to refuse one of two.
            let only_inserts = writes.iter().all(|it| it.0 == Write::Insert);
            let may_conflict = !only_inserts || victim.is_some() || kills_node.is_some();
            let errors = [first, second];
            for error in &errors {
                let end = match error {
                    _ if error.is_empty() => "succeeded",
                    _ if victim.is_some() && may_be_unknown(error, format) => {
                        "died with their server"
                    }
                    _ if may_conflict && CONFLICTS.iter().any(|it| error.contains(it)) => {
                        "refused for a conflict"
                    }
                    _ => {
                        report.broken(format!("one of {writes:?} to {table} has failed: {error}"));
                        "failed"
                    }
                };
                report.add(format!("{format}: writes that {end}"), 1);
            }
            let found = users[turn % 2].rows(table).await?;
            if !is_possible(&rows, writes, &errors, &found, format) {
                report.broken(format!(
                    "{table} had {rows:?}, and has {found:?} after {writes:?}: {errors:?}"
                ));
            }
            rows = found;
        }
        report.require(&format!("{format}: writes that succeeded"), count);
    }
    report.require("kills of coordinators", count / 5);
    report.require("kills of servers", count / 33);
    Ok(())
}

/// Whether a write may end so after a kill. A commit of a table format has a receipt, so its outcome must be known.
fn may_be_unknown(error: &str, format: &str) -> bool {
    error.contains(UNKNOWN) && (format == "parquet" || !error.contains("during the commit"))
}

/// Runs a statement as this user, or in the batch. Returns its error, or an empty text.
async fn write(user: Option<&User>, directory: &Path, sql: String) -> Result<String> {
    if let Some(user) = user {
        let error = user.ended(&user.begin(&sql).await?).await?.error;
        return Ok(error.map(|it| format!("{it:?}")).unwrap_or_default());
    }
    let [new, ready, done] = ["new", "sql", "done"].map(|it| directory.join(format!("next.{it}")));
    fs::write(&new, sql)?;
    fs::rename(new, ready)?;
    let error = until_some("the batch to write", TIME_LIMIT, || async {
        Ok(fs::read_to_string(&done).ok())
    })
    .await?;
    fs::remove_file(done)?;
    Ok(error)
}

/// Holds the commits, and kills meanwhile. `node` is the id of a coordinator; any other number means the leader.
async fn race(
    site: &mut Site,
    format: &'static str,
    node: Option<u64>,
    server: Option<usize>,
) -> Result<()> {
    // A commit publishes its plain files in parallel, so only one file of each write is held.
    let [first, second] = [(); 2].map(|()| {
        site.lake.store.proxy.hold(move |it| {
            publishes(it, format) && (format != "parquet" || it.contains("/part-00000"))
        })
    });
    let held = (first.await?, timeout(RACE_TIME, second).await);
    let leader = site.cluster.leader().await?;
    let node = node.map(|id| {
        if site.cluster.ids().contains(&id) {
            id
        } else {
            leader
        }
    });
    node.map(|id| site.cluster.kill9(id)).transpose()?;
    server.map(|it| site.servers[it].kill()).transpose()?;
    drop(held);
    if let Some(id) = node {
        site.cluster.restart(id).await?;
    }
    if let Some(server) = server {
        site.servers[server].restart().await?;
    }
    Ok(())
}

/// Whether some order of the two writes gives the rows that were found.
fn is_possible(
    before: &Rows,
    writes: [(Write, u64); 2],
    errors: &[String; 2],
    found: &Rows,
    format: &str,
) -> bool {
    let outcomes = |rows: Rows, it: usize| {
        let (write, marker) = writes[it];
        let after = write.after(rows.clone(), marker);
        match &errors[it] {
            error if error.is_empty() => vec![after],
            error if !error.contains(UNKNOWN) => vec![rows],
            _ if format != "parquet" => vec![rows, after],
            // A server that dies in the commit of plain files leaves none, one or both of them.
            _ => {
                let (mut none, mut one) = (after.clone(), after.clone());
                none.remove(&marker);
                one.insert(marker, ROWS / 2);
                vec![rows, none, one, after]
            }
        }
    };
    [0, 1].into_iter().any(|first| {
        let mut between = outcomes(before.clone(), first).into_iter();
        between.any(|rows| outcomes(rows, 1 - first).contains(found))
    })
}
