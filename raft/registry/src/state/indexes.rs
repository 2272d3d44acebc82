//! Indexes over the records, so that readers need not scan them.
//!
//! **Invariant:** the indexes follow from the records: [`Indexes::build`] would create equal ones. Empty entries are
//! removed, so that registries with equal content have equal indexes.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::registry::{
    BatchRecord, ExpressSlot, OrphanedOperationRecord, ProbeVerdict, RequestRecord, SessionChange,
    SessionRecord, SessionStateRecord, StatementRecord, StatementState, TokenRecord,
};
use libra_proto::types::{BatchId, JobId};
use prost::Message;

use super::batch_index::BatchIndex;
use super::index_maps::{count, edit, edit_at, put, set};
use super::records::{
    LogPosition, PastSubmission, Records, Submission, deadline_ms, has_ended, has_intent,
    holds_slot, is_probed_by_owner, is_streaming, lets_start, operation_key, position_of,
    split_session_key, text_bytes,
};
use super::session_kinds::{counts_as_client, is_of_thrift};

/// The statement, batch or session that was created with an Idempotency-Key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    Statement(JobId),
    Batch(BatchId),
    Session(String),
}

/// The statements of one session.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SessionJobs {
    pub(crate) all: BTreeSet<JobId>,
    /// Queued and running statements.
    pub(crate) active: BTreeSet<JobId>,
    pub(crate) running: BTreeSet<JobId>,
    pub(crate) orphaned_operations: BTreeSet<JobId>,
    /// Number of queued and running statements that may change the session's state.
    pub(crate) changing_state: u64,
    /// Queued and running statements that later statements of their user wait for.
    pub(crate) ordered_changes: BTreeSet<JobId>,
    /// The waiting statements that the session's owner may have to probe, by user and pool.
    pub(crate) unprobed: BTreeMap<(String, String), BTreeSet<JobId>>,
}

/// Ended statements that share the limits of the retention.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Retained {
    /// By the time of their end.
    pub(crate) jobs: BTreeSet<(u64, JobId)>,
    /// Size of their texts, in bytes.
    pub(crate) code_bytes: u64,
}

/// The statements of one pool on one server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PoolUsage {
    /// Number of slots in use by running statements and orphaned operations.
    pub(crate) taken: u32,
    /// Running statements that hold an ordinary slot.
    pub(crate) running: BTreeSet<JobId>,
    /// Waiting statements that can start as soon as they get a slot.
    pub(crate) eligible: BTreeSet<JobId>,
    /// `eligible`, by user.
    pub(crate) eligible_by_user: BTreeMap<String, BTreeSet<JobId>>,
    /// The statements in `eligible` that a probe has found small, by user and session.
    pub(crate) small: BTreeMap<(String, String), BTreeSet<JobId>>,
    /// Running statements that are long on an express slot, or suspended. They wait for an ordinary slot.
    pub(crate) promotable: BTreeSet<JobId>,
}

/// The statements of one user in one session, for one pool on one server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Share {
    /// Number of running statements that hold an ordinary slot.
    pub(crate) running: u64,
    /// Queued statements, whether or not their session is open. Without those that `held` counts.
    pub(crate) queued: BTreeSet<JobId>,
    /// Number of queued statements that wait for an earlier statement of their session.
    pub(crate) held: u64,
}

/// The [`Share`] of each user and session in one pool on one server.
pub(crate) type Shares = BTreeMap<String, BTreeMap<String, Share>>;

/// The queued and running statements of one user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct UserJobs {
    pub(crate) active: u64,
    /// Size of the texts of the queued statements, in bytes.
    pub(crate) queued_bytes: u64,
}

/// The slots in use and the pools of one server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerUsage {
    /// Number of ordinary slots in use.
    pub(crate) taken: u32,
    /// Number of each user's running statements that hold an ordinary slot.
    pub(crate) running_by_user: BTreeMap<String, u64>,
    /// Running statements and orphaned operations that hold an express slot, or are suspended.
    pub(crate) express: BTreeSet<JobId>,
    /// Number of running streaming queries. They take no slots.
    pub(crate) streaming: u64,
    pub(crate) pools: BTreeMap<String, PoolUsage>,
}

/// Numbers of statements of one pool on all servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct PoolJobs {
    pub(crate) queued: u64,
    pub(crate) running: u64,
}

