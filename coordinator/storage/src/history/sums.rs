//! Daily sums of what statements have consumed, by user and pool, and by user and tag. They are kept much longer than
//! the statements.
//!
//! A statement counts on the day (UTC) of its end. A node that has missed statements takes the sums of whole days from
//! another node, once the days are over.
//!
//! A statement or a batch with streaming queries counts on each day while it runs. Its record has a running total for each
//! day, and `counted_totals` says how much of that is in the sums. So all nodes get the same sums, whenever they look.
//!
//! **Invariant:** a statement counts once. Therefore, sums that were copied from another node are never increased.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::LazyLock;

use libra_proto::peer::CountedDay;
use libra_proto::registry::{RunningTotal, StatementRecord, Usage, UsageDay, UsageSum};
use libra_proto::types::PARENT_TAG;
use prost::Message as _;
use rusqlite::types::{FromSqlError, Value};
use rusqlite::{Connection, OptionalExtension, Row, ToSql, Transaction, params, params_from_iter};

/// The sums are kept by the number of their day (UTC) since the Unix epoch.
pub const DAY_MS: u64 = 24 * 3_600_000;
/// 13 months.
const DAYS_KEPT: u64 = 397;
/// Maximum number of tags per user and day that get their own sums. Further tags are not counted.
const MAX_TAGS: u64 = 1_000;
/// A batch can report any numbers. SQLite would refuse larger sums, and with them the usage of other users.
const MAX_AMOUNT: u64 = 1 << 53;

/// A column of `usage_sums`, and its field.
type Amount = (&'static str, fn(&mut Usage) -> &mut u64);

/// All fields of [`Usage`] but the hidden counts and the written files.
const AMOUNTS: [Amount; 12] = [
    ("core_ms", |it| &mut it.core_ms),
    ("read_bytes", |it| &mut it.read_bytes),
    ("written_bytes", |it| &mut it.written_bytes),
    ("shuffle_bytes", |it| &mut it.shuffle_bytes),
    ("spill_bytes", |it| &mut it.spill_bytes),
    ("tasks", |it| &mut it.tasks),
    ("failed_tasks", |it| &mut it.failed_tasks),
    ("core_wait_ms", |it| &mut it.core_wait_ms),
    ("preempted_tasks", |it| &mut it.preempted_tasks),
    ("preempted_core_ms", |it| &mut it.preempted_core_ms),
    // Existing history files have this column name.
    ("reused_results", |it| &mut it.cache_hits),
    ("saved_core_ms", |it| &mut it.saved_core_ms),
];

/// The hidden counts of [`Usage`]. They have rows of their own, in which they use the ordinary columns.
const HIDDEN_COUNTS: [fn(&mut Usage) -> &mut u64; 7] = [
    |it| &mut it.hidden_read_bytes,
    |it| &mut it.hidden_written_bytes,
    |it| &mut it.hidden_shuffle_bytes,
    |it| &mut it.hidden_spill_bytes,
    |it| &mut it.hidden_tasks,
    |it| &mut it.hidden_failed_tasks,
    |it| &mut it.hidden_preempted_tasks,
];
/// The fields of [`Usage`] that are in `file_sums`.
const FILE_COUNTS: [fn(&mut Usage) -> &mut u64; 2] = [
    |it| &mut it.written_files,
    |it| &mut it.hidden_written_files,
];
/// In `usage_totals`, the `kind` of a row with hidden counts is this number plus its [`UsageBy`].
const FIRST_HIDDEN_KIND: u8 = 100;

fn all_fields() -> impl Iterator<Item = fn(&mut Usage) -> &mut u64> {
    AMOUNTS
        .into_iter()
        .map(|(_, field)| field)
        .chain(HIDDEN_COUNTS)
        .chain(FILE_COUNTS)
}

/// An SQL list with an item for each summed column: `statements`, then [`AMOUNTS`].
fn for_columns(item: fn(&str) -> String) -> String {
    let amounts = AMOUNTS.map(|(column, _)| item(column));
    format!("{}, {}", item("statements"), amounts.join(", "))
}

/// SQL that creates the tables. `usage_totals` adds up `usage_sums` for each user, pool and tag, so that a report on all
/// users reads few rows.
pub(super) fn tables() -> String {
    let columns = for_columns(|it| format!("{it} INTEGER NOT NULL"));
    format!(
        "CREATE TABLE counted_days (
            day INTEGER PRIMARY KEY, statements INTEGER NOT NULL, tasks INTEGER NOT NULL, is_copied INTEGER NOT NULL);
        CREATE TABLE counted_totals (
            is_batch INTEGER NOT NULL, id INTEGER NOT NULL, usage BLOB NOT NULL, PRIMARY KEY (is_batch, id));
        CREATE TABLE usage_sums (
            day INTEGER NOT NULL, user TEXT NOT NULL, pool TEXT NOT NULL, tag TEXT NOT NULL, {columns},
            PRIMARY KEY (day, user, pool, tag)) WITHOUT ROWID;
        CREATE TABLE usage_totals (
            day INTEGER NOT NULL, kind INTEGER NOT NULL, name TEXT NOT NULL, {columns},
            PRIMARY KEY (day, kind, name)) WITHOUT ROWID;"
    )
}

