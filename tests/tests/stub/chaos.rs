//! Short runs of the program `libra-chaos`. The tests check counts, not recovery times.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use libra_tests::harness::SharedSpark;
use libra_tests::scenarios;

const PROGRAM: &str = env!("CARGO_BIN_EXE_libra-chaos");

/// Runs a scenario, which must pass. Returns the directory with its report and histories.
fn run(name: &str, line: &str) -> Result<PathBuf> {
    let report = Path::new(env!("CARGO_TARGET_TMPDIR"))
        .join("chaos")
        .join(name);
    let status = Command::new(PROGRAM)
        .args(line.split(' '))
        .arg("--report")
        .arg(&report)
        .status()?;
    ensure!(status.success(), "{line}: {status}; see {report:?}");
    Ok(report)
}

#[test]
fn a_cluster_stays_consistent_under_three_common_faults() -> Result<()> {
    let report = run(
        "three-faults",
        "cluster --count 1 --faults leader-kill,raft-cut,session-moves",
    )?;
    let history = report.join("raft-cut.json");
    let check = || Command::new(PROGRAM).arg("check").arg(&history).status();
    ensure!(check()?.success(), "the history does not pass again");

    let mut changed: serde_json::Value = serde_json::from_slice(&std::fs::read(&history)?)?;
    changed[1]["slots"] = 1.into();
    std::fs::write(&history, changed.to_string())?;
    ensure!(
        check()?.code() == Some(1),
        "exceeded slots are not detected"
    );
    Ok(())
}

#[test]
fn a_crash_at_any_failpoint_preserves_exactly_once_execution() -> Result<()> {
    run("fail-points", "cluster --count 1 --faults fail-points").map(drop)
}

#[test]
fn sessions_keep_their_state_while_spark_servers_are_killed() -> Result<()> {
    run(
        "lost-servers",
        "lost-servers --count 15 --servers 2 --users 4",
    )
    .map(drop)
}

#[test]
fn a_chaos_run_fails_if_a_fault_cannot_be_injected() -> Result<()> {
    let report = tempfile::tempdir()?;
    let line = "cluster --loopback --faults black-hole --report";
    let output = Command::new(PROGRAM)
        .args(line.split(' '))
        .arg(report.path())
        .output()?;
    // `tests/run` repeats the reason at its end.
    let verdict = "verdict: UNKNOWN, which is no pass: black-hole cannot be injected: needs network namespaces";
    ensure!(
        String::from_utf8_lossy(&output.stdout).contains(verdict),
        "{output:?}"
    );
    ensure!(output.status.code() == Some(2), "{output:?}");
    Ok(())
}

/// Needs root, and the programs of `need_chaos_tools` in `tests/runner/install.sh`.
#[test]
fn long_a_cluster_survives_each_fault_of_the_short_run() -> Result<()> {
    run("short", "cluster --short --count 1").map(drop)
}

#[test]
fn long_real_statements_run_exactly_once_despite_coordinator_crashes() -> Result<()> {
    let SharedSpark { address, ui, .. } = SharedSpark::find()?;
    let line = format!(
        "cluster --count 1 --faults fail-points,owner-kill,all-kill --slots 6 --spark {address} --spark-ui {ui}"
    );
    run("real", &line).map(drop)
}

#[test]
fn long_the_checkers_detect_disabled_safety_checks() -> Result<()> {
    run("prove", "prove --only read-index,slot-check").map(drop)
}

#[tokio::test]
async fn the_help_describes_the_scenarios() {
    let help = scenarios::run("--help").await.unwrap_err().to_string();
    for name in "batches cluster connect exclusive-servers lost-servers mcp prove thrift".split(' ')
    {
        let line = help.lines().find(|line| line.trim().starts_with(name));
        assert!(line.is_some_and(|line| !line.contains("options")), "{help}");
        // Clap checks the options of a scenario when it shows them.
        let own = scenarios::run(&format!("{name} --help")).await.unwrap_err();
        assert!(own.to_string().contains("--seed"), "{own}");
    }
}
