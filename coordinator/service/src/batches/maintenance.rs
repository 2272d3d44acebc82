//! Looks after batches and their files.
//!
//! The leader ends batches that have timed out or block other batches, and removes old batches from the registry. It
//! also replaces lost replicas of logs and uploaded files. Each node deletes its own files that are no longer needed. If
//! the logs take too much space, the node also deletes the oldest logs.

use std::collections::BTreeSet;
use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::ports::{Proposed, RegistryPort as _};
use libra_actors::statement::STAGED_PREFIX;
use libra_proto::registry::put_file_replicas::Of;
use libra_proto::registry::{
    EndBatch, FileName, FileRecord, PutFileReplicas, RemoveFiles, Retire, TimeOut, command,
};
use libra_proto::types::{BatchId, ErrorClass};
use libra_raft::registry::MissingReplica;
use libra_storage::ResultStore;
use libra_storage::files::{BatchFileError, BatchFileKey, StoredBatchFile};
use libra_storage::history::History;
use tokio::time::Instant;

use crate::{BackgroundService, RaftRegistry};

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between two checks for old batches and lost replicas.
const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
const CLEANING_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of batches in one command.
const MAX_CHANGED: usize = 500;
/// Maximum number of files that are replicated in one sweep.
const MAX_REPAIRS: usize = 32;
/// Minimum age at which an unneeded file is deleted. The registry may not know a newer file yet.
const MIN_AGE: Duration = Duration::from_hours(1);
/// How long an unused staged file is kept. Clients normally delete their own, unless they crash.
const STAGED_FILE_MS: u64 = 3_600_000;
/// If batches wait and no program runs, a driver must find a machine within this time.
const PLACING_TIMEOUT: Duration = Duration::from_mins(10);
/// The setting for the memory of a driver, and Spark's default.
const DRIVER_MEMORY: (&str, &str) = ("spark.driver.memory", "1g");

/// Checks batches while this node is the leader. Never returns.
pub async fn run(
    registry: RaftRegistry,
    service: BackgroundService,
    results: ResultStore,
    history: History,
) {
    let mut rounds = LeaderRounds::new(registry.leadership(), CHECK_INTERVAL);
    let mut swept = Instant::now();
    loop {
        let term = rounds.next().await;
        let now_ms = registry.now_ms();
        let overdue = registry.view(|registry| registry.overdue_batches(now_ms, MAX_CHANGED));
        if !overdue.is_empty() {
            let time_out = TimeOut {
                batches: overdue.iter().map(|id| id.0).collect(),
                ..TimeOut::default()
            };
            let time_out = command::Kind::TimeOut(time_out);
            let ended = registry.propose_as_leader(term, time_out).await;
            tracing::debug!(?ended, "batches have timed out");
        }
        if swept.elapsed() < SWEEP_INTERVAL {
            continue;
        }
        swept = Instant::now();
        let leader = Leader {
            registry: &registry,
            term,
            now_ms,
        };
        leader.end_unplaced(&service).await;
        leader.retire(&history).await;
        leader.remove_old_files(&service).await;
        leader.replace_replicas(&results).await;
    }
}

/// This node, as the leader of a term.
struct Leader<'a> {
    registry: &'a RaftRegistry,
    term: u64,
    now_ms: u64,
}

