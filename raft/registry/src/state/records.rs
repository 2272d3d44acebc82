//! The records of the registry, and small functions that read them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use libra_proto::registry::{
    BatchRecord, ChosenSettings, ClusterSecrets, ContentRecord, DirectoryVersions, FileRecord,
    GrantRecord, IncompleteTable, LineageProgress, LockOwner, NodeRecord, OrphanedOperationRecord,
    Ownership, PastKey as PastKeyRecord, PolicyRecord, PoolCharges, PoolRecord, ProbeVerdict,
    RangerCopy, RangerPolls, RequestRecord, Revisions, ServerGroupRecord, ServerRecord,
    SessionRecord, SessionState, SessionStateRecord, Settings, SnapshotRecord, StatementRecord,
    StatementState, TokenRecord, UsedKerberosTokens, UserRecord,
};
use libra_proto::text::hex;
pub use libra_proto::types::FEATURE_LEVEL;
use libra_proto::types::{BatchId, JobId};
use xxhash_rust::xxh3::xxh3_128;

pub(crate) const DAY_MS: u64 = 86_400_000;

/// Maximum number of resets that a session record keeps.
pub(crate) const MAX_RESETS: usize = 100;

/// Maximum total size of the results that are stored in the registry itself, in bytes. Further results are stored as
/// files.
pub(crate) const MAX_INLINE_BYTES: u64 = 128 << 20;

/// How long an operation waits for its client to reattach, in milliseconds. Spark has the same timeout
/// (`spark.connect.execute.manager.detachedTimeout`).
const REATTACH_TIMEOUT_MS: u64 = 300_000;

/// How long an operation waits for its client after the client's node has restarted, was removed or is DOWN, in
/// milliseconds. This timeout applies only if the client cannot reattach.
const RECONNECT_TIMEOUT_MS: u64 = 10_000;

/// The id of the session that all users share in SHARED mode. If each user has a separate session, each user sees that
/// session under this name.
pub const SHARED_SESSION: &str = "default";

/// All records of the registry. A snapshot contains exactly these.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Records {
    pub(crate) applied_index: u64,
    pub(crate) applied_term: u64,
    pub(crate) clock_ms: u64,
    /// The last job id that was assigned; 0 = none yet.
    pub(crate) last_job: u64,
    /// The highest epoch of all removed sessions. New sessions start above this epoch. So epochs also rise for session
    /// ids that are used again (invariant I1 in `ARCHITECTURE.md`).
    pub(crate) epoch_floor: u64,
    pub(crate) feature_level: u32,
    /// `None` below the fourth feature level.
    pub(crate) secrets: Option<ClusterSecrets>,
    pub(crate) settings: Option<Settings>,
    pub(crate) chosen_settings: Option<ChosenSettings>,
    pub(crate) nodes: BTreeMap<u64, NodeRecord>,
    pub(crate) pools: BTreeMap<String, PoolRecord>,
    /// Tokens by id, including expired and revoked ones.
    pub(crate) tokens: BTreeMap<String, TokenRecord>,
    /// By principal.
    pub(crate) used_kerberos_tokens: BTreeMap<String, UsedKerberosTokens>,
    /// Granted and missing privileges, by their texts.
    pub(crate) grants: BTreeMap<String, GrantRecord>,
    /// By name and kind.
    pub(crate) owners: BTreeMap<(Vec<String>, i32), Ownership>,
    /// By table and name.
    pub(crate) policies: BTreeMap<(Vec<String>, String), PolicyRecord>,
    /// The copy does not count if it comes from another Ranger service than the one that the nodes use.
    pub(crate) ranger_copy: Option<RangerCopy>,
    pub(crate) ranger_polls: RangerPolls,
    pub(crate) users: BTreeMap<String, UserRecord>,
    /// Fixed and launched Spark servers, by id.
    pub(crate) servers: BTreeMap<String, ServerRecord>,
    /// The number in the id of the last elastic server; 0 = none yet.
    pub(crate) last_server: u64,
    pub(crate) server_groups: BTreeMap<String, ServerGroupRecord>,
    pub(crate) sessions: BTreeMap<String, Arc<SessionRecord>>,
    /// The state of Spark sessions, by the id of the session.
    pub(crate) session_states: BTreeMap<String, Arc<SessionStateRecord>>,
    pub(crate) statements: BTreeMap<JobId, Arc<StatementRecord>>,
    /// The last batch id that was assigned; 0 = none yet.
    pub(crate) last_batch: u64,
    pub(crate) batches: BTreeMap<BatchId, Arc<BatchRecord>>,
    /// Uploaded files, by user and name.
    pub(crate) files: BTreeMap<(String, String), FileRecord>,
    /// The contents of uploaded files, by their SHA-256.
    pub(crate) contents: BTreeMap<Vec<u8>, ContentRecord>,
    /// Idempotency-Keys of removed statements and batches, by their end time.
    pub(crate) past_keys: BTreeMap<PastSubmission, PastKey>,
    pub(crate) orphaned_operations: BTreeMap<JobId, OrphanedOperationRecord>,
    /// The Spark processes that have asked for locks of tables, by their ids.
    pub(crate) lock_owners: BTreeMap<String, LockOwner>,
    /// `None` until the first node has registered.
    pub(crate) directory_versions: Option<DirectoryVersions>,
    /// By the table's directory.
    pub(crate) incomplete_tables: BTreeMap<String, IncompleteTable>,
    pub(crate) revisions: Revisions,
    pub(crate) lineage: LineageProgress,
    /// `None` until the first charge.
    pub(crate) pool_charges: Option<PoolCharges>,
    /// Answered requests, by the log position of their command.
    pub(crate) requests: BTreeMap<LogPosition, Arc<RequestRecord>>,
    /// The backup that is being restored, if there is one.
    pub(crate) staged: Option<Staged>,
}

