//! Searches the history.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::JobId;
use rusqlite::types::Value;
use rusqlite::{Connection, params, params_from_iter};

use super::filter::StatementFilter;
use super::index::{self, TableUser};
use super::load::{LoadReport, Loads};
use super::store::{History, HistoryError, record_of};
use super::sums::{DailyCoreTimes, NamedUsage, UsageReport};

/// Maximum size of all statement texts on a page together, in bytes. A single longer statement is still returned.
pub const PAGE_CODE_BYTES: usize = 16 << 20;
/// A search first reads this many statements without the text index. For frequent words, this is faster than the
/// index.
const MAX_READ_WITHOUT_INDEX: i64 = 2_000;
const NO_LIMIT: i64 = -1;
/// Number of letters in each entry of the text index.
const GROUP_LETTERS: usize = 3;
/// If more entries begin with a short text, it is frequent, and the search reads the statements without the index.
const MAX_GROUPS: usize = 2_000;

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
            let Selection { sql, values, .. } = search.selection(None);
            let failed = StatementState::Failed as i32;
            let sql = format!(
                "SELECT user, count(*), sum(state = {failed}), sum(ran_ms) {sql}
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
        let table = table.to_lowercase();
        self.read(move |connection| Ok(index::table_users(connection, &table)?))
            .await
    }
}

/// The query for the text index. `None` if the index would not help.
///
/// The index has groups of three letters. A text of that length or more needs all its groups. A shorter one needs any
/// group that begins with it.
fn text_query(connection: &Connection, text: &str) -> rusqlite::Result<Option<String>> {
    let quoted = |group: String| format!("\"{}\"", group.replace('"', "\"\""));
    let letters: Vec<char> = text.chars().collect();
    if letters.is_empty() {
        return Ok(None);
    }
    if letters.len() >= GROUP_LETTERS {
        let groups = letters.windows(GROUP_LETTERS).map(String::from_iter);
        return Ok(Some(groups.map(quoted).collect::<Vec<_>>().join(" AND ")));
    }
    let mut query = connection
        .prepare_cached("SELECT term FROM trigrams WHERE term >= ?1 AND term <= ?2 LIMIT ?3")?;
    // A phrase without a group matches nothing.
    let mut groups = vec![quoted(String::new())];
    // SQLite stores some lower-case letters, such as the micro sign, as the lower case of their capital.
    let through_capital = letters
        .iter()
        .flat_map(|it| it.to_uppercase())
        .flat_map(char::to_lowercase);
    for first in BTreeSet::from([text.to_lowercase(), through_capital.collect()]) {
        let last = format!("{first}{0}{0}", char::MAX);
        for group in query.query_map(params![first, last, MAX_GROUPS], |row| row.get(0))? {
            groups.push(quoted(group?));
        }
    }
    Ok((groups.len() <= MAX_GROUPS).then(|| groups.join(" OR ")))
}

/// The clauses FROM and WHERE of a query, and the values for their placeholders.
struct Selection {
    sql: String,
    values: Vec<Value>,
    /// The column with the job's number by which the rows are already sorted.
    job_column: &'static str,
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
        let states = &self.filter.states;
        if !states.is_empty() && !states.iter().any(|state| state.has_ended()) {
            return Ok(SearchPage::default());
        }
        let selection = self.selection(None);
        let (page, is_complete) = self.collect(connection, selection, MAX_READ_WITHOUT_INDEX)?;
        if is_complete {
            return Ok(page);
        }
        let selection = self.selection(text_query(connection, &self.filter.text)?);
        Ok(self.collect(connection, selection, NO_LIMIT)?.0)
    }

    /// Reads at most `max` of the selected statements, and returns a page of the matching ones. Also returns whether
    /// that was enough, because the page is full or no statements are left.
    fn collect(
        &self,
        connection: &Connection,
        selection: Selection,
        max: i64,
    ) -> Result<(SearchPage, bool), HistoryError> {
        let Selection {
            sql,
            values,
            job_column,
        } = selection;
        let order = if self.longest_first {
            "ran_ms"
        } else {
            job_column
        };
        // Records are read one by one, because a sort would copy all of them.
        let mut jobs = connection.prepare_cached(&format!(
            "SELECT s.job {sql} ORDER BY {order} DESC LIMIT {max}"
        ))?;
        let mut records = connection.prepare_cached("SELECT record FROM records WHERE job = ?1")?;
        let (mut page, mut n_read) = (SearchPage::default(), 0);
        for job in jobs.query_map(params_from_iter(values), |row| row.get::<_, u64>(0))? {
            let record = records.query_row([job?], |row| Ok(record_of(row)))??;
            if self.filter.matches(&record, self.now_ms) && !page.push(record, self.limit) {
                return Ok((page, true));
            }
            n_read += 1;
        }
        Ok((page, n_read != max))
    }

    /// Selects the statements that may match. `text_query` is for the text index.
    fn selection(&self, text_query: Option<String>) -> Selection {
        let (filter, mut condition) = (&self.filter, self.sql_condition());
        let tag = filter.tag.as_deref().map(index::tag_label);
        let table = filter
            .table
            .as_ref()
            .map(|it| index::table_label(&it.to_lowercase()));
        let mut labels: Vec<_> = tag.into_iter().chain(table).collect();
        let is_of_one_user = filter.user.is_some() || self.owner.is_some();
        // CROSS JOIN makes SQLite start with the table on its left.
        let (tables, job_column) = if let Some(query) = text_query {
            condition.add("texts MATCH", query);
            (
                "texts t CROSS JOIN statements s ON s.job = t.rowid",
                "t.rowid",
            )
        } else if let Some(label) = labels.pop_if(|_| !is_of_one_user) {
            condition.add("l.label =", label);
            ("labels l CROSS JOIN statements s USING (job)", "l.job")
        } else {
            ("statements s", "s.job")
        };
        if let Some(before) = self.before {
            condition.add(
                &format!("{job_column} <"),
                i64::try_from(before.0).unwrap_or(i64::MAX),
            );
        }
        for label in labels {
            condition.add(
                "(SELECT TRUE FROM labels WHERE labels.job = s.job AND labels.label =",
                label,
            );
            condition.sql.push(')');
        }
        Selection {
            sql: format!("FROM {tables} WHERE {}", condition.sql),
            values: condition.values,
            job_column,
        }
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
        sql_condition
    }
}
