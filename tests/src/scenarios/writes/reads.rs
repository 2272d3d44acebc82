//! One user writes, and another one reads at once.

use std::slice;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};

use super::group::Group;
use super::user::{Answer, Port, Row, User};

/// What the reader uses. All of it is older than the write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Table,
    View,
    TemporaryView,
    /// A temporary view that PySpark makes of `spark.table(…)`.
    ViewOfFrame,
    /// A temporary view that PySpark makes of `spark.read.parquet(…)`.
    ViewOfPath,
    /// A table after CACHE TABLE.
    CachedTable,
}

/// What the writer does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    Insert,
    Overwrite,
    /// Inserts into a new partition.
    NewPartition,
    /// Inserts into one of two partitions, or replaces it.
    OldPartition,
    /// Drops the table, and creates it with other columns.
    CreateAnew,
    AddColumn,
    /// Runs a streaming query for one batch.
    Stream,
}

/// Each kind of read, with its name in the report. Each has a table of its own.
const KINDS: [(&str, Source, Change); 12] = {
    use Change::{AddColumn, CreateAnew, Insert, NewPartition, OldPartition, Overwrite, Stream};
    use Source::{CachedTable, Table, TemporaryView, View, ViewOfFrame, ViewOfPath};
    [
        ("a table", Table, Insert),
        ("an overwritten table", Table, Overwrite),
        ("a new partition", Table, NewPartition),
        ("an old partition", Table, OldPartition),
        ("a view", View, Insert),
        ("a temporary view", TemporaryView, Insert),
        ("a DataFrame's view of a table", ViewOfFrame, Insert),
        ("a DataFrame's view of a path", ViewOfPath, Insert),
        ("a cached table", CachedTable, Insert),
        ("a table dropped and created anew", Table, CreateAnew),
        ("a table with a new column", Table, AddColumn),
        ("a table that a stream writes", Table, Stream),
    ]
};

/// Streams are slow, so they write only in one of this many rounds.
const ROUNDS_PER_STREAM: usize = 5;
/// Every fifth INSERT is an OVERWRITE. So tables stay small, and the last read takes as long as the first one.
const INSERTS_PER_OVERWRITE: usize = 5;

impl Change {
    /// The statements of a round. Also changes `rows`, the rows of the table, as the statements do.
    fn statements(self, table: &str, round: usize, rows: &mut Vec<Row>) -> Vec<String> {
        let day = match self {
            Self::NewPartition => round,
            Self::OldPartition => round % 2,
            _ => 0,
        };
        let mut row = vec![Value::from(round), Value::from(day)];
        let overwrites = round % INSERTS_PER_OVERWRITE == INSERTS_PER_OVERWRITE - 1;
        match self {
            Self::CreateAnew => {
                let has_more = !round.is_multiple_of(2);
                row.extend(has_more.then(|| Value::from(7)));
                *rows = vec![row];
                let more = if has_more { ", 7 AS more" } else { "" };
                vec![
                    format!("DROP TABLE IF EXISTS {table} /* {round} */"),
                    format!(
                        "CREATE TABLE {table} USING parquet AS SELECT {round} AS id, 0 AS day{more}"
                    ),
                ]
            }
            Self::AddColumn if round > 0 => {
                rows.iter_mut().for_each(|row| row.push(Value::Null));
                vec![format!("ALTER TABLE {table} ADD COLUMNS (c{round} INT)")]
            }
            Self::OldPartition if overwrites => {
                rows.retain(|old| old[1] != row[1]);
                rows.push(row);
                vec![format!(
                    "INSERT OVERWRITE {table} PARTITION (day = {day}) VALUES ({round})"
                )]
            }
            Self::Stream => {
                rows.push(vec![Value::from(rows.len()), Value::from(0)]);
                Vec::new()
            }
            _ if overwrites || self == Self::Overwrite => {
                *rows = vec![row];
                vec![format!("INSERT OVERWRITE {table} VALUES ({round}, {day})")]
            }
            _ => {
                rows.push(row);
                vec![format!("INSERT INTO {table} VALUES ({round}, {day})")]
            }
        }
    }
}

/// All writes in order: for each its kind, and the number of earlier writes of this kind.
fn rounds() -> impl Iterator<Item = (usize, usize)> {
    (0..).flat_map(|round: usize| {
        let kinds = KINDS.iter().enumerate();
        kinds.filter_map(move |(number, (_, _, change))| match change {
            Change::Stream if !round.is_multiple_of(ROUNDS_PER_STREAM) => None,
            Change::Stream => Some((number, round / ROUNDS_PER_STREAM)),
            _ => Some((number, round)),
        })
    })
}

impl Source {
    /// The action of `client.py` that creates the reader's view. Only the session of PySpark has this view.
    fn pyspark_action(self) -> Option<&'static str> {
        match self {
            Self::ViewOfFrame => Some("view_of_frame"),
            Self::ViewOfPath => Some("view_of_path"),
            _ => None,
        }
    }

    /// What the reader names in queries.
    fn relation(self, table: &str) -> String {
        match self {
            Self::Table | Self::CachedTable => table.to_owned(),
            _ => format!("{table}_view"),
        }
    }
}

