//! Writers, and the revisions that their ends raise.
//!
//! **Invariant:** a statement or batch counts as changing all tables, unless it is known to change less. Such work is a
//! writer until its end raises a revision. So if no writer runs, and no revision has risen since some time, no table
//! has changed since that time.

use std::ops::Bound::{Included, Unbounded};

use libra_proto::admin::CacheBlocker;
use libra_proto::registry::{BatchState, LockOwner, Revisions, StatementRecord, TableWriters};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{BatchId, JobId};

use crate::state::Registry;

/// The scope of a writer that can change all directories, and the catalog too.
pub(crate) const EVERYTHING: &str = "";
/// With more directories, the catalog revision rises instead.
const MAX_DIRECTORIES: usize = 4_096;
/// A statement is reported to operators as a cache blocker only after it has run for this long.
const LONG_RUN_MS: u64 = 60_000;

impl Registry {
    /// Whether the setting `tables.writers` is `cluster`.
    pub(crate) fn is_sole_writer(&self) -> bool {
        self.settings()
            .is_some_and(|it| it.table_writers() == TableWriters::Cluster)
    }

    /// Is new after each change of the settings: Spark may have missed a short period with `tables.writers: any`.
    pub(super) fn listing_epoch(&self) -> u64 {
        let settings = self
            .settings()
            .filter(|it| it.table_writers() != TableWriters::Any);
        settings.map_or(0, |it| it.version)
    }

    /// Invalidates the coordinator cache entries that read in `scope`.
    pub(crate) fn raise_revision(&mut self, scope: &str) {
        let revisions = &mut self.records.revisions;
        revisions.latest += 1;
        if scope == EVERYTHING || revisions.directories.len() >= MAX_DIRECTORIES {
            revisions.catalog = revisions.latest;
            revisions.directories.clear();
        } else {
            revisions
                .directories
                .insert(scope.to_owned(), revisions.latest);
        }
    }

    /// Whether the catalog or one of these directories has a later revision.
    pub(crate) fn has_changed_since(&self, revision: u64, directories: &[String]) -> bool {
        let revisions = &self.records.revisions;
        let is_newer = |directory: &String| around(revisions, directory).any(|it| it > revision);
        revisions.latest > revision
            && (revisions.catalog > revision || directories.iter().any(is_newer))
    }

    /// The name of a writer that can change the catalog or one of these directories now.
    pub(crate) fn writer_of(&self, directories: &[String]) -> Option<String> {
        let reaches = |scope: &str| {
            scope == EVERYTHING
                || directories
                    .iter()
                    .any(|it| it.starts_with(scope) || scope.starts_with(it))
        };
        let detached = self.records.revisions.detached_writers.values();
        let detached = detached
            .filter(|it| reaches(&it.scope))
            .map(|it| it.name.clone());
        let statements = self
            .writing_statements()
            .filter(|it| reaches(it.write_scope()));
        let statements = statements.map(|it| JobId(it.job).to_string());
        detached
            .chain(self.writing_batches())
            .chain(statements)
            .next()
    }

    /// The writers that suspend exact hits in the coordinator cache for long. Empty unless `tables.writers` is `cluster`.
    pub fn cache_blockers(&self, now_ms: u64) -> Vec<CacheBlocker> {
        if !self.is_sole_writer() || !self.caches_results() {
            return Vec::new();
        }
        let statements = self.writing_statements().filter(|statement| {
            statement.write_scope() == EVERYTHING
                && now_ms.saturating_sub(statement.started_at_ms) > LONG_RUN_MS
        });
        let running = statements
            .map(|it| JobId(it.job).to_string())
            .chain(self.writing_batches());
        let running = running.map(|writer| CacheBlocker {
            writer,
            lost_with: String::new(),
        });
        let detached = self.records.revisions.detached_writers.iter();
        let detached =
            detached.filter(|(_, it)| it.needs_confirmed_termination || it.until_ms > now_ms);
        let detached = detached.map(|(owner, writer)| CacheBlocker {
            writer: writer.name.clone(),
            lost_with: if writer.needs_confirmed_termination {
                owner.clone()
            } else {
                String::new()
            },
        });
        detached.chain(running).collect()
    }

    /// Whether an ended statement of this server, or this ended batch, still counts as a writer.
    pub fn has_detached_writer(&self, owner: &str) -> bool {
        self.records.revisions.detached_writers.contains_key(owner)
    }

    /// The servers and batches whose lost work counts as a writer until they are known to be dead.
    pub fn writers_awaiting_termination(&self) -> impl Iterator<Item = &str> {
        let writers = self.records.revisions.detached_writers.iter();
        writers
            .filter(|(_, it)| it.needs_confirmed_termination)
            .map(|(owner, _)| owner.as_str())
    }

    fn writing_statements(&self) -> impl Iterator<Item = &StatementRecord> {
        let jobs = self.index.writers.iter();
        jobs.filter_map(|job| self.statement(*job).map(AsRef::as_ref))
    }

    /// A program can write in ways that the plug-in does not see, so a batch has no scope.
    fn writing_batches(&self) -> impl Iterator<Item = String> {
        let batches = self
            .unfinished_batches()
            .filter(|it| it.state() != BatchState::Queued);
        batches
            .take(self.index.batches.launched as usize)
            .filter(|batch| {
                batch.state() == BatchState::Running && !safety::is_off(Safety::BatchIsWriter)
            })
            .map(|it| BatchId(it.batch).to_string())
    }
}

/// The id of the server or batch that a process belongs to.
pub(crate) fn server_of(owner: &LockOwner) -> &str {
    if owner.server_id.is_empty() {
        &owner.server
    } else {
        &owner.server_id
    }
}

/// The revisions of a directory, of its ancestors, and of its descendants.
fn around<'a>(revisions: &'a Revisions, directory: &'a str) -> impl Iterator<Item = u64> + 'a {
    let slashes = directory.match_indices('/');
    let above = slashes.filter_map(|(at, _)| revisions.directories.get(&directory[..=at]));
    let later = revisions
        .directories
        .range::<str, _>((Included(directory), Unbounded));
    let below = later.take_while(move |(name, _)| name.starts_with(directory));
    above.chain(below.map(|(_, it)| it)).copied()
}
