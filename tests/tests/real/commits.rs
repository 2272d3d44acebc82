//! `written` is true when the file system or the metastore fails in a commit.

use anyhow::Result;
use libra_tests::scenarios::run;

use crate::compare::seed;

#[tokio::test]
async fn long_real_a_failed_commit_says_what_it_has_written() -> Result<()> {
    let report = run(&format!("commits --short --seed {}", seed()?)).await?;
    println!("{report}");
    report.passed()
}