/// Numbers of the sessions that accept statements, for their limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct SessionCounts {
    pub(crate) all: u64,
    pub(crate) of_clients: u64,
    pub(crate) of_thrift: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Indexes {
    pub(crate) sessions: BTreeMap<String, SessionJobs>,
    pub(crate) servers: BTreeMap<String, ServerUsage>,
    pub(crate) pools: BTreeMap<String, PoolJobs>,
    /// Queued and running statements by server and pool.
    pub(crate) shares: BTreeMap<String, BTreeMap<String, Shares>>,
    /// The queued and running statements of each user.
    pub(crate) users: BTreeMap<String, UserJobs>,
    /// Queued and running statements by the time of their timeout. Statements that are cancelled or timed out already
    /// are left out.
    pub(crate) deadlines: BTreeSet<(u64, JobId)>,
    /// The changes of sessions that wait for the analysis of earlier statements.
    pub(crate) held_changes: BTreeSet<JobId>,
    /// Ended statements by the time of their end.
    pub(crate) ended: BTreeSet<(u64, JobId)>,
    /// Ended statements whose usage is recorded, by the time when the usage was recorded.
    pub(crate) with_usage: BTreeSet<(u64, JobId)>,
    /// Ended statements and batches by their `lineage_number`, if they have one.
    pub(crate) lineage: BTreeSet<(u64, Submission)>,
    /// Sessions that are neither closed nor failed.
    pub(crate) unended_sessions: BTreeSet<String>,
    /// Sessions that accept statements, by server.
    pub(crate) live_sessions: BTreeMap<String, BTreeSet<String>>,
    pub(crate) live_counts: SessionCounts,
    /// Live sessions whose `move_target` is another server.
    pub(crate) moving_sessions: BTreeSet<String>,
    /// Sessions of clients that are identified only by their connection, by user. Includes ended sessions.
    pub(crate) connected: BTreeMap<String, BTreeSet<String>>,
    /// Sessions by owner. Includes ended sessions only if they have orphaned operations.
    pub(crate) owned: BTreeMap<u64, BTreeSet<String>>,
    /// Closed and failed sessions by the time of their end.
    pub(crate) ended_sessions: BTreeSet<(u64, String)>,
    /// Expired sessions that have their state, by the time until which they keep it.
    pub(crate) kept_states: BTreeSet<(u64, String)>,
    pub(crate) operations: BTreeMap<String, JobId>,
    pub(crate) idempotency: BTreeMap<String, Target>,
    /// Idempotency-Keys of removed statements and batches, by their hash.
    pub(crate) past_keys: BTreeMap<u128, PastSubmission>,
    pub(crate) batches: BatchIndex,
    /// The statements whose results are cached, by the hash of their query.
    pub(crate) cached_results: BTreeMap<String, BTreeSet<JobId>>,
    /// For each statement, the other statements that use its result or its cache entry, or wait for its result.
    pub(crate) dependents: BTreeMap<u64, BTreeSet<JobId>>,
    /// Size of all results that are stored in the registry itself, in bytes.
    pub(crate) inline_bytes: u64,
    /// Size of the kept states of all sessions, in bytes.
    pub(crate) state_bytes: u64,
    /// Log positions of the commands of answered requests, by request id.
    pub(crate) requests: BTreeMap<Vec<u8>, LogPosition>,
    /// Size of all request records, in bytes.
    pub(crate) request_bytes: u64,
    /// Queued and running statements.
    pub(crate) active: BTreeSet<JobId>,
    pub(crate) running: BTreeSet<JobId>,
    pub(crate) queued_bytes: u64,
    /// Coordinator cache hits are retained apart, so that a flood of them displaces no other statement.
    pub(crate) retained_hits: Retained,
    pub(crate) retained_others: Retained,
    /// The statements that have left a coordinator cache entry, by its cache key.
    pub(crate) cache_entries: BTreeMap<Vec<u8>, BTreeSet<JobId>>,
    /// The running statements that are writers.
    pub(crate) writers: BTreeSet<JobId>,
    /// The ids of each user's tokens with the role `admin`, also of expired and revoked ones.
    pub(crate) admin_tokens: BTreeMap<String, BTreeSet<String>>,
}