/// SQL that creates the tables with the hidden counts and the written files of `usage_sums`, if the file lacks them.
/// With more columns in `usage_sums`, the previous version of Libra could not write the file after a rollback.
pub(super) fn later_tables() -> String {
    let columns = for_columns(|it| format!("{it} INTEGER NOT NULL"));
    format!(
        "CREATE TABLE IF NOT EXISTS hidden_sums (
            day INTEGER NOT NULL, user TEXT NOT NULL, pool TEXT NOT NULL, tag TEXT NOT NULL, {columns},
            PRIMARY KEY (day, user, pool, tag)) WITHOUT ROWID;
        CREATE TABLE IF NOT EXISTS file_sums (
            day INTEGER NOT NULL, user TEXT NOT NULL, pool TEXT NOT NULL, tag TEXT NOT NULL,
            files INTEGER NOT NULL, hidden_files INTEGER NOT NULL,
            PRIMARY KEY (day, user, pool, tag)) WITHOUT ROWID;"
    )
}

static ADD_HIDDEN: LazyLock<String> = LazyLock::new(|| {
    let values = for_columns(|_| "?".to_owned());
    let additions = for_columns(|it| format!("{it} = {it} + excluded.{it}"));
    format!(
        "INSERT INTO hidden_sums VALUES (?, ?, ?, ?, {values}) ON CONFLICT DO UPDATE SET {additions}"
    )
});

static ADD: LazyLock<String> = LazyLock::new(|| {
    let values = for_columns(|_| "?".to_owned());
    let additions = for_columns(|it| format!("{it} = {it} + excluded.{it}"));
    format!(
        "INSERT INTO usage_sums SELECT ?1, ?2, ?3, ?4, {values}
         WHERE ?4 = ''
            OR EXISTS (SELECT 1 FROM usage_sums WHERE (day, user, pool, tag) = (?1, ?2, ?3, ?4))
            OR (SELECT count(*) FROM usage_sums WHERE (day, user, pool) = (?1, ?2, ?3)) < {MAX_TAGS}
         ON CONFLICT DO UPDATE SET {additions}"
    )
});

static ADD_TO_TOTAL: LazyLock<String> = LazyLock::new(|| {
    let values = for_columns(|_| "?".to_owned());
    let additions = for_columns(|it| format!("{it} = min({it} + excluded.{it}, {MAX_AMOUNT})"));
    format!(
        "INSERT INTO usage_totals VALUES (?, ?, ?, {values}) ON CONFLICT DO UPDATE SET {additions}"
    )
});

