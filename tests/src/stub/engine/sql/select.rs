//! The subset of `SELECT` that tests use: literals, `range`, sleeping, failing.

use super::super::{Millis, Script, SparkError};
use super::Statement;
use super::text::{call, positions, split, unquoted};
use crate::stub::rows::{Column, Content, Table};

/// Rows of a batch, `spark.sql.execution.arrow.maxRecordsPerBatch`.
const BATCH_ROWS: u64 = 10_000;
/// Default number of partitions of `range`.
const PARTITIONS: u64 = 2;

#[derive(Debug, Clone, Copy)]
struct Range {
    start: i64,
    step: i64,
    rows: u64,
    parts: u64,
}

const ONE_ROW: Range = Range {
    start: 0,
    step: 1,
    rows: 1,
    parts: 1,
};

#[derive(Debug, Default)]
struct Select {
    columns: Vec<Column>,
    delay_ms: Millis,
    error: Option<SparkError>,
    aggregated: bool,
}

/// A `SELECT` from a table or view.
#[derive(Debug, Clone)]
pub struct ReadTable {
    /// Name as written in the statement.
    name: String,
    sql: String,
    items: String,
}

impl ReadTable {
    /// Its name, in lower case.
    #[must_use]
    pub fn name(&self) -> String {
        self.name.to_lowercase()
    }

    /// The script for a table with this many rows.
    #[must_use]
    pub fn script(&self, rows: u64) -> Script {
        let rows = Range { rows, ..ONE_ROW };
        select(&self.items, rows)
    }

    /// The error if the table does not exist.
    #[must_use]
    pub fn missing(&self) -> SparkError {
        SparkError::table_not_found(&self.name, &self.sql)
    }
}

/// Compiles the text after `SELECT`.
pub(super) fn compile(sql: &str, body: &str) -> Statement {
    let from = positions(body, "FROM").first().copied();
    let (items, source) = match from {
        Some(at) => (&body[..at], body[at + 4..].trim()),
        None => (body, ""),
    };
    if source.is_empty() {
        return Statement::run(select(items, ONE_ROW));
    }
    let filter = positions(source, "WHERE").first().copied();
    let relation = &source[..filter.unwrap_or(source.len())];
    let relation = relation.split(" AS ").next().unwrap_or("").trim();
    if let Some(arguments) = call(relation, "range") {
        let Some(range) = range(&arguments) else {
            return Statement::run(Script::refused(SparkError::parse("'range'")));
        };
        return Statement::run(select(items, range));
    }
    let name = relation.split_whitespace().next().unwrap_or("");
    Statement::ReadTable(ReadTable {
        name: name.to_owned(),
        sql: sql.to_owned(),
        items: items.to_owned(),
    })
}

fn range(arguments: &[&str]) -> Option<Range> {
    let numbers = arguments
        .iter()
        .map(|argument| argument.parse::<i64>().ok())
        .collect::<Option<Vec<_>>>()?;
    let (start, end, step, parts) = match numbers.as_slice() {
        [end] => (0, *end, 1, PARTITIONS),
        [start, end] => (*start, *end, 1, PARTITIONS),
        [start, end, step] => (*start, *end, *step, PARTITIONS),
        [start, end, step, parts] => (*start, *end, *step, u64::try_from(*parts).ok()?),
        _ => return None,
    };
    let span = u64::try_from(end.checked_sub(start)?).unwrap_or(0);
    Some(Range {
        start,
        step,
        rows: span.div_ceil(u64::try_from(step).ok().filter(|step| *step > 0)?),
        parts,
    })
}

fn select(items: &str, range: Range) -> Script {
    let mut select = Select::default();
    for item in split(items, ",") {
        select.take(item, range);
    }
    let rows = if select.aggregated { 1 } else { range.rows };
    let table = Table::new(select.columns, rows);
    let delay_ms = select.delay_ms;
    if let Some(error) = select.error {
        return Script::failing(table, error).slow(delay_ms, 0);
    }
    let parts = if select.aggregated { 1 } else { range.parts };
    Script::table(table, parts, BATCH_ROWS).slow(delay_ms, 0)
}

impl Select {
    fn take(&mut self, item: &str, range: Range) {
        let (expression, alias) = match positions(item, "AS").last() {
            Some(at) => (item[..*at].trim(), Some(item[at + 2..].trim())),
            None => (item, None),
        };
        let content = self.content(expression, range);
        let name = alias.unwrap_or(if expression == "*" { "id" } else { expression });
        self.columns.push(Column::new(name, content));
    }

    fn content(&mut self, expression: &str, range: Range) -> Content {
        if expression == "*" || expression.eq_ignore_ascii_case("id") {
            return Content::Sequence {
                start: range.start,
                step: range.step,
            };
        }
        if let Some(content) = literal(expression) {
            return content;
        }
        if expression.ends_with("/0") {
            self.error = Some(SparkError::divide_by_zero());
            return Content::Long(0);
        }
        self.called(expression, range)
    }

    fn called(&mut self, expression: &str, range: Range) -> Content {
        if let Some(arguments) = call(expression, "repeat")
            && let [text, times] = arguments.as_slice()
            && let (Some(text), Ok(times)) = (unquoted(text), times.parse())
        {
            return Content::Text(text.repeat(times));
        }
        if let Some(arguments) = call(expression, "raise_error") {
            let argument = arguments.first().map_or("", |text| text);
            let text = match self.content(argument, range) {
                Content::Text(text) => text,
                _ => argument.into(),
            };
            self.error = Some(SparkError::user_raised(&text));
            return Content::Text(text);
        }
        if let Some(arguments) = call(expression, "reflect") {
            let slept = arguments
                .last()
                .and_then(|last| call(last, "bigint")?.first()?.parse::<Millis>().ok());
            self.delay_ms += slept.unwrap_or(0);
            return Content::Text("null".into());
        }
        let aggregates = ["count", "sum", "avg", "min", "max"];
        if aggregates
            .iter()
            .any(|name| call(expression, name).is_some())
        {
            self.aggregated = true;
            return Content::Long(i64::try_from(range.rows).unwrap_or(i64::MAX));
        }
        Content::Text(expression.into())
    }
}

fn literal(expression: &str) -> Option<Content> {
    if let Ok(value) = expression.parse() {
        return Some(Content::Int(value));
    }
    if let Ok(value) = expression.parse() {
        return Some(Content::Long(value));
    }
    unquoted(expression).map(|text| Content::Text(text.into()))
}
