//! Lists of statements: recent ones from the registry, older ones from the history.

use std::ops::Range;
use std::sync::Arc;

use libra_proto::registry::StatementRecord;
use libra_proto::types::{JobId, NodeId, SessionId, folded_name};
use libra_raft::registry::Registry;
use libra_storage::history::{
    HistoryError, LoadReport, Loads, PAGE_CODE_BYTES, RunTimes, Search, SearchPage, TIME_LIMIT,
    TableUser, run_time_ms,
};
use libra_storage::live::LiveStatus;

use crate::sessions::names::{is_in_session, names_default};
use crate::{Caller, ServiceError, StatementFilter, StatementService, StatementSnapshot};

/// A page of the list of statements, newest first.
#[derive(Debug, Clone)]
pub struct StatementPage {
    pub statements: Vec<StatementSnapshot>,
    /// The next page has the statements that were accepted before this one. `None` on the last page.
    pub next: Option<JobId>,
    /// Whether a search for a text has stopped at its time limit. Then the page can be short or empty.
    pub is_partial: bool,
}

impl StatementService {
    /// Returns a page of the statements that match the filter, newest first. `after` is the last statement of the
    /// previous page (`None` = first page), so only older statements are returned. A page has at most `limit`
    /// statements, and fewer if their texts are long. `limit` must be at least 1.
    ///
    /// # Errors
    /// When there is no such session, no leader, or the history cannot be read.
    pub async fn statements(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<StatementPage, ServiceError> {
        self.core.catch_up(caller).await?;
        let filter = &self.with_session_id(caller, filter)?;
        let now_ms = self.core.now_ms();
        let (boundary, recent) = self.core.view(|registry| {
            let (boundary, recent) = self.recent(registry, caller, filter, after, now_ms);
            (boundary, self.page(registry, recent, limit))
        });
        let search = search_of(caller, filter, after, Some(boundary), limit, now_ms);
        let older = self.core.registry.history.search(search).await?;
        let mut page = recent.merge(self.past_page(older), limit);
        caller.hide_causes(&mut page.statements);
        Ok(page)
    }

    /// Returns the statements that match the filter and ran longest: at most `limit`, the longest first. Stops at a time
    /// limit; `after` continues from there.
    ///
    /// # Errors
    /// When there is no such session, no leader, or the history cannot be read.
    pub async fn longest_statements(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<StatementPage, ServiceError> {
        self.core.catch_up(caller).await?;
        let filter = &self.with_session_id(caller, filter)?;
        let now_ms = self.core.now_ms();
        let (boundary, recent) = self.core.view(|registry| {
            let (boundary, recent) = self.recent(registry, caller, filter, after, now_ms);
            (
                boundary,
                self.statement_snapshots(registry, &Vec::from_iter(recent)),
            )
        });
        let mut search = search_of(caller, filter, after, Some(boundary), limit, now_ms);
        search.time_limit = Some(TIME_LIMIT);
        let mut page = self.past_page(self.core.registry.history.longest(search).await?);
        let found = &mut page.statements;
        found.extend(recent.into_iter().filter(|it| Some(it.job()) >= page.next));
        found.sort_by_key(|it| std::cmp::Reverse((run_time_ms(&it.record, now_ms), it.job())));
        found.truncate(limit);
        caller.hide_causes(found);
        Ok(page)
    }

    /// Returns the [boundary](Self::boundary), and the matching statements on the registry's side of it, newest first.
    fn recent<'a>(
        &self,
        registry: &'a Registry,
        caller: &'a Caller,
        filter: &'a StatementFilter,
        after: Option<JobId>,
        now_ms: u64,
    ) -> ((u64, JobId), impl Iterator<Item = &'a Arc<StatementRecord>>) {
        let boundary = self.boundary(registry);
        let newer = registry.newer_than(boundary).into_iter();
        let matching = newer.filter(move |record| {
            after.is_none_or(|after| record.job < after.0)
                && caller.sees(&record.user)
                && filter.matches(record, now_ms)
        });
        (boundary, matching)
    }

    /// Returns the boundary between the two sources of a list, as an end time and a statement id. Statements that
    /// ended before the boundary come from the history, all others from the registry. So each statement is listed
    /// once, even if some end while the list is made.
    fn boundary(&self, registry: &Registry) -> (u64, JobId) {
        let written = (self.core.registry.history.written_ms(), JobId(0));
        // The registry no longer has the statements that ended before its oldest ended statement. The history has them
        // all.
        let first = registry.first_ended();
        written.max(first.unwrap_or((registry.clock_ms() + 1, JobId(0))))
    }

    /// Presents a page of the history. If one of its statements is also in the registry, takes the registry's record.
    fn past_page(&self, found: SearchPage) -> StatementPage {
        let statements = self.core.view(|registry| {
            let of_registry = |record: StatementRecord| {
                let kept = registry.statement(JobId(record.job));
                kept.map_or_else(|| past(record), |kept| self.snapshot_of(registry, kept))
            };
            found.records.into_iter().map(of_registry).collect()
        });
        StatementPage {
            statements,
            next: found.next,
            is_partial: found.is_partial,
        }
    }

    /// Sums up the ended statements that match the filter, for each user. Returns at most `limit` users, those with
    /// the longest total run time first. Stops at a time limit; `after` continues from there.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn run_times(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
        after: Option<JobId>,
        limit: usize,
    ) -> Result<RunTimes, ServiceError> {
        self.core.catch_up(caller).await?;
        let mut search = search_of(caller, filter, after, None, limit, self.core.now_ms());
        search.time_limit = Some(TIME_LIMIT);
        Ok(self.core.registry.history.run_times(search).await?)
    }

