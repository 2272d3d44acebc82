//! The effects of a statement, with their times.

use std::collections::BTreeMap;

use arrow_schema::ArrowError;
use bytes::Bytes;

use super::{Millis, SparkError};
use crate::stub::rows::Table;

/// Small results of a single batch are rendered once and kept. Limit in bytes.
const MAX_CACHED_BYTES: usize = 64 << 10;

/// End of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// The statement succeeds.
    Success,
    /// The statement fails after its rows.
    Failure(SparkError),
    /// The statement runs until it is interrupted.
    Never,
}

/// A batch of rows of a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Batch {
    pub(super) start: u64,
    pub(super) rows: u64,
}

/// Rows that a command writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writes {
    /// Name of the table, in lower case. `None` if no statement reads the table.
    pub table: Option<String>,
    /// Number of rows.
    pub rows: u64,
}

/// The responses of a statement, their times, and its end.
///
/// A query plans, sends its schema, computes, and sends its batches. A command plans, computes,
/// commits what it writes, and only then sends its first response, the schema.
#[derive(Debug, Clone)]
pub struct Script {
    /// The result. `None` if analysis fails before there is a schema.
    pub(super) table: Option<Table>,
    pub(super) batches: Vec<Batch>,
    /// Rows that a command writes. `None` for a query.
    pub(super) writes: Option<Writes>,
    /// Planning time.
    pub(super) plan_ms: Millis,
    /// Time from the end of planning to the first batch, to the commit of a command, or to the end
    /// if there is neither.
    pub(super) delay_ms: Millis,
    /// Time from the commit of a command to its first response.
    pub(super) answer_ms: Millis,
    /// Time from each batch to the next, and from the last batch to the end.
    pub(super) batch_delay_ms: Millis,
    pub(super) ending: Ending,
    /// Size of a batch in bytes, by its number of rows.
    sizes: BTreeMap<u64, u64>,
    rendered: Option<Bytes>,
}

impl Script {
    /// Returns a table in batches of at most `batch_rows` rows, from `parts` partitions.
    #[must_use]
    pub fn table(table: Table, parts: u64, batch_rows: u64) -> Self {
        let batches = cut(table.rows(), parts.max(1), batch_rows.max(1));
        Self::laid_out(Some(table), batches)
    }

    /// Returns a schema, then fails.
    #[must_use]
    pub fn failing(table: Table, error: SparkError) -> Self {
        Self::laid_out(Some(table), Vec::new()).ending(Ending::Failure(error))
    }

    fn laid_out(table: Option<Table>, batches: Vec<Batch>) -> Self {
        let mut script = Self {
            table,
            batches,
            writes: None,
            plan_ms: 0,
            delay_ms: 0,
            answer_ms: 0,
            batch_delay_ms: 0,
            ending: Ending::Success,
            sizes: BTreeMap::new(),
            rendered: None,
        };
        script.measure_batches();
        script
    }

    /// Renders one batch of each length to get its size in bytes.
    fn measure_batches(&mut self) {
        for index in 0..self.batches.len() {
            let rows = self.batches[index].rows;
            if self.sizes.contains_key(&rows) {
                continue;
            }
            let bytes = self.render(index).unwrap_or_default();
            self.sizes.insert(rows, bytes.len() as u64);
            if self.batches.len() == 1 && bytes.len() <= MAX_CACHED_BYTES {
                self.rendered = Some(bytes);
            }
        }
    }

    /// Batch `index` as an Arrow IPC stream. Empty if there is no such batch.
    ///
    /// # Errors
    /// If Arrow cannot write the batch.
    pub fn render(&self, index: usize) -> Result<Bytes, ArrowError> {
        match (&self.rendered, &self.table, self.batches.get(index)) {
            (Some(bytes), _, _) => Ok(bytes.clone()),
            (None, Some(table), Some(batch)) => table.render(batch.start, batch.rows),
            (None, _, _) => Ok(Bytes::new()),
        }
    }

    /// Row count and start offset of batch `index`.
    #[must_use]
    pub fn span(&self, index: usize) -> (u64, u64) {
        self.batches
            .get(index)
            .map_or((0, 0), |batch| (batch.rows, batch.start))
    }