impl Leader<'_> {
    async fn propose(&self, kind: command::Kind) -> bool {
        let proposed = self.registry.propose_as_leader(self.term, kind).await;
        let is_applied = matches!(proposed, Proposed::Applied(_));
        if !is_applied {
            tracing::debug!(?proposed, "a change of batches was not made");
        }
        is_applied
    }

    /// Ends batches that block all other batches because no machine has room for their drivers. The programs of these
    /// batches have never run.
    async fn end_unplaced(&self, service: &BackgroundService) {
        let timeout_ms = u64::try_from(PLACING_TIMEOUT.as_millis()).unwrap_or(u64::MAX);
        let since_ms = self.now_ms.saturating_sub(timeout_ms);
        let unplaced = self
            .registry
            .view(|registry| registry.unplaced_batches(since_ms));
        if unplaced.is_empty() {
            return;
        }
        let config = service.config();
        let launch = config.batch_launch().unwrap_or_default();
        for batch in unplaced {
            let program = batch.program.clone().unwrap_or_default();
            let conf = launch.conf_of_driver(&config.spark.conf, &program.conf);
            let (key, usual) = DRIVER_MEMORY;
            let memory = conf.get(key).map_or(usual, String::as_str);
            let launch = batch.launch.clone().unwrap_or_default();
            let message = format!(
                "Spark did not start the driver of the batch within {} minutes, so Libra ended the batch to let \
                 other batches start. The driver needs {key} = {memory} and was waiting for {}",
                timeout_ms / 60_000,
                launch.waits_for
            );
            let end = EndBatch {
                batch: batch.batch,
                attempt: launch.attempt,
                error: Some(ErrorClass::SparkUnreachable.error(message)),
                ..EndBatch::default()
            };
            self.propose(command::Kind::EndBatch(end)).await;
        }
    }

    /// Removes old batches from the registry, once the history has them.
    async fn retire(&self, history: &History) {
        loop {
            let old = self
                .registry
                .view(|registry| registry.retirable_batches(self.now_ms, MAX_CHANGED));
            let is_last = old.len() < MAX_CHANGED;
            let Ok(old) = history.known_batches(old).await else {
                return;
            };
            if old.is_empty() {
                return;
            }
            let retire = Retire {
                batches: old.iter().map(|id| id.0).collect(),
                ..Retire::default()
            };
            if !self.propose(command::Kind::Retire(retire)).await || is_last {
                return;
            }
        }
    }

    async fn remove_old_files(&self, service: &BackgroundService) {
        let kept = service.config().history.time;
        let kept_ms = u64::try_from(kept.as_millis()).unwrap_or(u64::MAX);
        let files = self.registry.view(|registry| {
            let old = registry.files();
            let old = old.filter(|file| {
                let unfinished = registry.statements_of_user(&file.user);
                has_expired(
                    file,
                    self.now_ms,
                    kept_ms,
                    unfinished.map(|it| it.code.as_str()),
                )
            });
            let name = |it: &FileRecord| FileName {
                user: it.user.clone(),
                name: it
                    .file
                    .as_ref()
                    .map(|file| file.name.clone())
                    .unwrap_or_default(),
            };
            old.take(MAX_CHANGED).map(name).collect::<Vec<_>>()
        });
        if !files.is_empty() {
            let remove = command::Kind::RemoveFiles(RemoveFiles { files });
            self.propose(remove).await;
        }
    }

    async fn replace_replicas(&self, results: &ResultStore) {
        let missing = self
            .registry
            .view(|registry| registry.missing_replicas(MAX_REPAIRS));
        for replica in missing {
            let MissingReplica {
                batch,
                sha256,
                length,
                replicas,
                target,
            } = replica;
            let key = match batch {
                Some((batch, attempt)) => BatchFileKey::Log(batch, attempt),
                None => BatchFileKey::Content(sha256.clone()),
            };
            let files = results.batch_files();
            let Some(source) = files.find(&key, length, &replicas).await else {
                continue;
            };
            if let Err(error) = files.replicate_to(target, &key, length, source).await {
                tracing::warn!(%error, node = %target, file = %key, "cannot replace a lost replica of a file yet");
                continue;
            }
            let nodes = replicas
                .iter()
                .chain([&target])
                .map(|node| node.0)
                .collect();
            let of = Some(batch.map_or(Of::Sha256(sha256), |(batch, _)| Of::Batch(batch.0)));
            let attempt = batch.map_or(0, |(_, attempt)| attempt);
            let put = command::Kind::PutFileReplicas(PutFileReplicas { nodes, attempt, of });
            self.propose(put).await;
        }
    }
}

/// Whether a file is due for deletion. A file for batches is kept for `kept_ms` after its last use. A staged file stays
/// while one of the user's `unfinished` statements names it.
fn has_expired<'a>(
    record: &FileRecord,
    now_ms: u64,
    kept_ms: u64,
    mut unfinished: impl Iterator<Item = &'a str>,
) -> bool {
    let unused_ms = now_ms.saturating_sub(record.stored_at_ms.max(record.used_at_ms));
    match &record.file {
        Some(file) if file.name.starts_with(STAGED_PREFIX) => {
            unused_ms > STAGED_FILE_MS && !unfinished.any(|code| code.contains(&file.name))
        }
        _ => unused_ms > kept_ms,
    }
}

/// Deletes this node's files that are no longer needed. Never returns.
pub async fn clean(
    registry: RaftRegistry,
    service: BackgroundService,
    results: ResultStore,
    history: History,
) {
    let mut clock = libra_actors::every(CLEANING_INTERVAL);
    loop {
        clock.tick().await;
        let config = service.config();
        let limits = Limits {
            logs: config.batches.all_log_bytes(),
            contents: config.batches.upload_bytes,
        };
        match clean_once(&registry, &results, &history, limits).await {
            Ok(0) => {}
            Ok(removed) => tracing::info!(removed, "old files of batches deleted"),
            Err(error) => tracing::warn!(error, "cannot delete old files of batches"),
        }
    }
}

/// How much of a node's disk these files may take together, in bytes.
#[derive(Debug, Clone, Copy)]
struct Limits {
    /// The logs of ended attempts.
    logs: u64,
    /// The contents of uploads that the registry no longer refers to.
    contents: u64,
}

