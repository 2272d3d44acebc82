//! Finds statements and sessions that have timed out, and ended ones that can be removed.

use std::collections::BTreeSet;
use std::sync::Arc;

use libra_proto::registry::{Mode, SessionRecord, StatementRecord};
use libra_proto::types::{JobId, SessionId};

use super::expiry::MAX_REMEMBERED_SESSIONS;
use crate::state::Registry;
use crate::state::indexes::Retained;
use crate::state::records::text_bytes;
use crate::state::session_kinds::{counts_as_client, is_of_thrift, is_shared_default};

/// Maximum size of the texts of all ended statements, in bytes. Beyond this, the oldest statements are removed early.
const MAX_ENDED_CODE_BYTES: u64 = 512 << 20;
/// Minimum time from the end of a statement until it can be removed early, in milliseconds.
const MIN_CODE_RETENTION_MS: u64 = 3_600_000;

/// Minimum time without calls from a client, in milliseconds, before its session can be closed to make room for
/// another client.
pub(super) const MIN_ABANDONED_IDLE_MS: u64 = 600_000;

/// A suspended session costs Spark nothing, so in SHARED mode its idle timeout is at least one day.
const MIN_SUSPENDED_TIMEOUT_MS: u64 = 86_400_000;

impl Registry {
    /// Returns at most `limit` overdue statements. Statements whose timeout has passed come first, starting with the
    /// longest overdue. Statements that have run or been queued for longer than their pools allow come
    /// next, and then second attempts whose wait for their turn is over. Statements that are being ended already are left out.
    pub fn overdue(&self, now_ms: u64, limit: usize) -> Vec<JobId> {
        let due = self
            .index
            .deadlines
            .iter()
            .take_while(|(deadline, _)| *deadline <= now_ms);
        let due = due.map(|(_, job)| *job);
        let over_limit = self
            .over_run_time(now_ms)
            .chain(self.overdue_changes(now_ms))
            .chain(self.over_queue_time(now_ms))
            .chain(self.overdue_turns(now_ms));
        due.chain(over_limit).take(limit).collect()
    }

    /// Sessions that have reached their idle timeout, each with the time of its last activity. The shared session has
    /// no idle timeout.
    pub fn idle_sessions(&self, now_ms: u64) -> Vec<(SessionId, u64)> {
        self.live_sessions()
            .filter(|session| self.is_idle(session, now_ms))
            .filter_map(|session| {
                Some((session.session_id.parse().ok()?, session.last_activity_ms))
            })
            .collect()
    }

    /// The session that will be the next to reach its idle timeout, and the time of this timeout, in milliseconds
    /// since the Unix epoch. Considers only sessions for which `is_wanted` returns true.
    pub fn next_idle_session(
        &self,
        is_wanted: impl Fn(&SessionRecord) -> bool,
    ) -> Option<(&SessionRecord, u64)> {
        let wanted = self.live_sessions().filter(|session| is_wanted(session));
        wanted
            .filter_map(|session| Some((session, self.idle_until_ms(session)?)))
            .min_by_key(|(_, until_ms)| *until_ms)
    }

    /// The client session that was idle for the longest time; `None` if no session was idle long enough to count as
    /// abandoned. `user` = only sessions of this user.
    pub(crate) fn abandoned_client(&self, user: Option<&str>, now_ms: u64) -> Option<String> {
        let clients = self
            .live_sessions()
            .filter(|it| counts_as_client(it) && user.is_none_or(|user| it.user == user));
        let idle = clients.filter(|session| {
            let since = session
                .last_activity_ms
                .saturating_add(MIN_ABANDONED_IDLE_MS);
            since <= now_ms
                && !self.is_busy(&session.session_id)
                && !self.is_needed_by_guests(session)
        });
        let longest = idle.min_by_key(|it| it.last_activity_ms);
        longest.map(|it| it.session_id.clone())
    }

    /// Whether the session's server runs sessions that Libra has placed there: the sessions of Thrift clients, or all
    /// sessions of the host's user. These sessions would end with the server.
    fn is_needed_by_guests(&self, host: &SessionRecord) -> bool {
        let is_of_user = host.mode() == Mode::Shared;
        !host.exclusive_server_id.is_empty()
            && self
                .live_sessions_at(&host.server)
                .any(|it| is_of_thrift(it) || is_of_user && it.client.is_some())
    }

