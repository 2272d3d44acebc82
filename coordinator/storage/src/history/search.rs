//! Searches the history.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};

use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::{JobId, folded_name};
use rusqlite::{Connection, OptionalExtension as _};

use super::blocks::IDS_PER_BLOCK;
use super::filter::StatementFilter;
use super::index::{self, TableUser};
use super::load::{LoadReport, Loads};
use super::scan::{Search, Wanted};
use super::store::{History, HistoryError, find_record};
use super::sums::{self, DailyCoreTimes, NamedUsage, UsageReport};

/// Maximum size of all statement texts on a page together, in bytes. In the history, parameters, profiles and logs count
/// too. A single longer statement is still returned.
pub const PAGE_CODE_BYTES: usize = 16 << 20;

/// A page of statements.
#[derive(Debug, Default)]
pub struct SearchPage {
    pub records: Vec<StatementRecord>,
    /// The [`Search::before`] of the next page. `None` if there are no more pages.
    pub next: Option<JobId>,
    /// Whether the time limit has stopped the search. Then the page can be empty although more pages follow.
    pub is_partial: bool,
    code_bytes: usize,
}

/// Statistics about the statements of several users.
#[derive(Debug, Default)]
pub struct RunTimes {
    /// The longest total run time first.
    pub users: Vec<RunTime>,
    /// Set if the time limit has stopped the search. Then only this statement and newer ones count.
    pub next: Option<JobId>,
}

/// Statistics about the statements of one user.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunTime {
    pub user: String,
    pub statements: u64,
    pub failed: u64,
    /// Total run time in milliseconds.
    pub ran_ms: u64,
}

impl History {
    /// Returns the first page of matching statements. For the next page, search again with [`Search::before`] set to
    /// [`SearchPage::next`].
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn search(&self, search: Search) -> Result<SearchPage, HistoryError> {
        self.read(move |connection| search.newest(connection)).await
    }

    /// Returns the matching statements that ran longest, the longest first. The page has a [`SearchPage::next`] only if
    /// it is partial.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn longest(&self, search: Search) -> Result<SearchPage, HistoryError> {
        self.read(move |connection| search.longest(connection))
            .await
    }

    /// Returns statistics about the matching statements, for each user. The filter's text does not count.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn run_times(&self, mut search: Search) -> Result<RunTimes, HistoryError> {
        search.filter.text.clear();
        self.read(move |connection| search.run_times(connection))
            .await
    }

    /// Returns the sums of what statements have consumed, sorted by core time, longest first. The sums cover all days
    /// of the last 13 months.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn usage(&self, report: UsageReport) -> Result<Vec<NamedUsage>, HistoryError> {
        self.read(move |connection| Ok(report.run(connection)?))
            .await
    }

    /// Returns the days that have usage, as numbers since the Unix epoch, the oldest first.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn usage_days(&self) -> Result<Vec<u64>, HistoryError> {
        self.read(|connection| Ok(sums::days(connection)?)).await
    }

    /// Returns the core time of each day, for each of several sets of users, pools or tags. `sets` must not be empty.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn daily_core_times(
        &self,
        report: UsageReport,
        sets: Vec<Vec<String>>,
    ) -> Result<DailyCoreTimes, HistoryError> {
        self.read(move |connection| Ok(report.by_day(connection, &sets)?))
            .await
    }

    /// Returns how many statements of each pool ran and waited.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn loads(&self, report: LoadReport) -> Result<Loads, HistoryError> {
        self.read(move |connection| Ok(report.run(connection)?))
            .await
    }

    /// Returns who has read and written the table with this full name, the latest use first.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn table_users(&self, table: &str) -> Result<Vec<TableUser>, HistoryError> {
        let table = folded_name(table);
        self.read(move |connection| Ok(index::table_users(connection, &table)?))
            .await
    }
}

impl SearchPage {
    /// Adds a statement to the page. If the page is full, adds nothing and returns false.
    fn push(&mut self, record: StatementRecord, limit: usize) -> bool {
        self.code_bytes +=
            record.code.len() + record.parameters.len() + record.profile.len() + record.log.len();
        let last = self.records.last().map(|record| JobId(record.job));
        if self.records.len() == limit || (last.is_some() && self.code_bytes > PAGE_CODE_BYTES) {
            self.next = last;
            return false;
        }
        self.records.push(record);
        true
    }
}