impl Indexes {
    /// Builds all indexes from the records.
    pub(crate) fn build(records: &Records) -> Self {
        let mut index = Self::default();
        for statement in records.statements.values() {
            let open = records
                .sessions
                .get(&statement.session_id)
                .is_some_and(|session| lets_start(session, statement));
            index.mark_identity(statement, true);
            index.mark_progress(statement, open, true);
        }
        for orphan in records.orphaned_operations.values() {
            index.mark_orphan(orphan, true);
        }
        for state in records.session_states.values() {
            index.mark_state(state, true);
        }
        for session in records.sessions.values() {
            index.mark_session(session, true);
        }
        for request in records.requests.values() {
            index.mark_request(request, true);
        }
        for batch in records.batches.values() {
            index.mark_batch(batch, true);
        }
        for file in records.files.values() {
            index.batches.mark_file(file, true);
        }
        for (ended, key) in &records.past_keys {
            index.past_keys.insert(key.key_hash, *ended);
        }
        for token in records.tokens.values() {
            index.add_token(token);
        }
        index
    }

    /// Adds a new token. No token is removed from this index, because the registry keeps the tokens of administrators
    /// for ever.
    pub(crate) fn add_token(&mut self, token: &TokenRecord) {
        if token.is_admin() {
            let ids = self.admin_tokens.entry(token.user.clone()).or_default();
            ids.insert(token.id.clone());
        }
    }

    /// If `present` is true, adds the statement to the indexes that do not depend on its state, else removes it from
    /// them.
    pub(super) fn mark_identity(&mut self, statement: &StatementRecord, present: bool) {
        let job = JobId(statement.job);
        self.with_session(&statement.session_id, |jobs| {
            put(&mut jobs.all, job, present)
        });
        set(
            &mut self.operations,
            &operation_key(statement),
            job,
            present,
        );
        if !statement.idempotency_key.is_empty() {
            let target = Target::Statement(job);
            set(
                &mut self.idempotency,
                &statement.idempotency_key,
                target,
                present,
            );
        }
    }

    /// If `present` is true, adds the statement to the indexes that depend on its state, else removes it from them.
    /// `open`: whether the session allows the statement to start.
    pub(super) fn mark_progress(&mut self, statement: &StatementRecord, open: bool, present: bool) {
        let job = JobId(statement.job);
        match statement.state() {
            StatementState::Queued => {
                self.with_session(&statement.session_id, |jobs| {
                    put(&mut jobs.active, job, present)
                });
                self.with_pool(&statement.pool, |pool| count(&mut pool.queued, 1, present));
                put(&mut self.active, job, present);
                let bytes = text_bytes(statement);
                count(&mut self.queued_bytes, bytes, present);
                edit(&mut self.users, &statement.user, |user| {
                    count(&mut user.queued_bytes, bytes, present);
                });
                self.with_share(statement, |share| {
                    if statement.waits_for_earlier {
                        count(&mut share.held, 1, present);
                    } else {
                        put(&mut share.queued, job, present);
                    }
                });
                if open {
                    self.mark_eligible(statement, present);
                }
            }
            StatementState::Running => {
                self.with_session(&statement.session_id, |jobs| {
                    put(&mut jobs.active, job, present);
                    put(&mut jobs.running, job, present);
                });
                put(&mut self.active, job, present);
                put(&mut self.running, job, present);
                if statement.is_writer() {
                    put(&mut self.writers, job, present);
                }
                if holds_slot(statement) {
                    self.with_pool(&statement.pool, |pool| count(&mut pool.running, 1, present));
                    if statement.is_express() {
                        self.mark_express(statement, present);
                    } else {
                        self.mark_ordinary(statement, present);
                    }
                }
                if is_streaming(statement) {
                    edit(&mut self.servers, &statement.server, |server| {
                        count(&mut server.streaming, 1, present);
                    });
                }
                if statement.waits_again && open {
                    self.mark_eligible(statement, present);
                }
            }
            StatementState::Succeeded | StatementState::Failed | StatementState::Cancelled => {
                self.mark_ended(statement, present);
                self.mark_result(statement, present);
            }
            StatementState::Unspecified => {}
        }
        let source = statement.cache_source().or(statement.followed_job());
        let confirmed = statement.cache_entry_job().filter(|it| Some(*it) != source);
        for other in source.into_iter().chain(confirmed) {
            edit_at(&mut self.dependents, other.0, |jobs| {
                put(jobs, job, present)
            });
        }
        if !statement.state().has_ended() {
            edit(&mut self.users, &statement.user, |user| {
                count(&mut user.active, 1, present);
            });
            if statement.session_change() != SessionChange::Unspecified {
                self.with_session(&statement.session_id, |jobs| {
                    put(&mut jobs.ordered_changes, job, present)
                });
            }
            if is_probed_by_owner(statement) {
                let lane = (statement.user.clone(), statement.pool.clone());
                self.with_session(&statement.session_id, |jobs| {
                    edit_at(&mut jobs.unprobed, lane, |jobs| put(jobs, job, present))
                });
            }
            if statement.held_since_ms != 0 {
                put(&mut self.held_changes, job, present);
            }
            if statement.may_change_session() {
                self.with_session(&statement.session_id, |jobs| {
                    count(&mut jobs.changing_state, 1, present)
                });
            }
        }
        if !statement.state().has_ended()
            && !has_intent(statement)
            && let Some(deadline) = deadline_ms(statement)
        {
            put(&mut self.deadlines, (deadline, job), present);
        }
    }