    /// Returns who has read and written the table with this full name, the latest use first. A caller who sees only
    /// their own statements gets only their own uses.
    ///
    /// # Errors
    /// When the history cannot be read.
    pub async fn table_users(
        &self,
        caller: &Caller,
        table: &str,
    ) -> Result<Vec<TableUser>, ServiceError> {
        let mut users = self.core.registry.history.table_users(table).await?;
        let (table, now_ms) = (folded_name(table), self.core.now_ms());
        self.core.view(|registry| {
            for statement in registry.running_statements() {
                add_running_uses(&mut users, statement, &table, now_ms);
            }
        });
        users.retain(|it| caller.sees(&it.user));
        Ok(users)
    }

    /// Returns how many statements of each pool ran and waited. Like the present load of pools, it is no secret.
    /// [`LoadReport`] describes the arguments.
    ///
    /// # Errors
    /// When there is no leader, or the history cannot be read.
    pub async fn loads(
        &self,
        caller: &Caller,
        period_ms: Range<u64>,
        step_ms: u64,
    ) -> Result<Loads, ServiceError> {
        self.core.catch_up(caller).await?;
        let recent = self.core.view(|registry| {
            registry
                .newer_than(self.boundary(registry))
                .into_iter()
                .cloned()
                .collect()
        });
        let report = LoadReport {
            period_ms,
            step_ms,
            recent,
        };
        Ok(self.core.registry.history.loads(report).await?)
    }

