//! Walks through the statements that may match a search, from the newest to the oldest.
//!
//! The walk skips the [`blocks`] that cannot match. It reads the others in ranges of growing size, each with one query,
//! and can stop at a time limit. The caller continues where it has stopped.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;
use std::time::{Duration, Instant};

use libra_proto::types::{JobId, folded_name};
use rusqlite::types::Value;
use rusqlite::{Connection, Row, params_from_iter};

use super::blocks::{self, BLOCKS_PER_SPAN, BlockValue, IDS_PER_BLOCK};
use super::filter::StatementFilter;
use super::index;
use super::store::HistoryError;

/// The [`Search::time_limit`] with which a page takes less than a second.
pub const TIME_LIMIT: Duration = Duration::from_millis(600);
/// Number of letters in each entry of the text index.
const GROUP_LETTERS: usize = 3;
/// Maximum number of trigrams that a query requires. Each costs time, and a sample is nearly as selective as all of
/// them.
const MAX_REQUIRED_GROUPS: usize = 16;
/// The index is not used for a short text if more trigrams begin with it, or if those occur in more statements.
const MAX_GROUPS: usize = 2_000;
const MAX_STATEMENTS_OF_GROUPS: u64 = 500_000;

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
    /// Maximum number of statements or users in the answer.
    pub limit: usize,
    /// The search stops soon after this time, but reads at least one block. `None` = no limit.
    pub time_limit: Option<Duration>,
    pub now_ms: u64,
}

/// A statement that meets all conditions, except perhaps those that need its record.
pub(super) struct Candidate<'a>(&'a Row<'a>);

impl Candidate<'_> {
    pub(super) fn job(&self) -> rusqlite::Result<u64> {
        self.0.get(0)
    }

    pub(super) fn ran_ms(&self) -> rusqlite::Result<u64> {
        self.0.get(1)
    }

    pub(super) fn state(&self) -> rusqlite::Result<i32> {
        self.0.get(2)
    }

    pub(super) fn user(&self) -> rusqlite::Result<&str> {
        Ok(self.0.get_ref(3)?.as_str()?)
    }
}

/// What the caller of [`Search::scan`] needs after a candidate.
#[derive(Debug, Clone, Copy)]
pub(super) enum Wanted {
    More,
    /// Only statements that ran for longer than this, in milliseconds. The walk may still bring others.
    LongerThan(u64),
    Nothing,
}

/// A block that may have matches.
#[derive(Debug, Clone, Copy)]
struct Block {
    number: u64,
    longest_ms: u64,
}