/// The order matters: this node first lists the files, and then catches up with the registry. So if the registry does
/// not know a listed file, the file is not needed.
async fn clean_once(
    registry: &RaftRegistry,
    results: &ResultStore,
    history: &History,
    limits: Limits,
) -> Result<usize, String> {
    let files = results.batch_files();
    let text = |error: BatchFileError| format!("{error:?}");
    let stored = files.list().await.map_err(text)?;
    if stored.is_empty() {
        return Ok(0);
    }
    let caught_up = registry.read_index().await;
    caught_up.map_err(|error| error.to_string())?;
    let (mut logs, mut contents, mut past) = (Vec::new(), Vec::new(), Vec::new());
    registry.view(|registry| {
        for file in stored {
            match &file.key {
                BatchFileKey::Log(id, attempt) => match registry.batch(*id) {
                    Some(batch) if batch.runs_attempt(*attempt) => {}
                    Some(_) => logs.push(file),
                    None => {
                        past.push(*id);
                        logs.push(file);
                    }
                },
                BatchFileKey::Content(sha256) if registry.content(sha256).is_none() => {
                    contents.push(file);
                }
                BatchFileKey::Content(_) => {}
            }
        }
    });
    // The history keeps batches longer than the registry does. A batch's log is kept for as long as the batch.
    let kept = history.known_batches(past.clone()).await;
    let kept: BTreeSet<BatchId> = kept
        .map_err(|error| error.to_string())?
        .into_iter()
        .collect();
    let forgotten: BTreeSet<BatchId> = past.into_iter().filter(|id| !kept.contains(id)).collect();
    let is_useless = |file: &StoredBatchFile| match &file.key {
        BatchFileKey::Log(id, _) => forgotten.contains(id),
        BatchFileKey::Content(_) => true,
    };
    let mut removed = 0;
    for (stored, limit) in [(logs, limits.logs), (contents, limits.contents)] {
        for file in to_delete(stored, limit, is_useless) {
            files.remove(&file.key).await.map_err(text)?;
            removed += 1;
        }
    }
    Ok(removed)
}

/// Chooses the files to delete: first all useless files that are old enough, then the oldest of the remaining files
/// until the rest take at most `limit` bytes.
fn to_delete(
    mut files: Vec<StoredBatchFile>,
    limit: u64,
    is_useless: impl Fn(&StoredBatchFile) -> bool,
) -> Vec<StoredBatchFile> {
    files.sort_by_key(|file| file.age);
    let mut kept_bytes: u64 = 0;
    files.retain(|file| {
        if file.age > MIN_AGE && is_useless(file) {
            return true;
        }
        kept_bytes = kept_bytes.saturating_add(file.length);
        kept_bytes > limit
    });
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_staged_file_expires_after_an_hour_unless_an_unfinished_statement_names_it() {
        for (name, minutes, code, expected) in [
            ("staged~1~a.csv", 59, "", false),
            (
                "staged~1~a.csv",
                61,
                "uploaded_file('staged~2~a.csv')",
                true,
            ),
            (
                "staged~1~a.csv",
                999,
                "uploaded_file('staged~1~a.csv')",
                false,
            ),
            ("a.py", 61, "", false),
            ("a.py", 121, "a.py", true),
        ] {
            let mut record = FileRecord::default();
            record.file.get_or_insert_default().name = name.to_owned();
            let found = has_expired(&record, minutes * 60_000, 120 * 60_000, [code].into_iter());
            assert_eq!(found, expected, "{name} after {minutes} minutes");
        }
    }

    #[test]
    fn the_oldest_batch_files_are_deleted_when_over_the_size_limit() {
        let file = |batch: u64, minutes: u64, length: u64| StoredBatchFile {
            key: BatchFileKey::Log(BatchId(batch), 1),
            length,
            age: Duration::from_mins(minutes),
        };
        let files = vec![
            file(1, 90, 10),
            file(2, 80, 10),
            file(3, 70, 10),
            file(4, 10, 10),
            file(5, 5, 10),
        ];
        let deleted = |limit: u64| -> Vec<BatchFileKey> {
            let is_useless =
                |file: &StoredBatchFile| matches!(file.key, BatchFileKey::Log(BatchId(3 | 5), _));
            let deleted = to_delete(files.clone(), limit, is_useless);
            deleted.into_iter().map(|file| file.key).collect()
        };
        let keys = |batches: &[u64]| -> Vec<BatchFileKey> {
            let keys = batches.iter().map(|id| BatchFileKey::Log(BatchId(*id), 1));
            keys.collect()
        };
        assert_eq!(deleted(40), keys(&[3]), "the other one may be new");
        assert_eq!(deleted(30), keys(&[3, 1]));
        assert_eq!(deleted(0), keys(&[5, 4, 3, 2, 1]));
    }
}
