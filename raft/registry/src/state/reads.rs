//! Queries about sessions, statements, pools and totals.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use libra_proto::registry::{
    ChosenSettings, Grant, GrantRecord, Incarnation, Mode, OrphanedOperationRecord, PoolRecord,
    SessionRecord, SessionStateRecord, Settings, StatementRecord, TokenRecord,
};
use libra_proto::types::{JobId, NodeId, SessionId};

use super::Registry;
use super::indexes::SessionJobs;
use super::records::{MAX_INLINE_BYTES, forwarded_key, holds_slot};
use super::session_kinds::counts_as_client;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StatementCounts {
    pub queued: u64,
    pub running: u64,
    /// Number of statements accepted since the session was created, including those that the registry no longer has.
    pub total: u64,
}

/// Number of statements of a pool, on all servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolLoad {
    pub running: u64,
    pub queued: u64,
}

/// Totals of the whole registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub queued: u64,
    pub running: u64,
    /// Size of the texts of all queued statements, in bytes.
    pub queued_bytes: u64,
    /// Number of ended statements that the registry still has.
    pub ended: u64,
    /// Size of the results that are stored in the registry itself, in bytes.
    pub inline_bytes: u64,
    /// Number of operations that hold a slot although their statement has ended.
    pub orphaned_operations: u64,
}

impl Registry {
    /// Index of the last applied log entry; 0 before the first.
    pub fn applied_index(&self) -> u64 {
        self.records.applied_index
    }

    /// Term of the last applied log entry; 0 before the first.
    pub fn applied_term(&self) -> u64 {
        self.records.applied_term
    }

    /// Registry time: the latest time of all applied commands, in milliseconds since the Unix epoch.
    pub fn clock_ms(&self) -> u64 {
        self.records.clock_ms
    }

    /// Whether a result of this size, in bytes, can still be stored in the registry itself.
    pub fn has_room_inline(&self, bytes: u64) -> bool {
        self.index.inline_bytes.saturating_add(bytes) <= MAX_INLINE_BYTES
    }

    /// The feature level in use.
    pub fn feature_level(&self) -> u32 {
        self.records.feature_level
    }

    /// The settings; `None` before the first node has committed them.
    pub fn settings(&self) -> Option<&Settings> {
        self.records.settings.as_ref()
    }

    /// The settings that were chosen for the cluster. All other settings have their defaults.
    pub fn chosen_settings(&self) -> Option<&ChosenSettings> {
        self.records.chosen_settings.as_ref()
    }

    pub fn pools(&self) -> impl Iterator<Item = &PoolRecord> {
        self.records.pools.values()
    }

    pub fn pool(&self, name: &str) -> Option<&PoolRecord> {
        self.records.pools.get(name)
    }

    /// The id of the statement that was accepted last; number 0 if there is none.
    pub fn last_job(&self) -> JobId {
        JobId(self.records.last_job)
    }

    /// All issued tokens by id, including expired and revoked ones.
    pub fn tokens(&self) -> impl Iterator<Item = &TokenRecord> {
        self.records.tokens.values()
    }

    pub fn token(&self, id: &str) -> Option<&TokenRecord> {
        self.records.tokens.get(id)
    }

    /// The privileges that were granted or are known to be missing, sorted by their texts.
    pub fn grants(&self) -> impl Iterator<Item = &GrantRecord> {
        self.records.grants.values()
    }

    /// Whether the privilege was granted, or is known to be missing.
    pub fn has_grant_record(&self, grant: &Grant) -> bool {
        self.records.grants.contains_key(&grant.text())
    }

    /// Registry time and log index of the last change of settings, pools, grants or users.
    pub fn settings_changed_at(&self) -> (u64, u64) {
        self.settings_changed_at
    }

