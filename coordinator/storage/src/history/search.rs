//! Searches the history.

use std::fmt::Write as _;

use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::JobId;
use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};

use super::filter::StatementFilter;
use super::store::{History, HistoryError, decode};
use super::sums::{NamedUsage, UsageReport};

/// Maximum size of all statement texts on a page together, in bytes. A single longer statement is still returned.
pub const PAGE_CODE_BYTES: usize = 16 << 20;
/// A search first reads this many statements without the text index. For frequent words, this is faster than the
/// index.
const MAX_READ_WITHOUT_INDEX: usize = 2_000;
/// Number of letters in each entry of the text index.
const GROUP_LETTERS: usize = 3;

/// A search for ended statements in the history.
#[derive(Debug, Clone, Default)]
pub struct Search {
    pub filter: StatementFilter,
    /// Only statements of this user. Applies in addition to `filter`.
    pub owner: Option<String>,
    /// Selects only statements that were accepted before the given statement.
    pub before: Option<JobId>,
    /// Selects only statements that ended before the one with this end time (ms since the Unix epoch) and id.
    pub ended_before: Option<(u64, JobId)>,
    /// Maximum number of statements on the page, or of users for [`History::run_times`].
    pub limit: usize,
    /// Whether to sort by run time, longest first. Otherwise the newest statements come first.
    pub longest_first: bool,
    pub now_ms: u64,
}

/// A page of statements.
#[derive(Debug, Default)]
pub struct SearchPage {
    pub records: Vec<StatementRecord>,
    /// Id of the last statement on this page. `None` if there are no more pages.
    pub next: Option<JobId>,
    code_bytes: usize,
}

/// Statistics about the statements of one user.
#[derive(Debug, Clone, PartialEq, Eq)]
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
        self.read(move |connection| search.run(connection)).await
    }

    /// Returns statistics about the matching statements, for each user. Returns at most `limit` users, sorted by total
    /// run time, longest first.
    ///
    /// # Errors
    /// When the history's file cannot be read.
    pub async fn run_times(&self, search: Search) -> Result<Vec<RunTime>, HistoryError> {
        self.read(move |connection| {
            let SqlCondition { sql, values } = search.sql_condition();
            let failed = StatementState::Failed as i32;
            let sql = format!(
                "SELECT user, count(*), sum(state = {failed}), sum(ran_ms) FROM statements WHERE {sql}
                 GROUP BY user ORDER BY sum(ran_ms) DESC, user LIMIT {}",
                search.limit
            );
            let mut query = connection.prepare_cached(&sql)?;
            let rows = query.query_map(params_from_iter(values), |row| {
                Ok(RunTime {
                    user: row.get(0)?,
                    statements: row.get(1)?,
                    failed: row.get(2)?,
                    ran_ms: row.get(3)?,
                })
            })?;
            Ok(rows.collect::<Result<_, _>>()?)
        })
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
}

/// An SQL condition with placeholders, and the values for them.
struct SqlCondition {
    sql: String,
    values: Vec<Value>,
}

impl SqlCondition {
    fn add(&mut self, condition: &str, value: impl Into<Value>) {
        self.values.push(value.into());
        let _ = write!(self.sql, " AND {condition} ?{}", self.values.len());
    }
}