/// End time and id of a removed statement or batch.
pub(crate) type PastSubmission = (u64, Submission);

/// A statement or a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Submission {
    Statement(JobId),
    Batch(BatchId),
}

/// Hashes of the Idempotency-Key and the request body of a removed statement or batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PastKey {
    pub(crate) key_hash: u128,
    pub(crate) body_hash: u128,
}

impl PastKey {
    /// Converts a record of the registry's snapshot; `None` if the record has no valid hashes.
    pub(super) fn of_record(record: &PastKeyRecord) -> Option<Self> {
        let number = |bytes: &[u8]| bytes.try_into().ok().map(u128::from_be_bytes);
        Some(Self {
            key_hash: number(&record.key_hash)?,
            body_hash: number(&record.body_hash)?,
        })
    }

    pub(crate) fn of(key: &str, body_hash: &[u8]) -> Self {
        Self {
            key_hash: xxh3_128(key.as_bytes()),
            body_hash: xxh3_128(body_hash),
        }
    }
}

/// Position of a command in the log: the index of its entry, and the number of commands before it in that
/// entry.
pub(crate) type LogPosition = (u64, u32);

/// The parts of a backup that have arrived so far. They are kept until the restore ends.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Staged {
    pub(crate) restore_id: String,
    pub(crate) parts: Vec<Arc<Vec<SnapshotRecord>>>,
    /// Total size of the records in `parts`, in bytes.
    pub(crate) bytes: u64,
}

/// The log position of the request's command.
pub(super) fn position_of(request: &RequestRecord) -> LogPosition {
    (request.index, request.ordinal)
}

/// Whether statements of the session can run: the session is open, and the registry has the record of its Spark
/// session.
pub(crate) fn is_open(session: &SessionRecord) -> bool {
    session.state() == SessionState::Open && session.incarnation.is_some()
}

/// Whether the session is closed or failed. Such a session can be reopened.
pub(crate) fn has_ended(session: &SessionRecord) -> bool {
    match session.state() {
        SessionState::Closed | SessionState::Failed => true,
        SessionState::Unspecified
        | SessionState::Starting
        | SessionState::Open
        | SessionState::Closing => false,
    }
}

/// Whether the session has ended, and the time for which it keeps its state is over.
pub(crate) fn has_outdated_state(session: &SessionRecord, now_ms: u64) -> bool {
    has_ended(session) && (1..=now_ms).contains(&session.state_kept_until_ms)
}

/// Clears what a statement has only while it waits for an earlier one.
pub(crate) fn leave_order(statement: &mut StatementRecord) {
    statement.waits_for_earlier = false;
    statement.waits_only_for_changes = false;
    statement.held_since_ms = 0;
}

/// When the statement times out, in milliseconds since the Unix epoch; `None` = never.
pub(crate) fn deadline_ms(statement: &StatementRecord) -> Option<u64> {
    let timeout_ms = (statement.timeout_ms != 0).then(|| {
        statement
            .submitted_at_ms
            .saturating_add(statement.timeout_ms)
    });
    timeout_ms.into_iter().chain(abandoned_ms(statement)).min()
}

/// Time when a forwarded operation counts as abandoned, in milliseconds since the Unix epoch. `None` while the
/// operation's client is connected, and for a streaming query, which needs no client.
pub(crate) fn abandoned_ms(statement: &StatementRecord) -> Option<u64> {
    let forwarded = statement.forwarded.as_ref();
    let left = forwarded.filter(|forwarded| forwarded.left_at_ms != 0)?;
    if left.streaming_query.is_some() {
        return None;
    }
    let timeout_ms = if left.reattachable {
        REATTACH_TIMEOUT_MS
    } else {
        RECONNECT_TIMEOUT_MS
    };
    Some(left.left_at_ms.saturating_add(timeout_ms))
}

