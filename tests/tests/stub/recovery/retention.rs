//! Clean-up of old statements, their result files and `Idempotency-Key`s, and of files that belong to no statement.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use libra_tests::harness::{Libra, until};
use libra_tests::stub::engine::Settings;
use libra_tests::stub::server::StubSpark;

use super::{TIME_LIMIT, assert_succeeded, run_count, run_directive, sql, start};
use crate::support::run_with_key;

/// Time limit for a clean-up, which runs every 30 s.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(50);
const RETAINED_STATEMENTS: usize = 3;

fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut found = Vec::new();
    for path in entries.map(|entry| entry.path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found
}

/// Number of result files of a statement.
fn result_file_count(libra: &Libra, job: &str) -> usize {
    let name = format!("{job}-epoch-");
    let of_job = |path: &PathBuf| {
        let file = path.file_name().and_then(|file| file.to_str());
        file.is_some_and(|file| file.starts_with(&name))
    };
    let all = files(&libra.data_dir().join("results"));
    all.iter().filter(|path| of_job(path)).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_deletes_the_result_file_and_the_idempotency_key() -> Result<()> {
    let stub = StubSpark::start(Settings::default()).await?;
    let libra = Libra::on(&stub.connection_string())
        .set("libra.results.retention-statements", RETAINED_STATEMENTS)
        .start()
        .await?;
    let submit = sql("rows=3 row_bytes=1000");
    let run_keyed = || run_with_key(&libra.api, "default", "k", &submit);
    let first = run_keyed().await?;
    assert_succeeded(&first);
    assert_eq!(run_keyed().await?.job_id, first.job_id);
    assert_eq!(result_file_count(&libra, &first.job_id), 1);

    let mut kept = Vec::new();
    for _ in 0..RETAINED_STATEMENTS {
        let next = run_directive(&libra, "rows=3 row_bytes=1000").await?;
        kept.push(next);
    }
    let path = format!("statements/{}/result", first.job_id);
    until("the first result to go", TIME_LIMIT, || async {
        Ok(libra.api.get(&path).await?.status == 410)
    })
    .await?;
    let past = libra.api.statement(&first.job_id).await?;
    assert_eq!((past.state, past.code), (first.state, first.code));
    for statement in &kept {
        assert!(!libra.api.arrow(&statement.job_id).await?.is_empty());
    }

    let again = run_keyed().await?;
    assert_ne!(
        again.job_id, first.job_id,
        "the key went with its statement"
    );
    assert_succeeded(&again);
    assert_eq!(
        run_count(&stub, &submit.code),
        2,
        "once for each of the two"
    );
    until("the first result to go", CLEANUP_TIMEOUT, || async {
        Ok(result_file_count(&libra, &first.job_id) == 0)
    })
    .await?;
    assert_eq!(result_file_count(&libra, &again.job_id), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_orphaned_result_files_are_deleted() -> Result<()> {
    let (_stub, mut libra) = start(Settings::default(), 2).await?;
    let kept = run_directive(&libra, "rows=3 row_bytes=1000").await?;
    libra.kill()?;
    let all = files(&libra.data_dir().join("results"));
    let file = all.first().context("no result file")?;
    let directory = file.parent().context("no directory")?;
    let orphan = directory.join("job-257-epoch-1.result");
    let foreign = directory.join("notes.txt");
    std::fs::copy(file, &orphan)?;
    std::fs::write(&foreign, "kept")?;

    libra.start().await?;
    until("the orphan to go", CLEANUP_TIMEOUT, || async {
        Ok(!orphan.exists())
    })
    .await?;
    assert!(foreign.exists());
    assert_eq!(result_file_count(&libra, &kept.job_id), 1);
    assert!(!libra.api.arrow(&kept.job_id).await?.is_empty());
    Ok(())
}
