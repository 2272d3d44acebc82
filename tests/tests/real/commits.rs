//! `written` is true when the file system or the metastore fails in a commit.

use anyhow::Result;
use libra_tests::dice::seed;

use crate::compare::passes;

#[tokio::test]
async fn long_real_failed_commits_on_local_files_and_hdfs_report_what_they_wrote() -> Result<()> {
    passes("commits --count 12", seed()).await
}
