//! The web console in Chromium, served by real coordinators.
//!
//! A test starts its nodes here, then [`browse`] runs a Python function with a page.
//!
//! Needs what `tests/run` provides: `LIBRA_TEST_BROWSER` (an environment with Playwright),
//! `LIBRA_TEST_CHROMIUM`, a real Spark and the built binaries.

mod console;
mod editor;
mod login;
mod tour;

use std::time::Duration;

use anyhow::Result;
use libra_tests::harness::{Cluster, Libra, SharedSpark};
use serde_json::{Value, json};

use crate::common::{output_of, python};

/// Time limit for one test in the browser, even on a busy machine.
const BROWSER_TIMEOUT: Duration = Duration::from_secs(100);

/// Runs `function` of the Python file `file` in this directory with a page of a new browser.
///
/// The function gets Playwright's page and `given`. `given` must have `nodes`: the addresses of the coordinators.
pub(crate) async fn browse(file: &str, function: &str, given: Value) -> Result<()> {
    browse_within(BROWSER_TIMEOUT, file, function, given).await
}

/// As [`browse`], with one node that runs one statement at a time.
async fn browse_with_one_slot(file: &str, function: &str) -> Result<()> {
    let spark = SharedSpark::find()?;
    let node = Libra::on(&spark.address)
        .set("libra.scheduler.slots", 1)
        .set("libra.scheduler.express-slots", 0);
    let node = node.start().await?;
    browse(file, function, json!({ "nodes": [node.api.base()] })).await
}

async fn browse_within(limit: Duration, file: &str, function: &str, given: Value) -> Result<()> {
    let mut script = python("LIBRA_TEST_BROWSER", "browser/run.py")?;
    script.args([file, function, &given.to_string()]);
    output_of(script, limit).await.map(drop)
}

/// REST addresses of all nodes.
fn node_urls(cluster: &Cluster) -> Vec<Value> {
    let apis = cluster.apis();
    apis.iter().map(|api| json!(api.base())).collect()
}
