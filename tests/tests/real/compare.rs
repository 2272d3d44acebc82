//! Random statements give the same through Libra as on plain Spark.

use anyhow::Result;
use libra_tests::rng::seed;
use libra_tests::scenarios::run;

/// Runs the short form of a scenario.
#[expect(clippy::print_stdout, reason = "the report has what was measured")]
pub(crate) async fn passes(line: &str, seed: u64) -> Result<()> {
    let report = run(&format!("{line} --short --seed {seed}")).await?;
    println!("{report}");
    report.passed()
}

/// Fixed cases, and one sequence of each of these checks. An odd seed sets `tables.writers: plugin`.
#[tokio::test]
async fn real_writes_of_two_servers_are_no_worse_than_on_plain_spark() -> Result<()> {
    let line = "compare --cases short --only writes,pairs --count 8";
    passes(line, seed() | 1).await
}

#[tokio::test]
async fn long_real_results_are_correct_even_if_writers_may_bypass_the_plugin() -> Result<()> {
    let line = "compare --cases as_in_plain_spark,with_the_plug_in";
    passes(line, seed() & !1).await
}

#[tokio::test]
async fn long_real_the_small_path_changes_no_result() -> Result<()> {
    passes("small-queries --count 300", seed()).await
}