/// The columns for [`sum_of`].
fn sum_columns() -> String {
    for_columns(str::to_owned)
}

/// What each sum of a report belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UsageBy {
    // These numbers are stored in the history's file.
    User = 0,
    Pool = 1,
    /// A statement counts for each of its tags.
    Tag = 2,
    /// The names are `POOL/USER`. These sums have no rows in `usage_totals`.
    PoolAndUser = 3,
}

/// Selects the usage of statements.
#[derive(Debug, Clone)]
pub struct UsageReport {
    pub by: UsageBy,
    /// Only statements of this user.
    pub user: Option<String>,
    /// Whether a report on all users includes the bytes and tasks of statements that a policy binds.
    pub with_hidden_counts: bool,
    /// Selects the statements that ended on a day that overlaps this range. In milliseconds since the Unix epoch.
    pub period_ms: Range<u64>,
}

/// What the statements of one user, of one pool or with one tag have consumed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NamedUsage {
    /// Name of the user or of the pool, or the tag.
    pub name: String,
    pub statements: u64,
    pub usage: Usage,
}

impl NamedUsage {
    /// Splits the name of a sum by [`UsageBy::PoolAndUser`]. The name of a pool has no slash.
    pub fn pool_and_user(&self) -> Option<(&str, &str)> {
        self.name.split_once('/')
    }

    pub fn add(&mut self, other: &Self) {
        self.statements += other.statements;
        self.usage = sum(self.usage, other.usage);
    }
}

/// Several core times in ms for each day with statements. The key is the day's start, in ms since the Unix epoch.
pub type DailyCoreTimes = BTreeMap<u64, Vec<u64>>;