    /// Reads a statement from the history, because the registry no longer has it.
    pub(crate) async fn past_statement(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<StatementSnapshot, ServiceError> {
        let found = self.core.registry.history.find(job).await?;
        let found = found.filter(|it| session.is_none_or(|id| is_in_session(it, id)));
        let found = found.ok_or_else(|| ServiceError::unknown_statement(job, session))?;
        caller.shown(past(found))
    }

    /// Replaces the session's name in the filter by the registry's id. Fails if there is no such session, or if the
    /// caller may not see it.
    pub(super) fn with_session_id(
        &self,
        caller: &Caller,
        filter: &StatementFilter,
    ) -> Result<StatementFilter, ServiceError> {
        let mut filter = filter.clone();
        if let Some(name) = &mut filter.session {
            let id = self.sessions.resolve_session(caller, name);
            match self
                .core
                .view(|it| it.session(&id).map(|it| caller.sees_session(it)))
            {
                Some(true) => *name = id,
                Some(false) => return Err(self.sessions.no_such_session(name).hidden()),
                // The caller has not used `default` yet, so the list is empty.
                None if self.core.view(|registry| names_default(registry, name)) => *name = id,
                None => return Err(self.sessions.unknown_session(name)),
            }
        }
        Ok(filter)
    }

    pub(crate) fn page<'a>(
        &self,
        registry: &Registry,
        matching: impl Iterator<Item = &'a Arc<StatementRecord>>,
        limit: usize,
    ) -> StatementPage {
        let mut matching = matching.peekable();
        let mut page: Vec<&Arc<StatementRecord>> = Vec::new();
        let mut code_bytes = 0;
        while page.len() < limit
            && let Some(record) = matching.next_if(|record| {
                code_bytes += record.code.len();
                page.is_empty() || code_bytes <= PAGE_CODE_BYTES
            })
        {
            page.push(record);
        }
        let statements = self.statement_snapshots(registry, &page);
        let more = matching.next().is_some();
        let last = statements.last().map(StatementSnapshot::job);
        StatementPage {
            next: last.filter(|_| more),
            is_partial: false,
            statements,
        }
    }
}

impl StatementPage {
    /// Merges the first pages of two lists into the first page of the combined list, with at most `limit` statements.
    fn merge(self, other: Self, limit: usize) -> Self {
        // Each list may have older statements after the end of its page. So the merged page must stop at the newer of
        // the two page ends.
        let end = self.next.max(other.next);
        let mut statements = self.statements;
        statements.extend(other.statements);
        statements.sort_by_key(|statement| std::cmp::Reverse(statement.job()));
        statements.retain(|statement| end.is_none_or(|end| statement.job() >= end));
        let is_full = statements.len() > limit;
        statements.truncate(limit);
        let last = statements.last().map(StatementSnapshot::job);
        Self {
            next: last.filter(|_| is_full).or(end),
            is_partial: other.is_partial && statements.len() < limit,
            statements,
        }
    }
}

/// Puts the user of a running statement first in `users`, if it uses the table. Only streaming queries have tables before
/// their end.
fn add_running_uses(
    users: &mut Vec<TableUser>,
    statement: &StatementRecord,
    table: &str,
    now_ms: u64,
) {
    for (names, is_write) in [(&statement.reads, false), (&statement.writes, true)] {
        if names.iter().any(|it| folded_name(it) == table) {
            let earlier = users.extract_if(.., |it| {
                it.user == statement.user && it.is_write == is_write
            });
            let user = TableUser {
                user: statement.user.clone(),
                is_write,
                statements: 1 + earlier.map(|it| it.statements).sum::<u64>(),
                last_ms: now_ms,
                last_job: JobId(statement.job),
            };
            users.insert(0, user);
        }
    }
}

fn past(record: StatementRecord) -> StatementSnapshot {
    StatementSnapshot {
        policies: record.policies.clone(),
        is_small_query: record.small_query,
        owner: NodeId(record.ended_on_node),
        usage: record.usage,
        record: Arc::new(record),
        reset_ms: 0,
        live: LiveStatus::default(),
        waiting_for: None,
        is_spark_busy: false,
        is_past: true,
        cached_result: None,
    }
}

/// A search among the statements that the caller may see. Only a search for a text has a time limit.
fn search_of(
    caller: &Caller,
    filter: &StatementFilter,
    before: Option<JobId>,
    ended_before: Option<(u64, JobId)>,
    limit: usize,
    now_ms: u64,
) -> Search {
    Search {
        filter: filter.clone(),
        owner: caller.sees_only().map(ToString::to_string),
        before,
        ended_before,
        limit,
        time_limit: (!filter.text.is_empty()).then_some(TIME_LIMIT),
        now_ms,
    }
}

impl From<HistoryError> for ServiceError {
    fn from(error: HistoryError) -> Self {
        Self::internal(error)
    }
}
