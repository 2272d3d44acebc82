//! Another program takes all space of a follower's disk, also the space that the node frees.

use std::fs::{self, File};
use std::io::Write as _;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::until;
use tokio::time::{Instant, sleep};

use super::{TIME_LIMIT, nothing_ran_twice, repeats, sql, stub, three_nodes};
use crate::support::{run_ok, with_small_disk};

const FOLLOWER: u64 = 3;
const READY_WITHIN: Duration = Duration::from_secs(30);
const AWAITS_SPACE: &str = "it restarts when there is space";

/// Appends to the file whenever the disk has space. Returns only if it cannot create the file.
async fn fill(file: &str) -> Result<()> {
    let mut log = File::create(file)?;
    let block = vec![1; 1 << 20];
    loop {
        while log.write_all(&block).is_ok() {}
        sleep(Duration::from_millis(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_follower_whose_disk_was_filled_is_ready_soon_after_there_is_space() -> Result<()> {
    let (stub, disk) = (stub().await?, tempfile::tempdir()?);
    let options = with_small_disk(disk.path());
    let cluster = three_nodes(&stub).process_options(FOLLOWER, options);
    let cluster = cluster.start().await?;
    let (node, other) = (cluster.node(FOLLOWER)?, cluster.api(1)?);
    let pid = node.pid().context("no process")?;
    let file = format!("/proc/{pid}/root{}/filler", disk.path().display());
    let mut statement = sql("rows=1");
    statement.code += &format!(" -- {}", "x".repeat(100_000));
    for run in 1..=repeats(10)? {
        let stops = node.log()?.matches(AWAITS_SPACE).count();
        let has_stopped = until("the follower to stop", TIME_LIMIT, || async {
            run_ok(other, "default", &statement).await?;
            Ok(node.log()?.matches(AWAITS_SPACE).count() > stops)
        });
        tokio::select! {
            stopped = has_stopped => stopped?,
            failed = fill(&file) => failed?,
        }
        fs::remove_file(&file)?;
        let since = Instant::now();
        let is_ready = || async { Ok(node.api.ready().await) };
        until("the follower to be ready", READY_WITHIN, is_ready).await?;
        println!("run {run}: ready after {:?}", since.elapsed());
        cluster.until_registries_equal().await?;
        ensure!(node.pid() == Some(pid), "the watchdog was replaced");
    }
    nothing_ran_twice(&stub).await
}
