//! Finds the statement, batch or session that was created with an Idempotency-Key.
//!
//! An agent sends no key, so Libra derives a key from the agent's call. The agent may later repeat the call on purpose,
//! so a derived key is released in three cases: ten minutes after its statement has ended; at once if the statement has
//! written nothing; or when the agent has received the outcome and its user has begun another write.

use std::ops::Bound;
use std::sync::Arc;

use libra_proto::registry::{BatchRecord, StatementRecord, StatementSource};
use libra_proto::types::{BatchId, JobId};

use super::Registry;
use super::indexes::Target;
use super::records::{PastKey, Submission};

/// Maximum number of Idempotency-Keys of removed statements and batches. A million keys take about 100 MB. If there are more, the
/// oldest ones are removed.
const MAX_PAST_KEYS: usize = 1_000_000;
/// How long a derived key holds after the end of its statement, in milliseconds.
const DERIVED_KEY_MS: u64 = 600_000;

/// The Idempotency-Key was used with another request body before.
pub(crate) struct OtherBody;

impl Registry {
    /// Finds the removed statement or batch that was created with this Idempotency-Key. `None` if the key is unknown.
    pub(crate) fn past_key(
        &self,
        key: &str,
        body_hash: &[u8],
    ) -> Result<Option<Submission>, OtherBody> {
        let wanted = PastKey::of(key, body_hash);
        let known = self.index.past_keys.get(&wanted.key_hash);
        let Some(at) = known.filter(|_| !key.is_empty()) else {
            return Ok(None);
        };
        if self.records.past_keys.get(at) != Some(&wanted) {
            return Err(OtherBody);
        }
        Ok(Some(at.1))
    }

    /// Whether a derived key still stands for an earlier statement.
    pub(crate) fn holds_derived_key(&self, key: &str, now_ms: u64) -> bool {
        let is_recent = |ended_at_ms: u64| now_ms < ended_at_ms.saturating_add(DERIVED_KEY_MS);
        match self.statement_with_key(key) {
            Some(it) => {
                !it.state().has_ended()
                    || is_recent(it.completed_at_ms)
                        && !it.has_written_nothing()
                        && !self.has_write_after_answer(it)
            }
            None => {
                let past = self.index.past_keys.get(&PastKey::of(key, &[]).key_hash);
                past.is_some_and(|(ended_at_ms, _)| is_recent(*ended_at_ms))
            }
        }
    }

    /// A node only knows that it has sent an answer. The user's next write shows that the agent no longer waits for
    /// that answer.
    fn has_write_after_answer(&self, statement: &StatementRecord) -> bool {
        let after = JobId(statement.answered_after_job);
        let mut later = self
            .records
            .statements
            .range((Bound::Excluded(after), Bound::Unbounded));
        after.0 != 0 && later.any(|(_, it)| it.user == statement.user && it.can_write())
    }

    /// Frees a key for a new statement. Returns the statement that had the key, if the registry still has this
    /// statement.
    pub(crate) fn release_key(&mut self, key: &str) -> Option<Arc<StatementRecord>> {
        if let Some(at) = self.index.past_keys.remove(&PastKey::of(key, &[]).key_hash) {
            self.records.past_keys.remove(&at);
        }
        let job = JobId(self.statement_with_key(key)?.job);
        self.index.idempotency.remove(key);
        let statement = self.records.statements.get_mut(&job)?;
        Arc::make_mut(statement).idempotency_key.clear();
        Some(Arc::clone(statement))
    }

    fn statement_with_key(&self, key: &str) -> Option<&Arc<StatementRecord>> {
        match self.index.idempotency.get(key)? {
            Target::Statement(job) => self.records.statements.get(job),
            Target::Session(_) | Target::Batch(_) => None,
        }
    }

    /// Keeps the Idempotency-Key of a statement that is being removed. Keys of queries are not kept, because it is
    /// harmless to run a query again.
    pub(super) fn keep_key(&mut self, statement: &StatementRecord) {
        let is_released =
            statement.source() == StatementSource::Mcp && statement.has_written_nothing();
        if statement.idempotency_key.is_empty() || statement.only_reads || is_released {
            return;
        }
        let key = PastKey::of(&statement.idempotency_key, &statement.idempotency_body_hash);
        let submission = Submission::Statement(JobId(statement.job));
        self.keep_past_key(statement.completed_at_ms, submission, key);
    }

    /// Keeps the Idempotency-Key of a batch that is being removed.
    pub(crate) fn keep_key_of_batch(&mut self, batch: &BatchRecord) {
        if batch.idempotency_key.is_empty() {
            return;
        }
        let key = PastKey::of(&batch.idempotency_key, &batch.idempotency_body_hash);
        let submission = Submission::Batch(BatchId(batch.batch));
        self.keep_past_key(batch.completed_at_ms, submission, key);
    }

    fn keep_past_key(&mut self, ended_at_ms: u64, submission: Submission, key: PastKey) {
        let at = (ended_at_ms, submission);
        self.records.past_keys.insert(at, key);
        self.index.past_keys.insert(key.key_hash, at);
    }

    /// Removes the Idempotency-Keys that are past their retention time. If there are still too many, also removes the
    /// oldest ones.
    pub(crate) fn forget_old_keys(&mut self, now_ms: u64) {
        let settings = self.records.settings.unwrap_or_default();
        let kept_ms = settings.key_retention_ms.max(DERIVED_KEY_MS);
        loop {
            let are_too_many = self.records.past_keys.len() > MAX_PAST_KEYS;
            let oldest = self.records.past_keys.first_entry();
            let is_due = |ended_at_ms: u64| ended_at_ms.saturating_add(kept_ms) <= now_ms;
            let Some(oldest) = oldest.filter(|it| are_too_many || is_due(it.key().0)) else {
                return;
            };
            let key = oldest.remove();
            self.index.past_keys.remove(&key.key_hash);
        }
    }
}
