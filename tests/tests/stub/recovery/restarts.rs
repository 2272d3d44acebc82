//! `kill -9` of the watchdog process `libra serve`, and an immediate restart while its old coordinator still runs.

use std::fs;

use anyhow::{Result, ensure};
use libra_tests::harness::{Libra, Signal, until};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;

use super::{FAILPOINTS, TIME_LIMIT, sql, until_dead};
use crate::support::{run_ok, until_logged};

/// Process ids of the coordinators that use this data directory.
fn coordinator_pids(libra: &Libra) -> Result<Vec<u32>> {
    let data_dir = libra.data_dir().display().to_string();
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        // The process may have ended meanwhile.
        let command = fs::read_to_string(entry.path().join("cmdline")).unwrap_or_default();
        let is_one = command.contains("--has-watchdog") && command.contains(&data_dir);
        let pid = entry
            .file_name()
            .to_str()
            .and_then(|it| it.parse::<u32>().ok());
        found.extend(pid.filter(|_| is_one));
    }
    Ok(found)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_can_restart_immediately_after_its_watchdog_is_killed() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let mut libra = Libra::on(&stub.connection_string())
        .watchdog(true)
        .start()
        .await?;
    for round in 0..4 {
        if round % 2 == 1 {
            // The coordinator dies first, so its watchdog is about to restart it.
            libra.signal(Signal::KILL)?;
        }
        let left = libra.kill_watchdog()?;
        libra.spawn()?;
        until("only the new coordinator to run", TIME_LIMIT, || async {
            Ok(coordinator_pids(&libra)? == [libra.coordinator()?])
        })
        .await?;
        drop(left);
        libra.until_ready(TIME_LIMIT).await?;
        run_ok(&libra.api, "default", &sql("")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_background_task_that_panics_ends_the_process() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let mut libra = Libra::on(&stub.connection_string())
        .watchdog(false)
        .prepare()?;
    for task in [
        "batches",
        "session-moves",
        "grants",
        "change-feed",
        "port",
        "port-probe",
    ] {
        libra.set_env(FAILPOINTS, Some(&format!("{task}=panic")));
        libra.spawn()?;
        until_dead(&mut libra).await?;
        let log = libra.log()?;
        let is_told = |line: &str| line.contains("task panicked; exiting") && line.contains(task);
        ensure!(log.lines().any(is_told), "{task}: {log}");
    }
    Ok(())
}

#[tokio::test]
async fn the_watchdog_restarts_the_coordinator_after_a_background_task_panics() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&stub.connection_string()).watchdog(true);
    let mut libra = libra.env(FAILPOINTS, "session-moves=panic").prepare()?;
    libra.spawn()?;
    until_logged(&libra, "the coordinator has crashed; restarting it").await
}