/// Whether a running statement holds a slot. Streaming queries hold none, nor do statements that wait to run again. An
/// operation also holds no slot once Spark has finished it, even if its result still waits for the client. An express
/// slot counts, and so does the claim of a suspended statement.
pub fn holds_slot(statement: &StatementRecord) -> bool {
    let forwarded = statement.forwarded.as_ref();
    let is_done = forwarded.is_some_and(|it| it.is_finished || it.starts_stream);
    !statement.waits_again && !is_done
}

/// Whether the statement waits for a slot.
pub(crate) fn waits_for_slot(statement: &StatementRecord) -> bool {
    statement.state() == StatementState::Queued || statement.waits_again
}

/// Whether the statement is a streaming query, or starts one.
pub(crate) fn is_streaming(statement: &StatementRecord) -> bool {
    let forwarded = statement.forwarded.as_ref();
    forwarded.is_some_and(|forwarded| forwarded.starts_stream)
}

/// Whether a queued statement could start if it got a slot: its session must be open, its client must not be
/// disconnected, and it must not wait for another statement.
pub(crate) fn lets_start(session: &SessionRecord, statement: &StatementRecord) -> bool {
    let forwarded = statement.forwarded.as_ref();
    is_open(session)
        && !waits_for_other(statement)
        && forwarded.is_none_or(|forwarded| forwarded.left_at_ms == 0)
}

/// Whether the statement waits for an earlier statement of its session, for another statement that runs again, for an
/// equal query, or for the outcome of its lost attempt.
pub(crate) fn waits_for_other(statement: &StatementRecord) -> bool {
    statement.waits_for_earlier
        || statement.waits_for_turn
        || statement.followed_job().is_some()
        || statement.lost_write().is_some()
}

/// Size of the statement's text and parameters, in bytes.
pub(crate) fn text_bytes(statement: &StatementRecord) -> u64 {
    (statement.code.len() + statement.parameters.len()) as u64
}

/// The key under which the registry's index lists an operation in Spark. Clients choose the ids of forwarded
/// operations, so these ids are only unique within a session.
pub(super) fn operation_key(statement: &StatementRecord) -> Cow<'_, str> {
    let first = statement.cache.as_ref().map(|it| &it.first_operation_id);
    let id = first
        .filter(|it| !it.is_empty())
        .unwrap_or(&statement.operation_id);
    match statement.forwarded {
        Some(_) => Cow::Owned(forwarded_key(&statement.session_id, id)),
        None => Cow::Borrowed(id),
    }
}

/// The key under which the registry's index lists a forwarded operation. Equal ids of all sessions are neighbors.
pub(crate) fn forwarded_key(session_id: &str, operation_id: &str) -> String {
    format!("{operation_id}/{session_id}")
}

/// Whether the statement was cancelled or has timed out. Such a statement may still run.
pub(crate) fn has_intent(statement: &StatementRecord) -> bool {
    statement.cancel_requested_at_ms != 0 || statement.timed_out_at_ms != 0
}

/// Whether the statement's client may have lost its connection, and may take the write for failed.
pub(crate) fn may_have_lost_client(statement: &StatementRecord) -> bool {
    statement.connection.is_some_and(|it| {
        it.asked == 0 || it.confirmed != it.asked || statement.cancel_requested_at_ms != 0
    })
}

/// Creates the value of `CreateSession.idempotency_key`: the key (`<path>\n<key>`), a line break, and the hash of the
/// request body in hex. An empty key gives an empty value.
pub fn session_key(key: &str, body_hash: &[u8]) -> String {
    if key.is_empty() {
        return String::new();
    }
    format!("{key}\n{}", hex(body_hash))
}

/// Splits a string made by [`session_key`] into its two parts: the key, and the hash in hex. If there is no hash, the
/// whole string is the key.
pub(crate) fn split_session_key(stored: &str) -> (&str, &str) {
    let two_breaks = stored.bytes().filter(|byte| *byte == b'\n').count() == 2;
    match stored.rsplit_once('\n') {
        Some((key, hash)) if two_breaks => (key, hash),
        Some(_) | None => (stored, ""),
    }
}

/// Whether a statement waits, and has no verdict. A statement that waits to run again has lost its verdict with its server.
pub(crate) fn lacks_probe_verdict(statement: &StatementRecord) -> bool {
    (statement.state() == StatementState::Queued || statement.waits_again)
        && statement.probe_verdict() == ProbeVerdict::Unspecified
}

/// Whether the owner of the session probes the statement. A write is never small, and so never gets a verdict.
pub(crate) fn is_probed_by_owner(statement: &StatementRecord) -> bool {
    lacks_probe_verdict(statement)
        && statement.forwarded.is_none()
        && !statement.waits_for_earlier
        && !statement.sql_effects().can_write
}