impl Search {
    /// The record of a candidate, if it meets all conditions.
    fn matching(
        &self,
        connection: &Connection,
        job: u64,
    ) -> Result<Option<StatementRecord>, HistoryError> {
        Ok(find_record(connection, job)?.filter(|it| self.filter.matches(it, self.now_ms)))
    }

    fn newest(&self, connection: &Connection) -> Result<SearchPage, HistoryError> {
        let mut page = SearchPage::default();
        let stopped_at = self.scan(connection, |candidate| {
            let record = self.matching(connection, candidate.job()?)?;
            let is_full = record.is_some_and(|it| !page.push(it, self.limit));
            Ok(if is_full {
                Wanted::Nothing
            } else {
                Wanted::More
            })
        })?;
        page.is_partial = stopped_at.is_some();
        page.next = page.next.or(stopped_at);
        Ok(page)
    }

    /// Returns a lower bound for the run times of the `limit` longest statements, in ms. It comes from the longest run time
    /// of each block. With a filter it is 0, because a block's longest statement may not match.
    fn known_run_time_ms(&self, connection: &Connection) -> rusqlite::Result<u64> {
        if self.filter != StatementFilter::default() || self.owner.is_some() {
            return Ok(0);
        }
        let blocks_before = self.before.map(|it| it.0 / IDS_PER_BLOCK);
        let ended_before_ms = self.ended_before.map(|(ended_ms, _)| ended_ms);
        let found = connection.query_row(
            "SELECT longest_ms FROM blocks WHERE ifnull(number < ?1, TRUE) AND ifnull(last_ended_ms < ?2, TRUE)
             ORDER BY longest_ms DESC LIMIT 1 OFFSET ?3",
            (blocks_before, ended_before_ms, self.limit.saturating_sub(1) as u64),
            |row| row.get(0),
        );
        Ok(found.optional()?.unwrap_or_default())
    }

    fn longest(mut self, connection: &Connection) -> Result<SearchPage, HistoryError> {
        let shorter_ms = self.known_run_time_ms(connection)?.saturating_sub(1);
        self.filter.longer_than_ms = self.filter.longer_than_ms.max(shorter_ms);
        // Run times and ids. The records are read again at the end, because their texts can be long.
        let mut longest = BTreeSet::<(u64, u64)>::new();
        let to_beat = |longest: &BTreeSet<(u64, u64)>| {
            let shortest = longest.first().filter(|_| longest.len() >= self.limit);
            shortest.map(|(ran_ms, _)| *ran_ms)
        };
        let stopped_at = self.scan(connection, |candidate| {
            let (ran_ms, job) = (candidate.ran_ms()?, candidate.job()?);
            if to_beat(&longest) < Some(ran_ms) && self.matching(connection, job)?.is_some() {
                longest.insert((ran_ms, job));
                if longest.len() > self.limit {
                    longest.pop_first();
                }
            }
            Ok(to_beat(&longest).map_or(Wanted::More, Wanted::LongerThan))
        })?;
        let mut page = SearchPage::default();
        for (_, job) in longest.into_iter().rev() {
            if find_record(connection, job)?.is_some_and(|it| !page.push(it, self.limit)) {
                break;
            }
        }
        (page.next, page.is_partial) = (stopped_at, stopped_at.is_some());
        Ok(page)
    }

    fn run_times(&self, connection: &Connection) -> Result<RunTimes, HistoryError> {
        let mut by_user = HashMap::<String, RunTime>::new();
        let next = self.scan(connection, |candidate| {
            let user = candidate.user()?;
            let sum = match by_user.get_mut(user) {
                Some(sum) => sum,
                None => by_user.entry(user.to_owned()).or_default(),
            };
            sum.statements += 1;
            sum.failed += u64::from(candidate.state()? == StatementState::Failed as i32);
            sum.ran_ms += candidate.ran_ms()?;
            Ok(Wanted::More)
        })?;
        let users = by_user
            .into_iter()
            .map(|(user, sum)| RunTime { user, ..sum });
        let mut users: Vec<_> = users.collect();
        users.sort_by_cached_key(|it| (Reverse(it.ran_ms), it.user.clone()));
        users.truncate(self.limit);
        Ok(RunTimes { users, next })
    }
}