    fn is_idle(&self, session: &SessionRecord, now_ms: u64) -> bool {
        self.idle_until_ms(session)
            .is_some_and(|until_ms| until_ms <= now_ms)
    }

    /// Time when the session reaches its idle timeout; `None` if the session has no such timeout, or has queued or
    /// running statements. A superseded `default` is closed as soon as it has no such statements.
    fn idle_until_ms(&self, session: &SessionRecord) -> Option<u64> {
        if !session.state().is_live() || self.is_busy(&session.session_id) {
            return None;
        }
        if self.is_needed_by_guests(session) {
            return None;
        }
        if self.is_superseded(&session.session_id) || self.lacks_own_server(session) {
            return Some(session.last_activity_ms);
        }
        let shared = session.mode() == Mode::Shared && is_shared_default(&session.session_id);
        let may_time_out = !shared && session.idle_timeout_ms != 0;
        let mut timeout_ms = session.idle_timeout_ms;
        if session.is_suspended() && session.mode() == Mode::Shared {
            timeout_ms = timeout_ms.max(MIN_SUSPENDED_TIMEOUT_MS);
        }
        may_time_out.then(|| session.last_activity_ms.saturating_add(timeout_ms))
    }

    /// Whether the session has queued or running statements, streaming queries included.
    pub(crate) fn is_busy(&self, session: &str) -> bool {
        self.index
            .sessions
            .get(session)
            .is_some_and(|jobs| !jobs.active.is_empty())
    }

    /// At most `limit` ended statements, in the order in which they ended. `from` is the end time and job id of
    /// the first one.
    pub fn ended_from(&self, from: (u64, JobId), limit: usize) -> Vec<Arc<StatementRecord>> {
        let ended = self.index.ended.range(from..).take(limit);
        let records = ended.filter_map(|(_, job)| self.records.statements.get(job));
        records.map(Arc::clone).collect()
    }

    /// At most `limit` ended statements, in the order in which their usage was recorded. `from` is the recording time
    /// and the job id of the first statement.
    pub fn usage_from(&self, from: (u64, JobId), limit: usize) -> Vec<Arc<StatementRecord>> {
        let with_usage = self.index.with_usage.range(from..).take(limit);
        let records = with_usage.filter_map(|(_, job)| self.records.statements.get(job));
        records.map(Arc::clone).collect()
    }

    /// End time and job id of the oldest ended statement in the registry, if any. Only the history has older ones.
    pub fn first_ended(&self) -> Option<(u64, JobId)> {
        self.index.ended.first().copied()
    }

    /// Returns the statements that outlast their retention after their end: those with an orphaned operation, and those whose
    /// result another statement uses. A dashboard can use one cached result for months.
    pub fn ended_in_use(&self) -> BTreeSet<JobId> {
        let sources = self.index.dependents.keys().map(|job| JobId(*job));
        sources
            .chain(self.records.orphaned_operations.keys().copied())
            .collect()
    }

    /// Returns the earliest end time among the statements that are not [in use](Self::ended_in_use), in ms since the Unix
    /// epoch. `is_hit` selects the coordinator cache hits, or all other statements.
    pub fn first_unused_end(&self, is_hit: bool) -> Option<u64> {
        let retained = if is_hit {
            &self.index.retained_hits
        } else {
            &self.index.retained_others
        };
        let unused = retained.jobs.iter().find(|(_, job)| !self.is_in_use(*job));
        unused.map(|(ended_ms, _)| *ended_ms)
    }

    /// All queued and running statements, and the statements that ended at `ended_from` (end time and job id) or
    /// later. Newest first.
    pub fn newer_than(&self, ended_from: (u64, JobId)) -> Vec<&Arc<StatementRecord>> {
        let active = self.index.active.iter();
        let ended = self.index.ended.range(ended_from..);
        let mut jobs: Vec<JobId> = active.chain(ended.map(|(_, job)| job)).copied().collect();
        jobs.sort_unstable_by_key(|job| std::cmp::Reverse(*job));
        let records = jobs
            .iter()
            .filter_map(|job| self.records.statements.get(job));
        records.collect()
    }

