//! The web console in Chromium, served by real coordinators.
//!
//! A test starts its nodes here, then [`browse`] runs a Python function with a page.
//!
//! Needs what `tests/run` provides: `LIBRA_TEST_BROWSER` (an environment with Playwright),
//! `LIBRA_TEST_CHROMIUM`, a real Spark and the built binaries.

mod console;
mod locks;
mod login;
mod tour;

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use libra_tests::harness::{Cluster, python_with_kit};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;

/// Time limit for one test in the browser, even on a busy machine.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(100);

/// Runs `function` of the Python file `file` in this folder with a page of a new browser.
///
/// The function gets Playwright's page and `given`. `given` must have `nodes`: the addresses of the coordinators.
async fn browse(file: &str, function: &str, given: Value) -> Result<()> {
    browse_within(BROWSER_TIMEOUT, file, function, given).await
}

async fn browse_within(limit: Duration, file: &str, function: &str, given: Value) -> Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/real/browser");
    let environment = std::env::var_os("LIBRA_TEST_BROWSER");
    let environment = environment.context("LIBRA_TEST_BROWSER is not set: run `tests/run`")?;
    let python = python_with_kit(&Path::new(&environment).join("bin/python"));
    let script = Command::from(python)
        .arg(folder.join("run.py"))
        .args([file, function, &given.to_string()])
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let ended = timeout(limit, script).await;
    let ended = ended.with_context(|| format!("{file}.{function} did not end"))??;
    let printed = [ended.stdout, ended.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    ensure!(ended.status.success(), "{file}.{function}: {printed}");
    Ok(())
}

/// REST addresses of all nodes.
fn node_urls(cluster: &Cluster) -> Vec<Value> {
    let apis = cluster.apis();
    apis.iter().map(|api| json!(api.base())).collect()
}
