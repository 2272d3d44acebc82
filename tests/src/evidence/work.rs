//! The statements that clients submit, in the SQL of the server behind Libra, with their expected
//! ends.
//!
//! **Invariant:** every statement contains a unique marker, which identifies its executions.

use anyhow::{Context, Result, ensure};
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_ipc::reader::StreamReader;
use serde::{Deserialize, Serialize};

use crate::harness::Marker;
use crate::rng::Rng;

/// Rows written by a `Writing` statement.
const WRITTEN_ROWS: u64 = 25;

/// SQL dialect of the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// The stub's SQL, with directives.
    Stub,
    /// Spark's SQL.
    Spark,
}

/// Kind of a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    Short,
    Rows,
    Big,
    Slow,
    Failing,
    Cancelled,
    /// Writes rows, and may be cancelled at any time.
    Writing,
}

impl Kind {
    fn draw(dialect: Dialect, rng: &mut Rng) -> Self {
        match rng.below(100) {
            0..35 => Self::Short,
            35..52 => Self::Rows,
            52..60 => Self::Big,
            60..70 => Self::Slow,
            70..78 => Self::Failing,
            78..88 => Self::Cancelled,
            // Only the stub records the written rows.
            _ if dialect == Dialect::Spark => Self::Slow,
            _ => Self::Writing,
        }
    }
}

/// Expected end of a statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExpectedEnd {
    /// `succeeded`, with exactly these rows.
    Rows(Rows),
    /// `failed`, with this error class.
    Error(String),
    /// `cancelled`, after a cancel request.
    Stop,
    /// Writes this number of rows or none, and the reported state must match.
    Written(u64),
}

/// Expected rows with two columns: consecutive ids, and the same text in every row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rows {
    pub(crate) first: u64,
    pub(crate) count: u64,
    /// Length of the text, which is all `x`. `None` = not checked.
    payload: Option<usize>,
}

/// A statement that a client wants to run exactly once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Work {
    pub(crate) kind: Kind,
    pub(crate) marker: Marker,
    pub(crate) code: String,
    /// The Idempotency-Key. With a key, clients repeat the submit until there is a response.
    pub(crate) key: Option<String>,
    /// Pool named in the request, if any.
    pub(crate) pool: Option<String>,
    pub(crate) timeout_seconds: Option<u32>,
    pub(crate) wants: ExpectedEnd,
}

/// Shape of a result: number of rows, bytes of text in each row, rows in a batch.
struct Shape(u64, usize, u64);

impl Work {
    pub(crate) fn draw(dialect: Dialect, rng: &mut Rng) -> Self {
        let kind = Kind::draw(dialect, rng);
        let marker = Marker::new();
        // Only a cancel ends these statements, so the client must learn their job ids.
        let key = rng.below(10) < 4 || kind == Kind::Cancelled;
        let (code, wants) = match dialect {
            Dialect::Stub => on_stub(kind, marker, rng),
            Dialect::Spark => on_spark(kind, marker),
        };
        let timed = kind == Kind::Writing && rng.once_in(4);
        Self {
            kind,
            marker,
            code,
            key: key.then(|| format!("key-{marker}")),
            pool: None,
            timeout_seconds: timed.then_some(1),
            wants,
        }
    }

    /// A probe of a session's availability: returns one row after `millis` ms, and has a key.
    pub(crate) fn probe(dialect: Dialect, millis: u64) -> Self {
        let marker = Marker::new();
        let (code, wants) = match dialect {
            Dialect::Stub => (
                format!("/* stub: rows=1 row_bytes=4 delay_ms={millis} */ SELECT {marker}"),
                wants(Kind::Short, "", 0),
            ),
            Dialect::Spark => on_spark(Kind::Short, marker),
        };
        Self {
            kind: Kind::Short,
            marker,
            code,
            key: Some(format!("key-{marker}")),
            pool: None,
            timeout_seconds: None,
            wants,
        }
    }

    /// Submits the statement to a pool.
    pub(crate) fn in_pool(mut self, pool: &str) -> Self {
        self.pool = Some(pool.to_owned());
        self
    }
}

fn shape(kind: Kind) -> Shape {
    match kind {
        Kind::Rows => Shape(300, 40, 100),
        Kind::Big => Shape(12_000, 250, 1_000),
        Kind::Short | Kind::Slow | Kind::Failing | Kind::Cancelled | Kind::Writing => {
            Shape(1, 4, 1)
        }
    }
}

/// A writing command with random durations of all its phases: planning, running, committed without
/// a response, and responding. Some run until after the first progress report.
fn writing(marker: Marker, rng: &mut Rng) -> (String, ExpectedEnd) {
    let (plan, answer, end) = (rng.below(200), rng.below(80), rng.below(80));
    let works = if rng.once_in(4) {
        2_500
    } else {
        rng.below(700)
    };
    let code = format!(
        "/* stub: writes={WRITTEN_ROWS} plan_ms={plan} delay_ms={works} answer_ms={answer} \
         batch_delay_ms={end} */ INSERT INTO t SELECT {marker}"
    );
    (code, ExpectedEnd::Written(WRITTEN_ROWS))
}

