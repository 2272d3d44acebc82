//! Gives plain Spark the load of the server that no fault hits, to see how much its heaps grow without Libra.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::faults::EXECUTOR_CLASS;
use super::heaps::Heaps;
use super::servers::{Nessie, jvms, prepare_group, scratch_of};
use super::{STEADY_GROUP, STEP_WITHIN, stop_users};
use crate::harness::{GroupProcess, Lake, Standalone, pyspark, sleep_for, until};
use crate::report::Report;
use crate::scenarios::Options;
use crate::scenarios::steps::printed_steps;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/soak/plain.py");

/// Runs as long as the run whose report is in `earlier`, and then checks the heaps of that run.
pub(super) async fn run(earlier: &Path, options: &Options, report: &mut Report) -> Result<()> {
    let (with_libra, temporary) = (Heaps::load(earlier)?, tempfile::tempdir()?);
    let directory = temporary.path();
    let kept = options.report.as_deref().unwrap_or(directory);
    fs::create_dir_all(kept)?;
    ensure!(
        kept.canonicalize()? != earlier.canonicalize()?,
        "--report and --plain must name different directories"
    );
    let (spark, lake) = tokio::try_join!(Standalone::start(16, 16), Lake::start())?;
    let nessie = Nessie::start(directory, None).await?;
    let mut builder = lake.spark().without_plugin().runs_python();
    for jar in nessie.client.jars.split(':') {
        builder = builder.class_path(Path::new(jar));
    }
    for (key, value) in prepare_group(directory, STEADY_GROUP, &lake, &nessie)? {
        builder = builder.conf(&key, &value);
    }
    let server = builder.master(&spark.master()).start().await?;

    let nodes = json!([{"connect": server.address()}]);
    let setup = json!({"seed": options.seed, "directory": directory, "nodes": nodes, "tokens": {}});
    let (mut command, log) = (pyspark()?, kept.join("users.log"));
    command.arg(SCRIPT).arg(setup.to_string());
    fs::write(directory.join("phase"), "0 calm")?;
    fs::write(&log, "")?;
    let mut users = GroupProcess::start("plain.py", command, &log)?;
    until("all users to work", STEP_WITHIN, || {
        let seen = ensure_running(&mut users).and_then(|()| printed_steps(&users));
        async move { Ok(!seen?.is_empty()) }
    })
    .await?;

    let executors = jvms(&spark, &scratch_of(directory, STEADY_GROUP), EXECUTOR_CLASS)?;
    let pids = [
        server.pid().context("no driver")?,
        *executors.first().context("no executor")?,
    ];
    let mut heaps = Heaps::new(with_libra.length);
    let work = wait(with_libra.length, &mut users, &lake);
    heaps.measure_during(pids, kept, work).await?;
    heaps.describe(report);
    with_libra.check(Some(&heaps), report);
    stop_users(&mut users, directory, report).await
}

async fn wait(time: Duration, users: &mut GroupProcess, lake: &Lake) -> Result<()> {
    let began = Instant::now();
    while began.elapsed() < time {
        ensure_running(users)?;
        // The proxy would remember all of them.
        lake.store.proxy.take_requests();
        sleep_for(Duration::from_secs(1)).await;
    }
    Ok(())
}

fn ensure_running(users: &mut GroupProcess) -> Result<()> {
    ensure!(users.exited()?.is_none(), "{}", users.tail(40));
    Ok(())
}