impl UsageReport {
    /// Calls `visit` with each selected row and its name. A row begins with `columns`.
    fn for_each_row(
        &self,
        connection: &Connection,
        columns: &str,
        mut visit: impl FnMut(&str, &Row<'_>) -> rusqlite::Result<()>,
    ) -> rusqlite::Result<()> {
        let all_totals =
            format!("name FROM usage_totals WHERE kind IN (?3, ?3 + {FIRST_HIDDEN_KIND})");
        let rows = match (&self.user, self.by) {
            (None, UsageBy::PoolAndUser) if self.with_hidden_counts => {
                "pool || '/' || user FROM (SELECT * FROM usage_sums UNION ALL SELECT * FROM hidden_sums) WHERE tag = ''"
            }
            (None, UsageBy::PoolAndUser) => "pool || '/' || user FROM usage_sums WHERE tag = ''",
            (Some(_), UsageBy::PoolAndUser) => {
                "pool || '/' || user FROM usage_sums WHERE user = ?3 AND tag = ''"
            }
            (None, _) if self.with_hidden_counts => all_totals.as_str(),
            (None, _) => "name FROM usage_totals WHERE kind = ?3",
            (Some(_), UsageBy::User) => "user FROM usage_sums WHERE user = ?3 AND tag = ''",
            (Some(_), UsageBy::Pool) => "pool FROM usage_sums WHERE user = ?3 AND tag = ''",
            (Some(_), UsageBy::Tag) => "tag FROM usage_sums WHERE user = ?3 AND tag != ''",
        };
        // With a range of days in place of a list, SQLite would not use the second column of the key.
        let mut query = connection.prepare_cached(&format!(
            "SELECT {columns}, {rows} AND day IN (SELECT day FROM counted_days WHERE day >= ?1 AND day < ?2)"
        ))?;
        let name_column = query.column_count() - 1;
        let whose = self
            .user
            .clone()
            .map_or(Value::from(self.by as u8), Value::from);
        let Range { start, end } = self.period_ms;
        let values: [&dyn ToSql; 3] = [&(start / DAY_MS), &end.div_ceil(DAY_MS), &whose];
        let used = &values[..query.parameter_count()];
        let mut rows = query.query(used)?;
        while let Some(row) = rows.next()? {
            visit(row.get_ref(name_column)?.as_str()?, row)?;
        }
        Ok(())
    }

    pub(super) fn by_day(
        &self,
        connection: &Connection,
        sets: &[Vec<String>],
    ) -> rusqlite::Result<DailyCoreTimes> {
        let mut sets_of = HashMap::<&str, BTreeSet<usize>>::new();
        for (set, names) in sets.iter().enumerate() {
            for name in names {
                sets_of.entry(name).or_default().insert(set);
            }
        }
        let mut days = DailyCoreTimes::new();
        self.for_each_row(connection, "day, core_ms", |name, row| {
            let times = days.entry(row.get::<_, u64>(0)? * DAY_MS);
            let times = times.or_insert_with(|| vec![0; sets.len()]);
            for set in sets_of.get(name).into_iter().flatten() {
                times[*set] = times[*set].saturating_add(row.get(1)?);
            }
            Ok(())
        })?;
        Ok(days)
    }

    /// Adds the written files to the sums of their names.
    fn add_files(
        &self,
        connection: &Connection,
        sums: &mut HashMap<String, (u64, Usage)>,
    ) -> rusqlite::Result<()> {
        let name = match self.by {
            UsageBy::User => "user",
            UsageBy::Pool => "pool",
            UsageBy::Tag => "tag",
            UsageBy::PoolAndUser => "pool || '/' || user",
        };
        // Unlike `sum`, `total` cannot overflow.
        let mut query = connection.prepare_cached(&format!(
            "SELECT {name}, CAST(total(files + ?5 * hidden_files) AS INTEGER) FROM file_sums
             WHERE day >= ?1 AND day < ?2 AND user = coalesce(?3, user) AND (tag != '') = ?4 GROUP BY 1"
        ))?;
        let Range { start, end } = self.period_ms;
        let mut rows = query.query(params![
            start / DAY_MS,
            end.div_ceil(DAY_MS),
            self.user,
            self.by == UsageBy::Tag,
            self.with_hidden_counts && self.user.is_none(),
        ])?;
        while let Some(row) = rows.next()? {
            if let Some((_, usage)) = sums.get_mut(row.get_ref(0)?.as_str()?) {
                usage.written_files = row.get(1)?;
            }
        }
        Ok(())
    }

    /// Returns the sums, sorted by core time, longest first.
    pub(super) fn run(&self, connection: &Connection) -> rusqlite::Result<Vec<NamedUsage>> {
        let mut by_name = HashMap::<String, (u64, Usage)>::new();
        self.for_each_row(connection, &sum_columns(), |name, row| {
            let (statements, usage) = sum_of(row)?;
            let total = by_name.entry(name.to_owned()).or_default();
            *total = (total.0 + statements, sum(total.1, usage));
            Ok(())
        })?;
        self.add_files(connection, &mut by_name)?;
        let sums = by_name
            .into_iter()
            .map(|(name, (statements, usage))| NamedUsage {
                name,
                statements,
                usage,
            });
        let mut sums: Vec<_> = sums.collect();
        sums.sort_by_cached_key(|it| (Reverse(it.usage.core_ms), it.name.clone()));
        Ok(sums)
    }
}

/// What the sums count: a statement or a batch, by its number.
#[derive(Debug, Clone, Copy)]
pub(super) enum Work {
    Statement(u64),
    Batch(u64),
}

/// The amounts that statements add to the sums. The amounts are written once per transaction, because many
/// statements belong to the same sums.
#[derive(Debug, Default)]
pub(super) struct Additions {
    /// The number of statements and their usage. The outer key is the day. The inner key is user, pool and tag.
    days: BTreeMap<u64, BTreeMap<[String; 3], (u64, Usage)>>,
}

impl Additions {
    /// Adds the usage that is not in the sums yet: each running total on its day, and the rest on the day when the work
    /// ended. `statements` is 0 if only the usage is new. Only a record with running totals may be passed again with
    /// the same usage.
    pub(super) fn count(
        &mut self,
        transaction: &Transaction<'_>,
        work: Work,
        record: &StatementRecord,
        statements: u64,
    ) -> rusqlite::Result<()> {
        let last = RunningTotal {
            day: record.completed_at_ms / DAY_MS,
            usage: record.usage,
        };
        if record.running_totals.is_empty() {
            // The usage that comes with a statement's end is only shown. The record is passed again with the final one.
            let is_final = record.usage_at_ms != 0 || matches!(work, Work::Batch(_));
            let usage = last.usage.filter(|_| is_final).unwrap_or_default();
            let more = raise(&mut Usage::default(), usage);
            self.add(last.day, record, statements, more);
            return Ok(());
        }
        let (is_batch, id) = match work {
            Work::Statement(job) => (false, job),
            Work::Batch(batch) => (true, batch),
        };
        let select = "SELECT usage FROM counted_totals WHERE (is_batch, id) = (?1, ?2)";
        let stored: Option<Vec<u8>> = transaction
            .query_row(select, params![is_batch, id], |row| row.get(0))
            .optional()?;
        let mut counted = Usage::decode(stored.unwrap_or_default().as_slice())
            .map_err(|error| FromSqlError::Other(error.into()))?;
        let last = (record.completed_at_ms != 0).then_some((&last, statements));
        for (total, statements) in record.running_totals.iter().map(|it| (it, 0)).chain(last) {
            let more = raise(&mut counted, total.usage.unwrap_or_default());
            if statements > 0 || more != Usage::default() {
                self.add(total.day, record, statements, more);
            }
        }
        let store = "INSERT OR REPLACE INTO counted_totals VALUES (?1, ?2, ?3)";
        transaction.execute(store, params![is_batch, id, counted.encode_to_vec()])?;
        Ok(())
    }