impl SearchPage {
    /// Adds a statement to the page. If the page is full, adds nothing and returns false.
    fn push(&mut self, record: StatementRecord, limit: usize) -> bool {
        self.code_bytes += record.code.len();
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
    fn run(&self, connection: &Connection) -> Result<SearchPage, HistoryError> {
        let mut page = SearchPage::default();
        let states = &self.filter.states;
        if !states.is_empty() && !states.iter().any(|state| state.has_ended()) {
            return Ok(page);
        }
        if self.longest_first {
            let SqlCondition { sql, values } = self.sql_condition();
            let sql = format!(
                "SELECT record FROM statements s JOIN records USING (job) WHERE {sql} ORDER BY ran_ms DESC"
            );
            self.collect(connection, &sql, values, usize::MAX, &mut page)?;
            return Ok(page);
        }
        let letters: Vec<char> = self.filter.text.chars().collect();
        let is_indexed = letters.len() >= GROUP_LETTERS;
        let max = if is_indexed {
            MAX_READ_WITHOUT_INDEX
        } else {
            usize::MAX
        };
        let sql_condition = self.sql_condition();
        let sql = format!(
            "SELECT record FROM statements s JOIN records USING (job) WHERE {} ORDER BY s.job DESC",
            sql_condition.sql
        );
        let Some(reached) = self.collect(connection, &sql, sql_condition.values, max, &mut page)?
        else {
            return Ok(page);
        };
        let groups = letters.windows(GROUP_LETTERS).map(|group| {
            let group: String = group.iter().collect();
            format!("\"{}\"", group.replace('"', "\"\""))
        });
        let mut sql_condition = self.sql_condition();
        sql_condition.add("t.rowid <", reached.0.cast_signed());
        sql_condition.add("texts MATCH", groups.collect::<Vec<_>>().join(" AND "));
        // CROSS JOIN makes SQLite start with the text index.
        let sql = format!(
            "SELECT record FROM texts t CROSS JOIN statements s ON s.job = t.rowid JOIN records USING (job)
             WHERE {} ORDER BY t.rowid DESC",
            sql_condition.sql
        );
        self.collect(
            connection,
            &sql,
            sql_condition.values,
            usize::MAX,
            &mut page,
        )?;
        Ok(page)
    }

    /// Reads the statements that `sql` selects, and adds the matching ones to `page`. Stops after `max` statements,
    /// and returns the last statement that was read. Returns `None` if it stopped earlier, because the page was full
    /// or no statements were left.
    fn collect(
        &self,
        connection: &Connection,
        sql: &str,
        values: Vec<Value>,
        max: usize,
        page: &mut SearchPage,
    ) -> Result<Option<JobId>, HistoryError> {
        let mut query = connection.prepare_cached(sql)?;
        let mut rows = query.query(params_from_iter(values))?;
        let mut n_read = 0;
        while let Some(row) = rows.next()? {
            let record = decode(row.get_ref(0)?.as_blob().map_err(rusqlite::Error::from)?)?;
            let job = JobId(record.job);
            if self.filter.matches(&record, self.now_ms) && !page.push(record, self.limit) {
                return Ok(None);
            }
            n_read += 1;
            if n_read == max {
                return Ok(Some(job));
            }
        }
        Ok(None)
    }

    /// The conditions that can be checked with the table `statements`. The table has no texts and no tags.
    fn sql_condition(&self) -> SqlCondition {
        let filter = &self.filter;
        let mut sql_condition = SqlCondition {
            sql: "TRUE".to_owned(),
            values: Vec::new(),
        };
        let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        if !filter.jobs.is_empty() {
            let jobs: Vec<String> = filter.jobs.iter().map(|job| job.0.to_string()).collect();
            let _ = write!(sql_condition.sql, " AND job IN ({})", jobs.join(","));
        }
        if !filter.states.is_empty() {
            let states = filter
                .states
                .iter()
                .map(|state| (*state as i32).to_string());
            let states: Vec<String> = states.collect();
            let _ = write!(sql_condition.sql, " AND state IN ({})", states.join(","));
        }
        for (condition, value) in filter.sql_conditions(self.now_ms) {
            sql_condition.add(condition, value);
        }
        if let Some(owner) = &self.owner {
            sql_condition.add("user =", owner.clone());
        }
        if let Some((ended_ms, job)) = self.ended_before {
            sql_condition.values.push(number(ended_ms).into());
            let at = sql_condition.values.len();
            sql_condition.add(&format!("(ended_ms, job) < (?{at},"), number(job.0));
            sql_condition.sql.push(')');
        }
        if let Some(before) = self.before {
            sql_condition.add("job <", number(before.0));
        }
        sql_condition
    }
}