    /// Returns the ended statements and sessions that can be removed, at most `limit` of each, oldest end first. A
    /// statement or session can be removed when its retention time has passed, or when the registry has more ended
    /// ones than the settings allow. In the settings, 0 = no limit. Sessions are kept as long as they have statements.
    /// If the texts of all ended statements take more than 512 MiB of memory, statements that ended more than an hour
    /// ago can be removed too. A session that had state stays longer: it is listed once for the removal of that state.
    pub fn retirable(&self, now_ms: u64, limit: usize) -> (Vec<JobId>, Vec<SessionId>) {
        let jobs = self.retirable_jobs(now_ms, limit, MAX_ENDED_CODE_BYTES);
        let is_due = self.past_retention(self.index.ended_sessions.len(), now_ms);
        let ended = self.index.ended_sessions.iter().enumerate();
        let due = ended
            .take_while(|(position, (at, _))| is_due(*position, *at))
            .filter(|(_, (_, id))| !self.index.sessions.contains_key(id) && !self.owes_reset(id))
            .filter(|(_, (_, id))| !self.awaits_client(id, now_ms))
            .filter_map(|(_, (_, id))| self.records.sessions.get(id));
        let (remembered, unneeded): (Vec<_>, Vec<_>) =
            due.partition(|it| self.may_be_relied_on(it));
        let excess = remembered.len().saturating_sub(MAX_REMEMBERED_SESSIONS);
        let sessions = unneeded
            .into_iter()
            .chain(remembered.into_iter().take(excess));
        let kept = self.index.kept_states.iter();
        let outdated = kept.take_while(|(until_ms, _)| *until_ms <= now_ms);
        let ids = sessions
            .map(|it| &it.session_id)
            .chain(outdated.map(|(_, id)| id));
        (
            jobs,
            ids.filter_map(|id| id.parse().ok()).take(limit).collect(),
        )
    }

    /// Whether the session is displaced, and would not have reached its idle timeout yet.
    fn awaits_client(&self, id: &str, now_ms: u64) -> bool {
        self.records.sessions.get(id).is_some_and(|session| {
            session.is_displaced()
                && now_ms
                    < session
                        .last_activity_ms
                        .saturating_add(session.idle_timeout_ms)
        })
    }

    pub(crate) fn retirable_jobs(
        &self,
        now_ms: u64,
        limit: usize,
        code_bytes_kept: u64,
    ) -> Vec<JobId> {
        let kinds = [&self.index.retained_others, &self.index.retained_hits];
        let jobs = kinds
            .into_iter()
            .flat_map(|it| self.retirable_among(it, now_ms, code_bytes_kept));
        jobs.take(limit).collect()
    }

    fn retirable_among(
        &self,
        retained: &Retained,
        now_ms: u64,
        code_bytes_kept: u64,
    ) -> impl Iterator<Item = JobId> {
        let is_due = self.past_retention(retained.jobs.len(), now_ms);
        let ended = retained.jobs.iter().enumerate();
        let mut excess_bytes = retained.code_bytes.saturating_sub(code_bytes_kept);
        ended
            .take_while(move |(position, (at, job))| {
                let is_old = at.saturating_add(MIN_CODE_RETENTION_MS) <= now_ms;
                let is_in_excess = excess_bytes > 0 && is_old;
                let statement = self.records.statements.get(job);
                let code_bytes = statement.map_or(0, |statement| text_bytes(statement));
                excess_bytes = excess_bytes.saturating_sub(code_bytes);
                is_in_excess || is_due(*position, *at)
            })
            .map(|(_, (_, job))| *job)
            .filter(|job| !self.is_in_use(*job))
            .take_while(move |job| !self.is_kept_for_lineage(*job, now_ms))
    }

    /// Whether an ended statement must stay: it has an orphaned operation, or other statements refer to its result.
    pub(crate) fn is_in_use(&self, job: JobId) -> bool {
        self.records.orphaned_operations.contains_key(&job)
            || self.index.dependents.contains_key(&job.0)
    }

    /// Returns a function that says whether an ended statement or session has exceeded its retention. The function
    /// takes the record's position and its end time. The position counts among all `n_ended` ended records, oldest
    /// first.
    pub(crate) fn past_retention(
        &self,
        n_ended: usize,
        now_ms: u64,
    ) -> impl Fn(usize, u64) -> bool + use<> {
        let settings = self.records.settings.unwrap_or_default();
        let kept = settings.retention_statements as usize;
        let excess = if kept == 0 {
            0
        } else {
            n_ended.saturating_sub(kept)
        };
        move |position, ended_at_ms| {
            let over = ended_at_ms.saturating_add(settings.retention_ms) <= now_ms;
            position < excess || (settings.retention_ms != 0 && over)
        }
    }
}