    fn add(&mut self, day: u64, statement: &StatementRecord, statements: u64, more: Usage) {
        let sums = self.days.entry(day).or_default();
        let tags: BTreeSet<&String> = statement.tags.iter().collect();
        // Each parent run has a tag of its own. These would soon use up the user's `MAX_TAGS`.
        let tags = tags.into_iter().filter(|it| !it.starts_with(PARENT_TAG));
        let tags = tags.map(|tag| ("", tag.as_str()));
        for (pool, tag) in std::iter::once((statement.pool.as_str(), "")).chain(tags) {
            let name = [&statement.user, pool, tag].map(str::to_owned);
            let (count, usage) = sums.entry(name).or_default();
            *count += statements;
            *usage = sum(*usage, more);
        }
    }

    pub(super) fn write(self, transaction: &Transaction<'_>) -> rusqlite::Result<()> {
        let mut count = transaction.prepare_cached(
            "INSERT INTO counted_days VALUES (?1, ?2, ?3, FALSE)
             ON CONFLICT DO UPDATE SET statements = statements + ?2, tasks = tasks + ?3 WHERE NOT is_copied",
        )?;
        for (day, sums) in self.days {
            // Skips the sums by tag, because they count the same statements again.
            let pools = sums.iter().filter(|([_, _, tag], _)| tag.is_empty());
            let (statements, tasks) = pools.fold((0, 0), |total, (_, (statements, usage))| {
                (total.0 + statements, total.1 + work_of(usage))
            });
            if count.execute(params![day, statements, tasks])? == 0 {
                continue;
            }
            for ([user, pool, tag], (statements, usage)) in sums {
                let sum = UsageSum {
                    user,
                    pool,
                    tag,
                    statements,
                    usage: Some(usage),
                };
                add(transaction, day, &sum)?;
            }
        }
        Ok(())
    }
}

/// Raises each amount of `counted` to that of `total`. Returns the differences.
fn raise(counted: &mut Usage, mut total: Usage) -> Usage {
    for field in all_fields() {
        let more = MAX_AMOUNT
            .min(*field(&mut total))
            .saturating_sub(*field(counted));
        *field(counted) += more;
        *field(&mut total) = more;
    }
    total
}

fn sum(mut total: Usage, mut more: Usage) -> Usage {
    for field in all_fields() {
        let amount = field(&mut total);
        *amount = amount.saturating_add(*field(&mut more));
    }
    total
}

fn add(transaction: &Transaction<'_>, day: u64, sum: &UsageSum) -> rusqlite::Result<()> {
    if !add_rows(transaction, day, sum, &ADD, 0)? {
        return Ok(());
    }
    let mut usage = sum.usage.unwrap_or_default();
    let [files, hidden_files] = FILE_COUNTS.map(|field| MAX_AMOUNT.min(*field(&mut usage)));
    if files + hidden_files > 0 {
        let mut add = transaction.prepare_cached(
            "INSERT INTO file_sums VALUES (?1, ?2, ?3, ?4, ?5, ?6)
             ON CONFLICT DO UPDATE SET files = min(files + ?5, ?7), hidden_files = min(hidden_files + ?6, ?7)",
        )?;
        add.execute(params![
            day,
            sum.user,
            sum.pool,
            sum.tag,
            files,
            hidden_files,
            MAX_AMOUNT
        ])?;
    }
    let hidden = usage.take_hidden_counts();
    if hidden != Usage::default() {
        let hidden = UsageSum {
            statements: 0,
            usage: Some(hidden),
            ..sum.clone()
        };
        add_rows(transaction, day, &hidden, &ADD_HIDDEN, FIRST_HIDDEN_KIND)?;
    }
    Ok(())
}

/// Adds to a sum with the SQL `insert`, and to its totals. Returns false if the user has too many tags.
fn add_rows(
    transaction: &Transaction<'_>,
    day: u64,
    sum: &UsageSum,
    insert: &str,
    first_kind: u8,
) -> rusqlite::Result<bool> {
    let mut usage = sum.usage.unwrap_or_default();
    let amounts = AMOUNTS.map(|(_, field)| *field(&mut usage));
    let add = |sql: &str, key: &[&dyn ToSql]| {
        let amounts = [&sum.statements].into_iter().chain(&amounts);
        let values = key
            .iter()
            .copied()
            .chain(amounts.map(|it| it as &dyn ToSql));
        transaction
            .prepare_cached(sql)?
            .execute(params_from_iter(values))
    };
    if add(insert, &[&day, &sum.user, &sum.pool, &sum.tag])? == 0 {
        return Ok(false);
    }
    let totals: &[_] = if sum.tag.is_empty() {
        &[(UsageBy::User, &sum.user), (UsageBy::Pool, &sum.pool)]
    } else {
        &[(UsageBy::Tag, &sum.tag)]
    };
    for (by, name) in totals {
        add(&ADD_TO_TOTAL, &[&day, &(first_kind + *by as u8), name])?;
    }
    Ok(true)
}

/// Returns the days that have sums, the oldest first.
pub(super) fn days(connection: &Connection) -> rusqlite::Result<Vec<u64>> {
    let mut query = connection.prepare_cached("SELECT day FROM counted_days ORDER BY day")?;
    query.query_map([], |row| row.get(0))?.collect()
}

/// Returns the days whose sums other nodes may copy. A day qualifies if its sums were themselves copied from another
/// node, or if it ended at least a day before the last statement.
pub(super) fn final_days(connection: &Connection) -> rusqlite::Result<Vec<CountedDay>> {
    let mut query = connection.prepare_cached(
        "SELECT day, statements, tasks FROM counted_days
         WHERE is_copied OR day < (SELECT max(day) FROM counted_days) - 1",
    )?;
    let days = query.query_map([], |row| {
        Ok(CountedDay {
            day: row.get(0)?,
            statements: row.get(1)?,
            tasks: row.get(2)?,
        })
    })?;
    days.collect()
}

pub(super) fn day(connection: &Connection, day: u64) -> rusqlite::Result<UsageDay> {
    let sums = sum_columns();
    let sql = format!(
        "SELECT {sums}, user, pool, tag, coalesce(files, 0) AS files, coalesce(hidden_files, 0) AS hidden_files
         FROM usage_sums LEFT JOIN file_sums USING (day, user, pool, tag) WHERE day = ?1"
    );
    let mut query = connection.prepare_cached(&sql)?;
    let sql = format!("SELECT {sums} FROM hidden_sums WHERE (day, user, pool, tag) = (?, ?, ?, ?)");
    let mut hidden = connection.prepare_cached(&sql)?;
    let sums = query.query_map([day], |row| {
        let (statements, mut usage) = sum_of(row)?;
        usage.written_files = row.get("files")?;
        usage.hidden_written_files = row.get("hidden_files")?;
        let [user, pool, tag]: [String; 3] = [row.get("user")?, row.get("pool")?, row.get("tag")?];
        let found = hidden.query_row(params![day, user, pool, tag], sum_of);
        let (_, counts) = found.optional()?.unwrap_or_default();
        Ok(UsageSum {
            user,
            pool,
            tag,
            statements,
            usage: Some(sum(usage, counts.with_counts_hidden())),
        })
    })?;
    let sums = sums.collect::<Result<_, _>>()?;
    Ok(UsageDay { day, sums })
}

/// The value of `tasks` in `counted_days`. It includes core time, because a statement that a policy binds shows no
/// tasks.
fn work_of(usage: &Usage) -> u64 {
    usage.tasks + usage.core_ms
}

/// Takes the sums of a day from another node, if that node has counted more.
pub(super) fn copy_day(transaction: &Transaction<'_>, copy: &UsageDay) -> rusqlite::Result<()> {
    let day = copy.day;
    // Skips the sums by tag, because they count the same statements again.
    let pools = copy.sums.iter().filter(|sum| sum.tag.is_empty());
    let theirs = pools.fold((0, 0), |(statements, tasks), sum| {
        let usage = sum.usage.unwrap_or_default();
        (statements + sum.statements, tasks + work_of(&usage))
    });
    let ours = "SELECT statements, tasks FROM counted_days WHERE day = ?1";
    let ours = transaction.query_row(ours, [day], |row| Ok((row.get(0)?, row.get(1)?)));
    let ours: Option<(u64, u64)> = ours.optional()?;
    if ours.is_some_and(|ours| ours >= theirs) {
        return Ok(());
    }
    for table in ["usage_sums", "hidden_sums", "file_sums", "usage_totals"] {
        transaction.execute(&format!("DELETE FROM {table} WHERE day = ?1"), [day])?;
    }
    transaction.execute(
        "INSERT OR REPLACE INTO counted_days VALUES (?1, ?2, ?3, TRUE)",
        [day, theirs.0, theirs.1],
    )?;
    for sum in &copy.sums {
        add(transaction, day, sum)?;
    }
    Ok(())
}

/// Removes the sums that are more than 13 months older than the last statement.
pub(super) fn trim(transaction: &Transaction<'_>) -> rusqlite::Result<()> {
    let first = "SELECT max(day) - ?1 FROM counted_days";
    for table in [
        "usage_sums",
        "hidden_sums",
        "file_sums",
        "usage_totals",
        "counted_days",
    ] {
        let delete = format!("DELETE FROM {table} WHERE day < ({first})");
        transaction.execute(&delete, [DAYS_KEPT])?;
    }
    Ok(())
}

/// Reads the [`sum_columns`], which must come first in the row.
fn sum_of(row: &Row<'_>) -> rusqlite::Result<(u64, Usage)> {
    let mut usage = Usage::default();
    for (at, (_, field)) in AMOUNTS.into_iter().enumerate() {
        *field(&mut usage) = row.get(at + 1)?;
    }
    Ok((row.get(0)?, usage))
}