    /// If `present` is true, adds a waiting statement to the statements that can start, else removes it from them.
    pub(super) fn mark_eligible(&mut self, statement: &StatementRecord, present: bool) {
        let job = JobId(statement.job);
        self.with_usage(&statement.server, &statement.pool, |_, usage| {
            put(&mut usage.eligible, job, present);
            edit(&mut usage.eligible_by_user, &statement.user, |jobs| {
                put(jobs, job, present);
            });
            if statement.probe_verdict() == ProbeVerdict::Small {
                let lane = (statement.user.clone(), statement.session_id.clone());
                edit_at(&mut usage.small, lane, |jobs| put(jobs, job, present));
            }
        });
    }

    fn mark_ordinary(&mut self, statement: &StatementRecord, present: bool) {
        self.mark_slot(&statement.server, &statement.pool, present);
        self.with_usage(&statement.server, &statement.pool, |_, usage| {
            put(&mut usage.running, JobId(statement.job), present);
        });
        self.with_share(statement, |share| count(&mut share.running, 1, present));
        edit(&mut self.servers, &statement.server, |server| {
            edit(&mut server.running_by_user, &statement.user, |running| {
                count(running, 1, present);
            });
        });
    }

    fn mark_express(&mut self, statement: &StatementRecord, present: bool) {
        let job = JobId(statement.job);
        edit(&mut self.servers, &statement.server, |server| {
            put(&mut server.express, job, present);
        });
        if statement.express_slot() != ExpressSlot::Small && !has_intent(statement) {
            self.with_usage(&statement.server, &statement.pool, |_, usage| {
                put(&mut usage.promotable, job, present);
            });
        }
    }

    /// If `present` is true, adds an orphaned operation to the indexes, else removes it. The caller must first remove
    /// the operation's session from the indexes, and add the session again afterwards.
    pub(super) fn mark_orphan(&mut self, orphan: &OrphanedOperationRecord, present: bool) {
        let job = JobId(orphan.job);
        self.with_session(&orphan.session_id, |jobs| {
            put(&mut jobs.orphaned_operations, job, present)
        });
        if orphan.is_express {
            edit(&mut self.servers, &orphan.server, |server| {
                put(&mut server.express, job, present);
            });
        } else {
            self.mark_slot(&orphan.server, &orphan.pool, present);
        }
    }

    /// If `present` is true, adds a session to the indexes, else removes it from them.
    pub(super) fn mark_session(&mut self, session: &SessionRecord, present: bool) {
        let id = &session.session_id;
        let ended = has_ended(session);
        if ended {
            put(
                &mut self.ended_sessions,
                (session.closed_at_ms, id.clone()),
                present,
            );
        } else {
            put(&mut self.unended_sessions, id.clone(), present);
        }
        if ended && session.state_kept_until_ms != 0 {
            let key = (session.state_kept_until_ms, id.clone());
            put(&mut self.kept_states, key, present);
        }
        let client = session.client.as_ref();
        if client.is_some_and(|client| client.connection.is_some()) {
            edit(&mut self.connected, &session.user, |ids| {
                put(ids, id.clone(), present);
            });
        }
        if session.state().is_live() {
            edit(&mut self.live_sessions, &session.server, |ids| {
                put(ids, id.clone(), present);
            });
            if !session.move_target.is_empty() && session.move_target != session.server {
                put(&mut self.moving_sessions, id.clone(), present);
            }
            let counts = &mut self.live_counts;
            count(&mut counts.all, 1, present);
            count(
                &mut counts.of_clients,
                counts_as_client(session).into(),
                present,
            );
            count(&mut counts.of_thrift, is_of_thrift(session).into(), present);
        }
        let has_orphans = self
            .sessions
            .get(id)
            .is_some_and(|jobs| !jobs.orphaned_operations.is_empty());
        if !ended || has_orphans {
            edit_at(&mut self.owned, session.owner_node, |owned| {
                put(owned, id.clone(), present);
            });
        }
        let (key, _) = split_session_key(&session.idempotency_key);
        if !key.is_empty() {
            let target = Target::Session(id.clone());
            set(&mut self.idempotency, key, target, present);
        }
    }

