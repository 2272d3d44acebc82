//! Statements with a directive for the stub: `/* stub: rows=… delay_ms=… error=… */`.

use super::super::long_work::GIVES_UP;
use super::super::{Ending, Millis, Script, SparkError};
use crate::stub::rows::{Column, Content, Table};

/// The parsed directive.
#[derive(Default)]
struct Directive {
    rows: u64,
    row_bytes: usize,
    batch_rows: u64,
    writes: Option<u64>,
    plan_ms: Millis,
    delay_ms: Millis,
    answer_ms: Millis,
    batch_delay_ms: Millis,
    error: Option<String>,
    hang: bool,
    verdict: Option<&'static str>,
    probe_ms: Millis,
}

const ALLOWED: &str = "rows=N, row_bytes=N, batch_rows=N, writes=N, plan_ms=N, delay_ms=N, \
                       answer_ms=N, batch_delay_ms=N, error=CLASS, hang, probe=small, probe=unknown, probe_ms=N, \
                       gives_up";

/// The script of a statement that begins with a directive. `None` for other statements.
pub(super) fn script(sql: &str) -> Option<Script> {
    Some(match parse(body(sql)?) {
        Ok(directive) => directive.script(),
        Err(error) => Script::refused(error),
    })
}

/// The verdict of a statement's probe, and the time that the probe takes. Without a directive, no statement is small.
pub(in crate::stub::engine) fn probe(sql: &str) -> (&'static str, Millis) {
    let directive = body(sql).and_then(|it| parse(it).ok()).unwrap_or_default();
    (directive.verdict.unwrap_or("not-small"), directive.probe_ms)
}

fn body(sql: &str) -> Option<&str> {
    let body = sql.trim_start().strip_prefix("/*")?.trim_start();
    let body = body.strip_prefix("stub:")?;
    Some(&body[..body.find("*/")?])
}

fn parse(body: &str) -> Result<Directive, SparkError> {
    let mut directive = Directive {
        rows: 1,
        row_bytes: 8,
        batch_rows: 1_000,
        ..Directive::default()
    };
    for word in body.split_whitespace() {
        directive.take(word)?;
    }
    Ok(directive)
}

impl Directive {
    fn take(&mut self, word: &str) -> Result<(), SparkError> {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        match key {
            "rows" => self.rows = number(word, value)?,
            "row_bytes" => self.row_bytes = number(word, value)?,
            "batch_rows" => self.batch_rows = number(word, value)?,
            "writes" => self.writes = Some(number(word, value)?),
            "plan_ms" => self.plan_ms = number(word, value)?,
            "answer_ms" => self.answer_ms = number(word, value)?,
            "delay_ms" => self.delay_ms = number(word, value)?,
            "batch_delay_ms" => self.batch_delay_ms = number(word, value)?,
            "error" => self.error = Some(value.into()),
            "probe" if value == "small" => self.verdict = Some("small"),
            "probe" if value == "unknown" => self.verdict = Some("unknown"),
            "probe_ms" => self.probe_ms = number(word, value)?,
            "hang" => self.hang = true,
            GIVES_UP => {}
            _ => return Err(bad(word)),
        }
        Ok(())
    }

    fn script(self) -> Script {
        let ending = match self.error {
            _ if self.hang => Ending::Never,
            Some(class) => Ending::Failure(SparkError::new(&class, "asked for", "XXKST")),
            None => Ending::Success,
        };
        let query = match self.writes {
            Some(rows) => Script::table(Table::new(Vec::new(), rows), 1, rows),
            None => {
                let columns = vec![
                    Column::new("id", Content::Sequence { start: 0, step: 1 }),
                    Column::new("payload", Content::Text("x".repeat(self.row_bytes))),
                ];
                Script::table(Table::new(columns, self.rows), 1, self.batch_rows)
            }
        };
        let query = query
            .planning(self.plan_ms)
            .slow(self.delay_ms, self.batch_delay_ms)
            .ending(ending);
        match self.writes {
            Some(_) => query.written(None, self.answer_ms),
            None => query,
        }
    }
}

fn number<T: std::str::FromStr>(word: &str, value: &str) -> Result<T, SparkError> {
    value.parse().map_err(|_| bad(word))
}

fn bad(word: &str) -> SparkError {
    SparkError::new(
        "STUB_BAD_DIRECTIVE",
        &format!("stub directive {word:?} is not one of: {ALLOWED}"),
        "42000",
    )
}