    /// Bytes of batch `index`.
    pub(super) fn batch_bytes(&self, index: usize) -> u64 {
        let rows = self.span(index).0;
        self.sizes.get(&rows).copied().unwrap_or(0)
    }

    /// Fails before there is a schema, like a parser or analyser error.
    #[must_use]
    pub fn refused(error: SparkError) -> Self {
        Self::laid_out(None, Vec::new()).ending(Ending::Failure(error))
    }

    /// The result. `None` if there is never a schema.
    #[must_use]
    pub fn result(&self) -> Option<&Table> {
        self.table.as_ref()
    }

    /// Sets the end.
    #[must_use]
    pub fn ending(mut self, ending: Ending) -> Self {
        self.ending = ending;
        self
    }

    /// Sets the delays before the first batch and after each batch.
    #[must_use]
    pub fn slow(mut self, delay_ms: Millis, batch_delay_ms: Millis) -> Self {
        self.delay_ms = delay_ms;
        self.batch_delay_ms = batch_delay_ms;
        self
    }

    /// Sets the planning time.
    #[must_use]
    pub fn planning(mut self, plan_ms: Millis) -> Self {
        self.plan_ms = plan_ms;
        self
    }

    /// The command that writes this query's rows, and responds `answer_ms` after its commit.
    #[must_use]
    pub fn written(&self, table: Option<String>, answer_ms: Millis) -> Self {
        let rows = self.table.as_ref().map_or(0, Table::rows);
        let mut command = Self::table(Table::nothing(), 1, 1);
        command.writes = Some(Writes { table, rows });
        command.plan_ms = self.plan_ms;
        command.delay_ms = self.delay_ms;
        command.batch_delay_ms = self.batch_delay_ms;
        command.answer_ms = answer_ms;
        command.ending = self.ending.clone();
        command
    }

    /// The script after its jobs are cancelled at the time `after`: it fails with the first job
    /// that has not ended. `None` if all jobs have ended.
    pub(super) fn without_jobs(&self, after: Millis) -> Option<Self> {
        let commits = self.commit_at()?;
        (after < commits).then(|| Self {
            plan_ms: self.plan_ms.max(after),
            delay_ms: 0,
            answer_ms: 0,
            batches: Vec::new(),
            ending: Ending::Failure(SparkError::job_cancelled()),
            ..self.clone()
        })
    }

    /// Time of the schema, from the start. `None` = never.
    pub(super) fn schema_at(&self) -> Option<Millis> {
        self.table.as_ref()?;
        match self.writes {
            None => Some(self.plan_ms),
            Some(_) => self.commit_at().map(|_| self.batch_at(0)),
        }
    }

    /// Time of the commit, from the start. `None` if the statement writes nothing.
    pub(super) fn commit_at(&self) -> Option<Millis> {
        self.writes.as_ref()?;
        match self.ending {
            Ending::Success => Some(self.plan_ms.saturating_add(self.delay_ms)),
            Ending::Failure(_) | Ending::Never => None,
        }
    }

    /// Time of batch `index`, from the start.
    pub(super) fn batch_at(&self, index: usize) -> Millis {
        self.plan_ms
            .saturating_add(self.delay_ms)
            .saturating_add(self.answer_ms)
            .saturating_add(self.batch_delay_ms.saturating_mul(index as u64))
    }

    /// Time of the end, from the start. `None` = never.
    pub(super) fn end_at(&self) -> Option<Millis> {
        match self.ending {
            Ending::Never => None,
            Ending::Success | Ending::Failure(_) => Some(self.batch_at(self.batches.len())),
        }
    }
}

/// Splits rows into batches like Spark: never across partitions, and an empty result is one empty
/// batch.
fn cut(rows: u64, parts: u64, batch_rows: u64) -> Vec<Batch> {
    if rows == 0 {
        return vec![Batch { start: 0, rows: 0 }];
    }
    let mut batches = Vec::new();
    for part in 0..parts {
        let (mut start, end) = (rows * part / parts, rows * (part + 1) / parts);
        while start < end {
            let rows = batch_rows.min(end - start);
            batches.push(Batch { start, rows });
            start += rows;
        }
    }
    batches
}