fn on_stub(kind: Kind, marker: Marker, rng: &mut Rng) -> (String, ExpectedEnd) {
    let Shape(count, payload, batch) = shape(kind);
    let does = match kind {
        Kind::Short => " probe=small probe_ms=50",
        Kind::Rows => " probe=small delay_ms=20",
        Kind::Big => " batch_delay_ms=15",
        Kind::Slow if rng.once_in(3) => " probe=small gives_up delay_ms=1200",
        Kind::Slow => " probe_ms=300 delay_ms=1200",
        Kind::Failing => " probe=small delay_ms=30 error=DIVIDE_BY_ZERO",
        Kind::Cancelled => " delay_ms=30000",
        Kind::Writing => return writing(marker, rng),
    };
    let code = format!(
        "/* stub: rows={count} row_bytes={payload} batch_rows={batch}{does} */ SELECT {marker}"
    );
    (code, wants(kind, "DIVIDE_BY_ZERO", 0))
}

fn on_spark(kind: Kind, marker: Marker) -> (String, ExpectedEnd) {
    let Shape(count, payload, _) = shape(kind);
    let first = marker.number();
    let code = match kind {
        Kind::Slow | Kind::Writing => marker.sleeping(1_200),
        Kind::Cancelled => marker.sleeping(30_000),
        Kind::Failing => format!("SELECT raise_error('x') FROM {}", marker.relation()),
        Kind::Short | Kind::Rows | Kind::Big => {
            let end = first + count;
            format!("SELECT id, repeat('x', {payload}) AS payload FROM range({first}, {end}, 1, 1)")
        }
    };
    (code, wants(kind, "USER_RAISED_EXCEPTION", first))
}

fn wants(kind: Kind, error: &str, first: u64) -> ExpectedEnd {
    let Shape(count, payload, _) = shape(kind);
    match kind {
        Kind::Failing => ExpectedEnd::Error(error.to_owned()),
        Kind::Cancelled => ExpectedEnd::Stop,
        Kind::Writing => ExpectedEnd::Written(WRITTEN_ROWS),
        Kind::Slow => ExpectedEnd::Rows(Rows {
            first,
            count,
            payload: None,
        }),
        Kind::Short | Kind::Rows | Kind::Big => ExpectedEnd::Rows(Rows {
            first,
            count,
            payload: Some(payload),
        }),
    }
}

impl Rows {
    /// Checks a downloaded result row by row.
    ///
    /// # Errors
    /// If the data is not an Arrow IPC stream, or has other rows. The error names the first wrong
    /// row.
    pub(crate) fn check(&self, arrow: &[u8]) -> Result<()> {
        let mut expected = self.first..self.first + self.count;
        let text = self.payload.map(|length| "x".repeat(length));
        for batch in StreamReader::try_new(arrow, None)? {
            let batch = batch?;
            let ids = batch.column(0).as_primitive_opt::<Int64Type>();
            for id in ids.context("the first column is no BIGINT")?.values() {
                let wanted = expected.next().context("more rows than wanted")?;
                ensure!(
                    u64::try_from(*id) == Ok(wanted),
                    "row {id} instead of {wanted}"
                );
            }
            if let Some(text) = &text {
                let texts = batch.column(1).as_string_opt::<i32>();
                let texts = texts.context("the second column is no STRING")?;
                let same = texts.iter().all(|found| found == Some(text));
                ensure!(same, "the second column holds something else");
            }
        }
        let missing = expected.count();
        ensure!(missing == 0, "{missing} rows are missing at the end");
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stub::rows::{Column, Content, Table};

    fn rendered(first: i64, rows: u64, text: &str) -> Vec<u8> {
        let columns = vec![
            Column::new(
                "id",
                Content::Sequence {
                    start: first,
                    step: 1,
                },
            ),
            Column::new("payload", Content::Text(text.into())),
        ];
        Table::new(columns, rows).render(0, rows).unwrap().to_vec()
    }

    #[test]
    fn a_result_is_rejected_if_its_rows_are_not_as_expected() {
        let rows = Rows {
            first: 5,
            count: 3,
            payload: Some(2),
        };
        assert!(rows.check(&rendered(5, 3, "xx")).is_ok());
        for wrong in [
            rendered(5, 2, "xx"),
            rendered(5, 4, "xx"),
            rendered(6, 3, "xx"),
            rendered(5, 3, "xy"),
            b"no arrow".to_vec(),
        ] {
            assert!(rows.check(&wrong).is_err());
        }
    }
}