    /// The live sessions on a server, by id.
    pub fn live_sessions_at(&self, server: &str) -> impl Iterator<Item = &SessionRecord> + use<'_> {
        let ids = self.index.live_sessions.get(server).into_iter().flatten();
        ids.filter_map(|id| Some(self.records.sessions.get(id)?.as_ref()))
    }

    /// Counts the live sessions on a server without reading them.
    pub fn session_count_at(&self, server: &str) -> usize {
        self.index
            .live_sessions
            .get(server)
            .map_or(0, BTreeSet::len)
    }

    /// The session with this id, in any state; `None` if the registry has no such session.
    pub fn session(&self, id: &SessionId) -> Option<&SessionRecord> {
        self.records.sessions.get(id.as_str()).map(Arc::as_ref)
    }

    /// The stored state of the session's Spark session; `None` if nothing has changed since the Spark session opened.
    pub fn session_state(&self, id: &SessionId) -> Option<&Arc<SessionStateRecord>> {
        self.records.session_states.get(id.as_str())
    }

    /// Whether the session has lost state, and this user has not been told. Then the user's next statement is refused.
    pub fn refuses_after_loss(&self, id: &SessionId, user: &str) -> bool {
        let session = self.records.sessions.get(id.as_str());
        session.is_some_and(|session| super::lost_state::is_refused(session, user))
    }

    /// Size of the kept states of all sessions, in bytes.
    pub(crate) fn session_state_bytes(&self) -> u64 {
        self.index.state_bytes
    }

    /// The sessions whose ids come after `after`, in order of their ids. `None` = all sessions.
    pub fn sessions_after(
        &self,
        after: Option<&SessionId>,
    ) -> impl Iterator<Item = &SessionRecord> + use<'_> {
        let from = after.map_or(Bound::Unbounded, |id| Bound::Excluded(id.as_str()));
        let sessions = self
            .records
            .sessions
            .range::<str, _>((from, Bound::Unbounded));
        sessions.map(|(_, session)| session.as_ref())
    }

    /// Number of sessions that accept statements. [`Registry::max_live_sessions`] limits this number. In ISOLATED mode
    /// it leaves out the sessions of Thrift clients, which have another limit.
    pub fn live_session_count(&self) -> usize {
        let counts = self.index.live_counts;
        if self.settings().is_some_and(|it| it.mode() == Mode::Shared) {
            return counts.all as usize;
        }
        counts.all.saturating_sub(counts.of_thrift) as usize
    }

    /// Maximum of [`Registry::live_session_count`]. In SHARED mode, this is the limit for sessions of clients, plus
    /// one if there is a shared session.
    pub fn max_live_sessions(&self) -> usize {
        match self.settings() {
            Some(settings) if settings.mode() == Mode::Shared => {
                usize::from(self.has_shared_session()) + settings.client_sessions as usize
            }
            Some(settings) => settings.max_sessions as usize,
            None => 0,
        }
    }

    /// The sessions that accept statements, by id.
    pub fn live_sessions(&self) -> impl Iterator<Item = &SessionRecord> {
        self.unended_sessions().filter(|it| it.state().is_live())
    }

    /// The sessions that the node owns, by id: starting, open and closing sessions, and ended ones with orphaned operations.
    pub fn sessions_owned_by(&self, node: NodeId) -> impl Iterator<Item = &SessionRecord> {
        let ids = self.index.owned.get(&node.0).into_iter().flatten();
        ids.filter_map(|id| self.records.sessions.get(id))
            .map(Arc::as_ref)
    }

    /// Whether the node runs statements on a Spark server that does not remember operations. The sessions of such a
    /// node must not move early, even if the node has crashed: its last calls may still be on their way to the server,
    /// and the next owner could not find their operations by id.
    pub fn has_untracked_operations(&self, node: NodeId) -> bool {
        self.sessions_owned_by(node).any(|session| {
            let jobs = self.index.sessions.get(&session.session_id);
            let is_blind = |it: &Incarnation| !it.remembers_operations;
            session.incarnation.as_ref().is_some_and(is_blind)
                && jobs.is_some_and(|jobs| !jobs.running.is_empty())
        })
    }

    /// Numbers of the session's statements; all 0 if the session is unknown.
    pub fn counts(&self, id: &SessionId) -> StatementCounts {
        let (active, running) = self.jobs_of(id).map_or((0, 0), |jobs| {
            (jobs.active.len() as u64, jobs.running.len() as u64)
        });
        StatementCounts {
            queued: active.saturating_sub(running),
            running,
            total: self
                .session(id)
                .map_or(0, |session| session.total_statements),
        }
    }

    /// The session's queued and running statements, in order of acceptance.
    pub fn active_of(
        &self,
        id: &SessionId,
    ) -> impl Iterator<Item = &Arc<StatementRecord>> + use<'_> {
        self.statements_of(self.jobs_of(id).map(|jobs| &jobs.active))
    }

    /// All queued and running statements, in order of acceptance.
    pub(crate) fn active_statements(&self) -> impl Iterator<Item = &Arc<StatementRecord>> {
        self.statements_of(Some(&self.index.active))
    }

    /// All running statements, in order of acceptance.
    pub fn running_statements(&self) -> impl Iterator<Item = &Arc<StatementRecord>> {
        self.statements_of(Some(&self.index.running))
    }

    /// The session's running statements, in order of acceptance.
    pub fn running_of(
        &self,
        id: &SessionId,
    ) -> impl Iterator<Item = &Arc<StatementRecord>> + use<'_> {
        self.statements_of(self.jobs_of(id).map(|jobs| &jobs.running))
    }

    /// Operations of the session that may still run although their statement has ended.
    pub fn orphaned_operations_of(
        &self,
        id: &SessionId,
    ) -> impl Iterator<Item = &OrphanedOperationRecord> + use<'_> {
        let jobs = self.jobs_of(id).map(|jobs| &jobs.orphaned_operations);
        jobs.into_iter()
            .flatten()
            .filter_map(|job| self.records.orphaned_operations.get(job))
    }

    /// Operations on the server that keep their slots although their statements have ended, because Spark may still
    /// run them.
    pub fn kept_slots<'a>(
        &'a self,
        server: &'a str,
    ) -> impl Iterator<Item = &'a OrphanedOperationRecord> {
        let orphaned_operations = self.records.orphaned_operations.values();
        orphaned_operations.filter(move |orphan| orphan.server == server)
    }

    /// Whether the statement has ended, and keeps its slot because Spark may still run its operation.
    pub fn keeps_slot(&self, job: JobId) -> bool {
        self.records.orphaned_operations.contains_key(&job)
    }

    /// The statement with this id; `None` if the registry has no such statement.
    pub fn statement(&self, job: JobId) -> Option<&Arc<StatementRecord>> {
        self.records.statements.get(&job)
    }

    /// Statements, newest first. `before` = only those accepted before this one. `session` = only those of this
    /// session.
    pub fn statements_before(
        &self,
        before: Option<JobId>,
        session: Option<&SessionId>,
    ) -> impl Iterator<Item = &Arc<StatementRecord>> + use<'_> {
        let until = before.map_or(Bound::Unbounded, Bound::Excluded);
        let range = (Bound::Unbounded, until);
        let all = session
            .is_none()
            .then(|| self.records.statements.range(range).rev());
        let own = session
            .and_then(|id| self.jobs_of(id))
            .map(|jobs| jobs.all.range(range).rev());
        let all = all.into_iter().flatten().map(|(_, statement)| statement);
        let own = own
            .into_iter()
            .flatten()
            .filter_map(|job| self.records.statements.get(job));
        all.chain(own)
    }

    /// Numbers of the pool's statements; all 0 if the pool is unknown.
    pub fn pool_load(&self, pool: &str) -> PoolLoad {
        let jobs = self.index.pools.get(pool).copied().unwrap_or_default();
        PoolLoad {
            running: jobs.running,
            queued: jobs.queued,
        }
    }

    /// Number of the user's queued statements in the pool.
    pub(crate) fn queued_by(&self, user: &str, pool: &str) -> u64 {
        let servers = self.index.shares.values();
        let sessions = servers.filter_map(|pools| pools.get(pool)?.get(user));
        let shares = sessions.flat_map(BTreeMap::values);
        shares
            .map(|share| share.queued.len() as u64 + share.held)
            .sum()
    }

    /// For each pool, the start time of the running statement that has held a slot for the longest time, in
    /// milliseconds since the Unix epoch.
    pub fn running_since(&self) -> BTreeMap<&str, u64> {
        let mut since = BTreeMap::new();
        for statement in self
            .running_statements()
            .filter(|statement| holds_slot(statement))
        {
            let first = since.entry(&*statement.pool).or_insert(u64::MAX);
            *first = statement.started_at_ms.min(*first);
        }
        since
    }

    /// The statements to which these operations belong. Only operations that may still run are considered. `operations`
    /// contains the ids that Spark knows.
    pub fn jobs_of_operations(&self, operations: &[String]) -> BTreeSet<JobId> {
        let running = self.running_statements();
        let running = running.map(|statement| (statement.job, &statement.operation_id));
        let orphaned_operations = self.records.orphaned_operations.values();
        let orphaned_operations =
            orphaned_operations.map(|orphan| (orphan.job, &orphan.operation_id));
        let all = running.chain(orphaned_operations);
        all.filter(|(_, operation)| operations.contains(operation))
            .map(|(job, _)| JobId(job))
            .collect()
    }

    /// The statement of an operation that a client has sent to Spark in this session; `None` if the operation is
    /// unknown.
    pub fn forwarded(
        &self,
        session: &SessionId,
        operation_id: &str,
    ) -> Option<&Arc<StatementRecord>> {
        let job = self.by_operation(&forwarded_key(session.as_str(), operation_id))?;
        self.statement(job)
    }

    /// Whether a statement of anybody but `user` has this operation id.
    pub fn is_operation_of_others(&self, operation_id: &str, user: &str) -> bool {
        self.statements_of_operation(operation_id)
            .any(|it| it.user != user)
    }

    /// The statements with this operation id, in any session. A statement can occur twice.
    pub fn statements_of_operation<'a>(
        &'a self,
        operation_id: &'a str,
    ) -> impl Iterator<Item = &'a Arc<StatementRecord>> {
        let prefix = forwarded_key("", operation_id);
        let forwarded = self.index.operations.range(prefix.clone()..);
        let forwarded = forwarded.take_while(move |(key, _)| key.starts_with(&prefix));
        let jobs = forwarded
            .map(|(_, job)| *job)
            .chain(self.by_operation(operation_id));
        // The index lacks the new id that a query gets after it has waited for a cached result.
        let running = self
            .running_statements()
            .filter(move |it| it.operation_id == operation_id);
        jobs.filter_map(|job| self.statement(job)).chain(running)
    }

    /// The queued and running operations whose clients are connected to the node process with this boot id. Streaming
    /// queries are left out, because they need no client.
    pub fn connected_operations<'a>(
        &'a self,
        boot_id: &'a str,
    ) -> impl Iterator<Item = &'a Arc<StatementRecord>> {
        self.active_statements().filter(move |statement| {
            let forwarded = statement.forwarded.as_ref();
            forwarded.is_some_and(|forwarded| {
                forwarded.boot_id == boot_id
                    && forwarded.left_at_ms == 0
                    && forwarded.streaming_query.is_none()
            })
        })
    }

    /// Number of the user's client sessions on shared servers.
    pub(crate) fn client_sessions_of(&self, user: &str) -> u64 {
        let own = self.live_sessions().filter(|it| it.user == user);
        own.filter(|it| counts_as_client(it)).count() as u64
    }

    /// The id of the statement that belongs to an operation in Spark. For the format of `operation_id`, see
    /// [`operation_key`](super::records::operation_key).
    pub fn by_operation(&self, operation_id: &str) -> Option<JobId> {
        self.index.operations.get(operation_id).copied()
    }

    pub fn totals(&self) -> Totals {
        let running = self.index.running.len();
        Totals {
            queued: self.index.active.len().saturating_sub(running) as u64,
            running: running as u64,
            queued_bytes: self.index.queued_bytes,
            inline_bytes: self.index.inline_bytes,
            ended: self.index.ended.len() as u64,
            orphaned_operations: self.records.orphaned_operations.len() as u64,
        }
    }

    fn jobs_of(&self, id: &SessionId) -> Option<&SessionJobs> {
        self.index.sessions.get(id.as_str())
    }

    fn statements_of<'a>(
        &'a self,
        jobs: Option<&'a BTreeSet<JobId>>,
    ) -> impl Iterator<Item = &'a Arc<StatementRecord>> {
        jobs.into_iter()
            .flatten()
            .filter_map(|job| self.records.statements.get(job))
    }
}