impl Search {
    /// Calls `visit` for each candidate. If the time limit stops the walk, returns the [`Search::before`] that continues it.
    pub(super) fn scan(
        &self,
        connection: &Connection,
        mut visit: impl FnMut(Candidate<'_>) -> Result<Wanted, HistoryError>,
    ) -> Result<Option<JobId>, HistoryError> {
        let began = Instant::now();
        let is_late = || self.time_limit.is_some_and(|it| began.elapsed() >= it);
        // All queries see the same statements.
        let _snapshot = connection.unchecked_transaction()?;
        let mut blocks = self.blocks(connection)?.into_iter().peekable();
        // The first range is read without the text index. For frequent words, that is faster.
        let mut selection = self.selection(None);
        let (mut shortest_ms, mut max_blocks, mut n_read) = (0, 1, 0);
        while let Some(newest) = blocks.find(|it| it.longest_ms >= shortest_ms) {
            let mut range = blocks::ids(newest.number);
            range.end = range.end.min(self.before.map_or(u64::MAX, |it| it.0));
            if max_blocks > 1 && is_late() {
                return Ok(Some(JobId(range.end)));
            }
            if max_blocks == 2 {
                selection = self.selection(text_query(connection, &self.filter.text)?);
            }
            for _ in 1..max_blocks {
                let is_next = |it: &Block| {
                    blocks::ids(it.number).end == range.start
                        && it.number / BLOCKS_PER_SPAN == newest.number / BLOCKS_PER_SPAN
                        && it.longest_ms >= shortest_ms
                };
                let Some(older) = blocks.next_if(is_next) else {
                    break;
                };
                range.start = blocks::ids(older.number).start;
            }
            let mut query = connection.prepare_cached(&selection.sql)?;
            let mut rows = query.query(selection.values_for(range, shortest_ms))?;
            while let Some(row) = rows.next()? {
                n_read += 1;
                if n_read > IDS_PER_BLOCK && n_read.is_multiple_of(256) && is_late() {
                    return Ok(Some(JobId(Candidate(row).job()? + 1)));
                }
                match visit(Candidate(row))? {
                    Wanted::More => {}
                    Wanted::LongerThan(ms) => shortest_ms = ms + 1,
                    Wanted::Nothing => return Ok(None),
                }
            }
            max_blocks = BLOCKS_PER_SPAN.min(2 * max_blocks);
        }
        Ok(None)
    }

    /// The blocks that may have matches, the newest first.
    fn blocks(&self, connection: &Connection) -> rusqlite::Result<Vec<Block>> {
        let filter = &self.filter;
        if filter.running_for_ms != 0 {
            return Ok(Vec::new());
        }
        let mut condition = SqlCondition::new();
        if let Some(before) = self.before {
            condition.add("number <", number(before.0.div_ceil(IDS_PER_BLOCK)));
        }
        for (column, value) in filter.sql_conditions(self.now_ms) {
            let bound = match column {
                "submitted_ms <=" => "first_submitted_ms <=",
                "submitted_ms <" => "first_submitted_ms <",
                "submitted_ms >=" => "last_submitted_ms >=",
                "ended_ms >=" => "last_ended_ms >=",
                "ran_ms >" => "longest_ms >",
                _ => continue,
            };
            condition.add(bound, value);
        }
        let session = filter
            .session
            .iter()
            .map(|it| BlockValue::Session(it.as_str()));
        let pool = filter.pool.iter().map(|it| BlockValue::Pool(it));
        let states = filter.states.iter().map(|it| BlockValue::State(*it as i32));
        let choices: [Vec<_>; 3] = [session.collect(), pool.collect(), states.collect()];
        for values in choices.iter().filter(|it| !it.is_empty()) {
            let keys: Vec<_> = values.iter().map(|it| it.key().to_string()).collect();
            let _ = write!(
                condition.sql,
                " AND EXISTS (SELECT 1 FROM block_values v WHERE v.number = blocks.number AND value IN ({}))",
                keys.join(",")
            );
        }
        let mut query = connection.prepare(&format!(
            "SELECT number, max(longest_ms) FROM blocks WHERE {} GROUP BY number ORDER BY number DESC",
            condition.sql
        ))?;
        let blocks = query.query_map(params_from_iter(condition.values), |row| {
            let (number, longest_ms) = row.try_into()?;
            Ok(Block { number, longest_ms })
        })?;
        blocks.collect()
    }

    /// The query for the candidates of a range. `text_query` is for the text index.
    fn selection(&self, text_query: Option<String>) -> Selection {
        let (filter, mut condition) = (&self.filter, self.sql_condition());
        let tag = filter.tag.as_deref().map(index::tag_label);
        let table = filter
            .table
            .as_ref()
            .map(|it| index::table_label(&folded_name(it)));
        let mut labels: Vec<_> = tag.into_iter().chain(table).collect();
        let is_of_one_user = filter.user.is_some() || self.owner.is_some();
        // CROSS JOIN makes SQLite start with the table on its left.
        let matches_text = if text_query.is_some() {
            "AND texts MATCH ?"
        } else {
            ""
        };
        let (tables, job) = if text_query.is_some() {
            (
                "texts t CROSS JOIN statements s ON s.job = t.rowid",
                "t.rowid",
            )
        } else if is_of_one_user {
            ("statements s INDEXED BY statements_by_user", "s.job")
        } else if let Some(label) = labels.pop() {
            condition.add("l.label =", label);
            ("labels l CROSS JOIN statements s USING (job)", "l.job")
        } else {
            ("statements s", "s.job")
        };
        // The subquery refers only to the outer table of the join, so SQLite can check labels before it reads a statement.
        for label in labels {
            condition.add(
                &format!("(SELECT TRUE FROM labels WHERE labels.job = {job} AND labels.label ="),
                label,
            );
            condition.sql.push(')');
        }
        Selection {
            sql: format!(
                "SELECT s.job, ran_ms, state, user FROM {tables}
                 WHERE {} AND {job} >= ? AND {job} < ? AND ran_ms >= ? {matches_text} ORDER BY {job} DESC",
                condition.sql
            ),
            values: condition.values,
            text_query,
        }
    }

    /// The conditions that can be checked with the table `statements`. The table has no texts and no tags.
    fn sql_condition(&self) -> SqlCondition {
        let filter = &self.filter;
        let mut sql_condition = SqlCondition::new();
        if !filter.jobs.is_empty() {
            let jobs: Vec<String> = filter.jobs.iter().map(|job| job.0.to_string()).collect();
            let _ = write!(sql_condition.sql, " AND s.job IN ({})", jobs.join(","));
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
            sql_condition.add(&format!("(ended_ms, s.job) < (?{at},"), number(job.0));
            sql_condition.sql.push(')');
        }
        sql_condition
    }
}

/// SQLite's integers are signed.
fn number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// The query for the text index. `None` if the index would not help.
///
/// The index has trigrams. For a text of three or more letters, a match must contain the text's trigrams. For a shorter
/// text, it must contain any trigram that begins with the text.
fn text_query(connection: &Connection, text: &str) -> rusqlite::Result<Option<String>> {
    let quoted = |group: String| format!("\"{}\"", group.replace('"', "\"\""));
    let letters: Vec<char> = text.chars().collect();
    // For FTS5, a NUL ends the query.
    if letters.is_empty() || letters.contains(&'\0') {
        return Ok(None);
    }
    if letters.len() >= GROUP_LETTERS {
        let groups = letters.windows(GROUP_LETTERS).map(String::from_iter);
        let groups = Vec::from_iter(groups.collect::<BTreeSet<_>>());
        let step = groups.len().div_ceil(MAX_REQUIRED_GROUPS);
        let groups: Vec<_> = groups.into_iter().step_by(step).map(quoted).collect();
        return Ok(Some(groups.join(" AND ")));
    }
    let mut query = connection
        .prepare_cached("SELECT term, doc FROM trigrams WHERE term >= ?1 AND term <= ?2")?;
    // The empty phrase matches nothing, but keeps the query valid if no trigram is found.
    let mut groups = vec![quoted(String::new())];
    let mut statements = 0;
    // SQLite stores some lower-case letters, such as the micro sign, as the lower case of their capital.
    let through_capital = letters
        .iter()
        .flat_map(|it| it.to_uppercase())
        .flat_map(char::to_lowercase);
    for first in BTreeSet::from([text.to_lowercase(), through_capital.collect()]) {
        let last = format!("{first}{0}{0}", char::MAX);
        for row in query.query_map([first, last], |row| row.try_into())? {
            let (group, with_group): (String, u64) = row?;
            groups.push(quoted(group));
            statements += with_group;
            if groups.len() > MAX_GROUPS || statements > MAX_STATEMENTS_OF_GROUPS {
                return Ok(None);
            }
        }
    }
    Ok(Some(groups.join(" OR ")))
}

/// A query for the candidates of a range.
struct Selection {
    sql: String,
    /// For the placeholders that are the same in all ranges.
    values: Vec<Value>,
    text_query: Option<String>,
}

impl Selection {
    fn values_for(&self, ids: Range<u64>, shortest_ms: u64) -> impl rusqlite::Params {
        let bounds = [ids.start, ids.end, shortest_ms].map(|it| Value::from(number(it)));
        let text = self.text_query.as_ref();
        let text = text.map(|it| format!("\"{}\" AND ({it})", blocks::span_mark(ids.start)).into());
        params_from_iter(self.values.iter().cloned().chain(bounds).chain(text))
    }
}

/// An SQL condition with placeholders, and the values for them.
struct SqlCondition {
    sql: String,
    values: Vec<Value>,
}

impl SqlCondition {
    fn new() -> Self {
        Self {
            sql: "TRUE".to_owned(),
            values: Vec::new(),
        }
    }

    fn add(&mut self, condition: &str, value: impl Into<Value>) {
        self.values.push(value.into());
        let _ = write!(self.sql, " AND {condition} ?{}", self.values.len());
    }
}