    /// If `present` is true, adds a batch to the indexes, else removes it from them.
    pub(crate) fn mark_batch(&mut self, batch: &BatchRecord, present: bool) {
        self.batches.mark(batch, present);
        if batch.lineage_number != 0 {
            let id = Submission::Batch(BatchId(batch.batch));
            put(&mut self.lineage, (batch.lineage_number, id), present);
        }
        if !batch.idempotency_key.is_empty() {
            let target = Target::Batch(BatchId(batch.batch));
            let key = &batch.idempotency_key;
            set(&mut self.idempotency, key, target, present);
        }
    }

    /// If `present` is true, adds an answered request to the indexes, else removes it from them.
    pub(super) fn mark_request(&mut self, request: &RequestRecord, present: bool) {
        let id = request.request_id.clone();
        if present {
            self.requests.insert(id, position_of(request));
        } else {
            self.requests.remove(&id);
        }
        let bytes = request.encoded_len() as u64;
        count(&mut self.request_bytes, bytes, present);
    }

    /// If `present` is true, adds the state of a session to the indexes, else removes it from them.
    pub(super) fn mark_state(&mut self, state: &SessionStateRecord, present: bool) {
        count(&mut self.state_bytes, state.encoded_len() as u64, present);
    }

    fn mark_ended(&mut self, statement: &StatementRecord, present: bool) {
        let (end_ms, job, is_hit) = (
            statement.completed_at_ms,
            JobId(statement.job),
            statement.is_coordinator_hit(),
        );
        put(&mut self.ended, (end_ms, job), present);
        if statement.lineage_number != 0 {
            let id = Submission::Statement(job);
            put(&mut self.lineage, (statement.lineage_number, id), present);
        }
        // Most hits have their usage from the start, so the history need not get them again.
        if statement.usage_at_ms != 0 && !(is_hit && statement.usage_at_ms == end_ms) {
            put(&mut self.with_usage, (statement.usage_at_ms, job), present);
        }
        let retained = if is_hit {
            &mut self.retained_hits
        } else {
            &mut self.retained_others
        };
        put(&mut retained.jobs, (end_ms, job), present);
        count(&mut retained.code_bytes, text_bytes(statement), present);
    }

    fn mark_result(&mut self, statement: &StatementRecord, present: bool) {
        if let Some(cache_entry) = statement
            .cache_entry_terms()
            .and(statement.cache_entry.as_ref())
        {
            edit_at(
                &mut self.cache_entries,
                cache_entry.cache_key.clone(),
                |jobs| put(jobs, JobId(statement.job), present),
            );
        }
        let inline = statement.result.as_ref().map_or(0, |it| it.inline.len());
        count(&mut self.inline_bytes, inline as u64, present);
        if let Some(cache) = statement.active_lookup().filter(|it| !it.key.is_empty()) {
            edit(&mut self.cached_results, &cache.query, |jobs| {
                put(jobs, JobId(statement.job), present)
            });
        }
    }

    fn mark_slot(&mut self, server: &str, pool: &str, present: bool) {
        self.with_usage(server, pool, |taken, usage| {
            let step = |n: u32| {
                if present {
                    n.saturating_add(1)
                } else {
                    n.saturating_sub(1)
                }
            };
            *taken = step(*taken);
            usage.taken = step(usage.taken);
        });
    }

    fn with_session(&mut self, id: &str, change: impl FnOnce(&mut SessionJobs)) {
        edit(&mut self.sessions, id, change);
    }

    fn with_pool(&mut self, name: &str, change: impl FnOnce(&mut PoolJobs)) {
        edit(&mut self.pools, name, change);
    }

    fn with_share(&mut self, statement: &StatementRecord, change: impl FnOnce(&mut Share)) {
        edit(&mut self.shares, &statement.server, |pools| {
            edit(pools, &statement.pool, |users| {
                edit(users, &statement.user, |sessions| {
                    edit(sessions, &statement.session_id, change);
                });
            });
        });
    }

    fn with_usage(
        &mut self,
        server: &str,
        pool: &str,
        change: impl FnOnce(&mut u32, &mut PoolUsage),
    ) {
        edit(&mut self.servers, server, |at| {
            let taken = &mut at.taken;
            edit(&mut at.pools, pool, |usage| change(taken, usage));
        });
    }
}
