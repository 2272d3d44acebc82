//! Deletes result files that are no longer needed: those of statements that the registry no longer has, and those that
//! earlier owners of a session have left unfinished.

use std::collections::BTreeSet;
use std::time::Duration;

use libra_proto::types::JobId;
use libra_storage::ResultStore;

use crate::RaftRegistry;

const CLEANING_INTERVAL: Duration = Duration::from_secs(30);

/// Deletes old files again and again. Never returns.
pub async fn run(registry: RaftRegistry, results: ResultStore) {
    let mut clock = libra_actors::every(CLEANING_INTERVAL);
    loop {
        clock.tick().await;
        match clean(&registry, &results).await {
            Ok(0) => {}
            Ok(removed) => tracing::info!(removed, "old results deleted"),
            Err(error) => tracing::warn!(error, "cannot delete old results"),
        }
    }
}

/// Deletes old files once. Returns the number of deleted files.
///
/// The order matters: first the files are listed, then this node catches up with the registry, then the statements are
/// looked up. A file is created only after this node has applied its statement. So if a statement is missing in the
/// registry now, it has been deleted there.
async fn clean(registry: &RaftRegistry, results: &ResultStore) -> Result<usize, String> {
    let stored = results.list().await.map_err(|error| error.to_string())?;
    let bytes: u64 = stored.iter().map(|file| file.length).sum();
    let gauge = &results.metrics().stored;
    gauge.set(i64::try_from(bytes).unwrap_or(i64::MAX));
    let jobs: BTreeSet<JobId> = stored.iter().map(|file| file.job).collect();
    if jobs.is_empty() {
        return Ok(0);
    }
    let caught_up = registry.read_index().await;
    caught_up.map_err(|error| error.to_string())?;
    let mut removed = 0;
    for job in jobs {
        let outcome = if !registry.has_statement(job) {
            results.remove(job).await
        } else if let Some(epoch) = registry.result_epoch(job) {
            // Deletes files of earlier owners of the session, which did not finish the result.
            results.remove_other_epochs(job, epoch).await
        } else {
            continue;
        };
        removed += outcome.map_err(|error| error.to_string())?;
    }
    Ok(removed)
}