impl Group<'_> {
    /// Lets one user after the other write, and another one read at once.
    ///
    /// # Errors
    /// If the tables cannot be created, or a client hangs.
    pub(super) async fn write_and_read(&mut self, writes: usize) -> Result<()> {
        self.create_tables().await?;
        let mut tables = vec![Vec::new(); KINDS.len()];
        for (number, round) in rounds().take(writes) {
            let rows = &mut tables[number];
            let fault = self.write_and_read_once(number, round, rows).await?;
            self.count(KINDS[number].0, fault);
        }
        Ok(())
    }

    fn table(&self, number: usize) -> String {
        format!("{}_{number}", self.tables)
    }

    /// Creates the tables and views. All users read the tables, so that their sessions know old files and columns.
    async fn create_tables(&mut self) -> Result<()> {
        let tables: Vec<String> = (0..KINDS.len()).map(|number| self.table(number)).collect();
        for (table, (_, source, change)) in tables.iter().zip(KINDS) {
            let partitions = match change {
                Change::NewPartition | Change::OldPartition => " PARTITIONED BY (day)",
                _ => "",
            };
            let columns = "(id INT, day INT)";
            let mut statements = vec![format!(
                "CREATE TABLE {table} {columns} USING parquet{partitions}"
            )];
            if source == Source::View {
                let view = source.relation(table);
                statements.push(format!("CREATE VIEW {view} AS SELECT * FROM {table}"));
            }
            self.users[0].write_all(Port::Rest, &statements).await?;
        }
        let users = self.users.iter_mut();
        try_join_all(users.map(|user| user.use_tables(&tables))).await?;
        Ok(())
    }

    /// Returns a description of what was wrong.
    async fn write_and_read_once(
        &mut self,
        number: usize,
        round: usize,
        rows: &mut Vec<Row>,
    ) -> Result<Option<String>> {
        let (_, source, change) = KINDS[number];
        let table = self.table(number);
        let [(writer, by), (reader, at)] = self.seats(round + 5 * number);
        let by = if change == Change::Stream {
            Port::PySpark
        } else {
            by
        };
        let mut expected = rows.clone();
        let statements = change.statements(&table, round, &mut expected);
        let writer = &mut self.users[writer];
        let mut answers = Vec::new();
        for sql in &statements {
            answers.push(writer.write(by, sql).await?);
        }
        if change == Change::Stream {
            let checkpoint = self.folder.path().join(&table);
            answers.push(writer.run(json!(["stream", table, checkpoint])).await?);
        }
        let write = format!("{} wrote by {by:?}: {statements:?}", writer.name);
        if answers.iter().any(|it| !matches!(it, Answer::Rows(_))) {
            return Ok(Some(format!("{write}, with {answers:?}")));
        }
        *rows = expected;

        let at = source.pyspark_action().map_or(at, |_| Port::PySpark);
        let reader = &mut self.users[reader];
        let query = format!("SELECT * FROM {}", source.relation(&table));
        let mut seen = reader.read(at, &query).await?;
        if let Answer::Rows(seen) = &mut seen {
            seen.sort_by_key(|row| row.first().and_then(Value::as_u64));
        }
        let is_right = matches!(&seen, Answer::Rows(seen) if seen == rows);
        let name = &reader.name;
        Ok((!is_right).then(|| format!("{write}; {name} saw by {at:?} {seen:?}, not {rows:?}")))
    }
}

impl User {
    /// Reads all tables by each port, and creates the user's own views.
    async fn use_tables(&mut self, tables: &[String]) -> Result<()> {
        let queries = tables.iter().map(|table| format!("SELECT * FROM {table}"));
        let query = queries.collect::<Vec<_>>().join(" UNION ALL ");
        for port in Port::ALL {
            let seen = self.read(port, &query).await?;
            ensure!(seen == Answer::Rows(Vec::new()), "{seen:?} in new tables");
        }
        for (table, (_, source, _)) in tables.iter().zip(KINDS) {
            let view = source.relation(table);
            if let Some(action) = source.pyspark_action() {
                let created = self.run(json!([action, view, table])).await?;
                ensure!(created == Answer::Rows(Vec::new()), "{created:?}");
            }
            if source == Source::CachedTable {
                let cache = format!("CACHE TABLE {table}");
                self.write_all(Port::Rest, &[cache]).await?;
            }
            if source == Source::TemporaryView {
                let create =
                    format!("CREATE OR REPLACE TEMPORARY VIEW {view} AS SELECT * FROM {table}");
                for port in Port::ALL {
                    self.write_all(port, slice::from_ref(&create)).await?;
                }
            }
        }
        Ok(())
    }
}
