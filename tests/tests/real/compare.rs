//! Random statements give the same through Libra as on plain Spark.

use std::process::Command;

use anyhow::Result;
use libra_tests::scenarios::run;

/// The seed is the commit, so each commit tries other statements, and a failure can be repeated.
pub(crate) fn seed() -> Result<u32> {
    let commit = Command::new("git").args(["rev-parse", "HEAD"]).output()?;
    let digits: String = String::from_utf8(commit.stdout)?.chars().take(7).collect();
    // A copy of the sources has no commit.
    Ok(u32::from_str_radix(&digits, 16).unwrap_or_default())
}

#[tokio::test]
async fn real_random_statements_are_no_worse_than_on_plain_spark() -> Result<()> {
    let report = run(&format!("compare --short --seed {}", seed()?)).await?;
    println!("{report}");
    report.passed()
}
