//! `libra-bench apply`: a file with 20,000 grants beside 200 single grants. Each side begins with no grants.

use std::time::Instant;

use anyhow::{Result, ensure};
use libra_tests::figures::median;
use libra_tests::harness::ADMIN_TOKEN;
use libra_tests::scene::{stub, three_nodes};
use libra_tests::setups::{admin, apply, many_grants};
use reqwest::Method;
use serde_json::json;

use super::report::{Goal, Report};

const TURNS: usize = 3;
const FILE: &str = "a file with 20,000 grants";
const COMMANDS: &str = "200 commands";
const REQUESTS: &str = "200 requests on one connection";

/// Runs the benchmark.
///
/// # Errors
/// If a process does not start, or a grant is missing.
pub async fn run() -> Result<Report> {
    let mut report = Report::begin("apply")?;
    let stub = stub().await?;
    let cluster = three_nodes(&stub).with_logins().start().await?;
    let (port, api) = (
        cluster.node(1)?.grpc(),
        cluster.api(1)?.with_token(ADMIN_TOKEN)?,
    );
    let file = format!("grants:\n{}", many_grants("s", 20_000));
    apply(port, "grants: []").await?;
    for (side, count) in [(REQUESTS, 200), (COMMANDS, 200), (FILE, 20_000)].repeat(TURNS) {
        let start = Instant::now();
        if side == FILE {
            apply(port, &file).await?;
        } else {
            for table in (0..count).map(|n| format!("spark_catalog.s.t{n}")) {
                if side == COMMANDS {
                    admin(
                        port,
                        &format!("privileges grant SELECT {table} --to group:g"),
                        "",
                    )
                    .await?
                    .expect(0)?;
                } else {
                    let grant = json!({"privilege": "SELECT", "object": table, "to": "group:g"});
                    api.send(api.request(Method::POST, "privileges").json(&grant))
                        .await?
                        .expect(&[200, 201])?;
                }
            }
        }
        report.row("time", side, start.elapsed().as_secs_f64(), "s");
        let removed = apply(port, "grants: []")
            .await?
            .out
            .matches("SELECT ON")
            .count();
        ensure!(removed == count, "{side} gave {removed} grants");
    }
    report.medians("time", &[FILE, COMMANDS, REQUESTS], "s");
    for side in [COMMANDS, REQUESTS] {
        let ratio = median(&report.ratios("time", FILE, side));
        report.check(format!("the file to {side}"), ratio, "", Goal::AtMost(5.0));
    }
    report.end()
}
