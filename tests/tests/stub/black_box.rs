//! The binary `libra` without Spark: its command line, and a coordinator that cannot reach Spark.

use std::process::Command;

use anyhow::Result;
use libra_tests::harness::{Libra, State, Submit, free_port, libra_binary};
use libra_tests::scene::{NOWHERE, TIME_LIMIT};

use crate::support::assert_contains;

/// Runs `libra` in an empty directory, and checks its exit code. Returns what it has printed.
fn run(line: &str, variables: &[(&str, &str)], code: i32) -> Result<String> {
    let dir = tempfile::tempdir()?;
    let output = Command::new(libra_binary()?)
        .args(line.split(' '))
        .envs(variables.iter().copied())
        .current_dir(&dir)
        .output()?;
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
}

#[test]
fn an_invalid_setting_is_reported_with_exit_code_2() -> Result<()> {
    assert_contains(&run("--help", &[], 0)?, &["serve", "sql", "health"]);
    for (line, code, part) in [
        ("--version", 0, env!("CARGO_PKG_VERSION")),
        (
            "serve --set libra.scheduler.slot=8",
            2,
            "libra.scheduler.slot",
        ),
        (
            "serve --set spark.remote=http://127.0.0.1:15002",
            2,
            "spark.remote",
        ),
        ("dev --nodes many", 2, "allowed: 1 to 9"),
        ("serve --config no-such-file.yml", 2, "no-such-file.yml"),
        (
            "serve --check --set libra.session.mode=BOTH",
            2,
            "libra.session.mode",
        ),
        (
            "serve --check --set libra.session.mode=ISOLATED",
            0,
            "the configuration is valid",
        ),
    ] {
        assert_contains(&run(line, &[], code)?, &[part]);
    }
    Ok(())
}

/// For chaos tests, `SAFETY_OFF` switches safety checks off. The log names them, and unknown names are refused.
#[tokio::test]
async fn disabled_safety_checks_are_logged_at_startup() -> Result<()> {
    let refusal = run("serve", &[("SAFETY_OFF", "epoch-check,everything")], 2)?;
    assert_contains(&refusal, &["`everything`", "slot-check"]);
    let safeties = "slot-check,epoch-check";
    let libra = Libra::on(NOWHERE)
        .env("SAFETY_OFF", safeties)
        .start()
        .await?;
    assert_contains(&libra.log()?, &["WARN", safeties]);
    Ok(())
}

#[tokio::test]
async fn the_health_command_reports_the_status_of_each_probe() -> Result<()> {
    let coordinator = Libra::on(NOWHERE).start().await?;
    let url = coordinator.api.base();
    let ask = |probe: &str, code| run(&format!("health --url {url} --probe {probe}"), &[], code);
    assert_eq!([ask("liveness", 0)?, ask("readiness", 0)?], ["UP\n"; 2]);
    assert_contains(&ask("whole", 1)?, &["spark DOWN"]);

    // No CA certificates, as in some containers. Plain HTTP does not need them.
    let variables = [
        ("LIBRA_URL", url),
        ("SSL_CERT_FILE", "no-such-file"),
        ("SSL_CERT_DIR", "no-such-directory"),
    ];
    for line in ["health", "top", "sql -e "] {
        run(line, &variables, 0)?;
    }
    let nowhere = "http://127.0.0.1:1";
    assert_contains(
        &run(&format!("health --url {nowhere}"), &[], 1)?,
        &[nowhere],
    );
    Ok(())
}

#[tokio::test]
async fn a_data_directory_in_use_is_refused() -> Result<()> {
    let first = Libra::on(NOWHERE).start().await?;
    let data = first.data_dir().display().to_string();
    let second = Libra::on(NOWHERE)
        .set("libra.node.data-dir", &data)
        .start()
        .await;
    assert_contains(&format!("{:?}", second.err()), &["ended with", &data]);
    assert!(first.api.ready().await);
    Ok(())
}

#[tokio::test]
async fn a_statement_keeps_waiting_for_spark_after_a_coordinator_restart() -> Result<()> {
    let mut libra = Libra::on(NOWHERE).start().await?;
    libra
        .api
        .submit("default", &Submit::sql("SELECT 1"))
        .await?;
    assert!(libra.stop().await?.success());
    libra.start().await?;
    let api = &libra.api;
    assert!(!api.statement("job-1").await?.state.has_ended());
    api.cancel("default", "job-1").await?;
    assert_eq!(
        api.ended("job-1", TIME_LIMIT).await?.state,
        State::Cancelled
    );
    Ok(())
}

#[tokio::test]
async fn a_coordinator_starts_if_its_peer_list_uses_localhost() -> Result<()> {
    for (listens, listed) in [("localhost", "localhost"), ("127.0.0.1", "LocalHost.")] {
        let port = free_port()?;
        let libra = Libra::on(NOWHERE)
            .set("libra.node.grpc", format!("{listens}:{port}"))
            .set("libra.cluster.peers.1", format!("{listed}:{port}"))
            .start()
            .await?;
        let cluster = libra.api.cluster().await?;
        assert_eq!(cluster.nodes[0].grpc, format!("{listed}:{port}"));
    }
    Ok(())
}
