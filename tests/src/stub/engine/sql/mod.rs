//! Compiles SQL text to a [`Script`]. Supports the SQL of our tests, and the stub's own directives.
//!
//! `/* stub: rows=100000 row_bytes=100 batch_rows=1000 delay_ms=10000 error=DIVIDE_BY_ZERO */`
//! in front of a statement defines its effects, and the rest is ignored. Without a directive, the
//! stub understands literals, `range`, `repeat`, sleeping with `reflect`, `raise_error`, `SET`,
//! views and tables. Any other statement returns one row of text.
//!
//! **Invariant:** this module is pure and has no access to sessions. The engine adds what depends
//! on a session.

mod directive;
mod select;
mod text;

use std::sync::Arc;

pub(super) use directive::probe;
pub use select::ReadTable;

use super::{Script, SparkError};
use crate::stub::rows::{Column, Content, Table};

/// A compiled statement: a script, or a statement that needs its session.
#[derive(Debug, Clone)]
pub enum Statement {
    /// A complete script.
    Run(Arc<Script>),
    /// `SET key`.
    ReadConf(String),
    /// `SET key=value`.
    SetConf(String, String),
    /// `USE schema`.
    Use(String),
    /// Reads a table or view.
    ReadTable(ReadTable),
    /// Creates a temporary view.
    CreateView {
        /// Its name, in lower case.
        name: String,
        /// The statement behind the view.
        body: Box<Statement>,
    },
    /// Drops a table or view.
    Drop(String),
}

impl Statement {
    fn run(script: Script) -> Self {
        Self::Run(Arc::new(script))
    }
}

/// Compiles a statement. Never fails: the script of an invalid statement returns Spark's error.
#[must_use]
pub fn compile(sql: &str) -> Statement {
    if let Some(script) = directive::script(sql) {
        return Statement::run(script);
    }
    match statement(sql) {
        Ok(statement) => statement,
        Err(error) => Statement::run(Script::refused(error)),
    }
}

fn statement(sql: &str) -> Result<Statement, SparkError> {
    if sql.trim().is_empty() {
        return Err(SparkError::empty_statement());
    }
    let plain = text::without_comments(sql);
    let plain = plain.strip_suffix(';').unwrap_or(&plain).trim();
    let first = plain
        .split(|c: char| !c.is_alphanumeric())
        .next()
        .unwrap_or("");
    let rest = plain[first.len()..].trim();
    let keyword = first.to_ascii_uppercase();
    if keyword != "BEGIN" && !text::positions(plain, ";").is_empty() {
        return Err(SparkError::parse("';'"));
    }
    Ok(match keyword.as_str() {
        "SELECT" => select::compile(sql, rest),
        "SET" => set(rest),
        "CREATE" => create(sql, rest),
        "DROP" => Statement::Drop(last_word(rest)),
        "BEGIN" => block(rest),
        "INSERT" => insert(rest),
        "USE" => Statement::Use(last_word(rest)),
        "ALTER" | "REFRESH" | "CACHE" | "UNCACHE" | "TRUNCATE" | "DELETE" | "UPDATE" | "MERGE"
        | "ANALYZE" | "RESET" | "CLEAR" | "DECLARE" => nothing(),
        "SHOW" | "DESCRIBE" | "DESC" | "EXPLAIN" | "VALUES" | "WITH" | "FROM" | "TABLE" => {
            one_text(plain)
        }
        _ => return Err(SparkError::parse(&format!("'{first}'"))),
    })
}

fn set(rest: &str) -> Statement {
    match rest.split_once('=') {
        Some((key, value)) => Statement::SetConf(key.trim().into(), value.trim().into()),
        None => Statement::ReadConf(rest.into()),
    }
}

fn create(sql: &str, rest: &str) -> Statement {
    let body = text::positions(rest, "AS").first().copied();
    let head = &rest[..body.unwrap_or(rest.len())];
    let words: Vec<String> = head.split_whitespace().map(str::to_lowercase).collect();
    let Some(kind) = words
        .iter()
        .position(|word| word == "view" || word == "table")
    else {
        return nothing();
    };
    let skipped = ["if", "not", "exists"];
    let name = words[kind + 1..]
        .iter()
        .find(|word| !skipped.contains(&word.as_str()))
        .map(|word| word.split('(').next().unwrap_or(word).to_owned())
        .unwrap_or_default();
    match body {
        Some(at) if words[kind] == "view" => {
            let query = rest[at + 2..].trim();
            let body = statement(query).unwrap_or_else(|_| one_text(sql));
            Statement::CreateView {
                name,
                body: Box::new(body),
            }
        }
        Some(at) => written(&rest[at + 2..], name),
        None if words[kind] == "view" => nothing(),
        None => Statement::run(Script::table(Table::nothing(), 1, 1).written(Some(name), 0)),
    }
}

/// `INSERT INTO name …`, with `SELECT` or `VALUES`.
fn insert(rest: &str) -> Statement {
    let query = ["SELECT", "VALUES"]
        .iter()
        .flat_map(|word| text::positions(rest, word));
    let Some(at) = query.min() else {
        return Statement::run(Script::refused(SparkError::parse("end of input")));
    };
    let skipped = ["into", "overwrite", "table"];
    let mut words = rest[..at].split_whitespace().map(str::to_lowercase);
    let name = words.find(|word| !skipped.contains(&word.as_str()));
    let name = name.unwrap_or_default();
    written(&rest[at..], name.split('(').next().unwrap_or("").to_owned())
}

/// `BEGIN …; …; END`: writes the rows of the first writing statement, and takes as long as all
/// statements.
fn block(rest: &str) -> Statement {
    let mut all: Option<Script> = None;
    for part in text::split(rest, ";") {
        let Ok(Statement::Run(script)) = statement(part) else {
            continue;
        };
        match &mut all {
            None if script.writes.is_some() => all = Some(Script::clone(&script)),
            None => {}
            Some(all) => all.answer_ms += script.plan_ms + script.delay_ms + script.answer_ms,
        }
    }
    all.map_or_else(nothing, Statement::run)
}

/// The command that writes the rows of a query. Ignores the real number of rows in tables and
/// views.
fn written(query: &str, table: String) -> Statement {
    let query = query.trim();
    let rows = match query.split_at_checked("VALUES".len()) {
        Some((word, tuples)) if word.eq_ignore_ascii_case("VALUES") => {
            let tuples = text::split(tuples, ",").len();
            let columns = Vec::new();
            Script::table(Table::new(columns, tuples as u64), 1, u64::MAX)
        }
        _ => match statement(query) {
            Ok(Statement::Run(script)) => Script::clone(&script),
            Ok(_) => Script::table(Table::nothing(), 1, 1),
            Err(error) => Script::refused(error),
        },
    };
    Statement::run(rows.written(Some(table), 0))
}

fn last_word(rest: &str) -> String {
    rest.split_whitespace()
        .next_back()
        .unwrap_or("")
        .to_lowercase()
}

pub(super) fn nothing() -> Statement {
    Statement::run(Script::table(Table::nothing(), 1, 1))
}

/// One row with key and value, the result of `SET`.
pub(super) fn key_value(key: &str, value: &str) -> Script {
    let columns = vec![
        Column::new("key", Content::Text(key.into())),
        Column::new("value", Content::Text(value.into())),
    ];
    Script::table(Table::new(columns, 1), 1, 1)
}

fn one_text(text: &str) -> Statement {
    let columns = vec![Column::new("result", Content::Text(text.into()))];
    Statement::run(Script::table(Table::new(columns, 1), 1, 1))
}
