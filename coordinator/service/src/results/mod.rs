//! Use cases: read the results of statements.

pub(crate) mod cleaner;
pub(crate) mod follow;
pub(crate) mod memory;
pub(crate) mod read_once;
pub(crate) mod repair;
pub(crate) mod replicas;

use arrow_ipc::writer::StreamWriter;
use arrow_schema::Schema;
use bytes::Bytes;
use libra_proto::registry::{NodeRecord, NodeState, ResultManifest, StatementState};
use libra_proto::secrets::redact_statement;
use libra_proto::spark::DataType;
use libra_proto::types::{JobId, NodeId, SessionId};
use libra_storage::{Column, Page, ReadError, RenderOptions, ResultReader, render};
use prost::Message;

use self::memory::ReaderMemory;
use crate::{Caller, ErrorCode, ResultService, ServiceError, StatementSnapshot};

/// A result that is open for reading.
#[derive(Debug, Clone)]
pub struct OpenResult {
    pub job: JobId,
    /// Reader of the rows; `None` if the statement has no result table.
    pub reader: Option<ResultReader>,
    memory: ReaderMemory,
}

/// Columns and size of a result, which are known without opening it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResultSummary {
    pub schema: Vec<Column>,
    pub row_count: u64,
    /// True if the result was cut, and the query has more rows.
    pub truncated: bool,
}

impl StatementSnapshot {
    /// Returns the columns and the size of the result; `None` unless the statement has succeeded.
    pub fn result_summary(&self) -> Result<Option<ResultSummary>, ServiceError> {
        self.summary_of(self.record.result.as_ref())
    }

    /// Returns the row count of a result that was streamed to one client because it was too large to store.
    pub fn streamed_rows(&self) -> Option<u64> {
        let rows = self.record.result.as_ref().map(|it| it.streamed_rows);
        rows.filter(|rows| *rows > 0)
    }

    /// Like [`Self::result_summary`], for those who do not get the rows: names of columns that may show a secret are hidden.
    pub fn redacted_result_summary(&self) -> Result<Option<ResultSummary>, ServiceError> {
        if self.record.result.is_none() {
            return self.summary_of(None);
        }
        self.summary_of(redact_statement(&self.record).result.as_ref())
    }

    fn summary_of(
        &self,
        manifest: Option<&ResultManifest>,
    ) -> Result<Option<ResultSummary>, ServiceError> {
        if !self.has_result() {
            return Ok(None);
        }
        let Some(manifest) = manifest else {
            return Ok(Some(ResultSummary {
                schema: Vec::new(),
                row_count: 0,
                truncated: false,
            }));
        };
        let schema = DataType::decode(manifest.schema.as_slice());
        let schema = schema.map_err(|error| {
            ServiceError::internal(format!("schema of {} in the registry: {error}", self.job()))
        })?;
        Ok(Some(ResultSummary {
            schema: render::columns(&render::fields(schema)),
            row_count: self.streamed_rows().unwrap_or(manifest.rows),
            truncated: manifest.truncated && self.streamed_rows().is_none(),
        }))
    }
}

impl ResultService {
    /// Opens the result of a statement.
    ///
    /// # Errors
    /// When there is no such statement, it has not ended or has no result, the result cannot be
    /// read, or there is no leader.
    pub async fn result(
        &self,
        caller: &Caller,
        job: JobId,
        session: Option<&SessionId>,
    ) -> Result<OpenResult, ServiceError> {
        let found = self.statements.statement(caller, job, session).await?;
        self.open_result(caller, &found).await
    }

    /// Returns the ids of the nodes that can serve a result, for display. Small results are in the registry, so all
    /// nodes can serve them.
    pub fn replicas(&self, result: &ResultManifest) -> Vec<u64> {
        self.core.view(|registry| {
            let nodes = registry.nodes().filter(|node| holds_result(node, result));
            nodes.map(|node| node.node_id).collect()
        })
    }

    /// Returns the Flight SQL addresses from which a client can read a result. This node comes first, because it can
    /// fetch the result from other nodes if necessary. The other nodes that hold the result follow. Without a result,
    /// returns the addresses of all nodes.
    ///
    /// `called` is the address at which the client has reached this node. If this is not the node's advertised
    /// address, the list is empty, because the client can perhaps not reach the advertised addresses of the other
    /// nodes either. The list is also empty if it would contain only this node.
    pub fn flight_addresses(
        &self,
        result: Option<&ResultManifest>,
        called: Option<&str>,
    ) -> Vec<String> {
        let me = self.core.options.node_id.0;
        let address = |node: &NodeRecord| Some(node.flight.split_once("://")?.1.to_owned());
        self.core.view(|registry| {
            let here = registry.node(NodeId(me)).and_then(address);
            let is_reached = here
                .zip(called)
                .is_some_and(|(here, called)| here.eq_ignore_ascii_case(called));
            let is_place = |node: &&NodeRecord| {
                let serves = !node.flight.is_empty() && node.state() != NodeState::Down;
                let is_here = node.node_id == me;
                serves && (is_here || result.is_none_or(|result| holds_result(node, result)))
            };
            let mut places: Vec<_> = registry.nodes().filter(is_place).collect();
            if !is_reached || places.len() < 2 {
                return Vec::new();
            }
            places.sort_by_key(|node| node.node_id != me);
            places.into_iter().map(|node| node.flight.clone()).collect()
        })
    }

    /// Opens the result of a statement that the caller has already read, for example with [`crate::StatementService::statement`].
    ///
    /// # Errors
    /// When the caller may not read the result, the statement has not ended or has no result, or the result cannot be
    /// read.
    pub async fn open_result(
        &self,
        caller: &Caller,
        found: &StatementSnapshot,
    ) -> Result<OpenResult, ServiceError> {
        caller.may_read_result(found)?;
        let opened = self.open(found, self.reader_memory(caller)).await?;
        self.core.audit_result_read(caller, found);
        Ok(opened)
    }

    fn reader_memory(&self, caller: &Caller) -> ReaderMemory {
        ReaderMemory::of(&self.core.holder(caller.identity()))
    }

    /// Like [`Self::open_result`], but does not check the caller's privileges.
    async fn open(
        &self,
        found: &StatementSnapshot,
        memory: ReaderMemory,
    ) -> Result<OpenResult, ServiceError> {
        let job = found.job();
        let state = found.record.state();
        if !state.has_ended() {
            let state = state.label();
            let message = format!(
                "statement `{job}` is still {state}: its result is available once it has ended"
            );
            return Err(ServiceError::new(ErrorCode::StatementNotFinished, message));
        }
        if found.record.forwarded.is_some() && state == StatementState::Succeeded {
            let message = format!(
                "the result of `{job}` was streamed to a Spark Connect client and not stored"
            );
            return Err(ServiceError::new(ErrorCode::ResultNotKept, message));
        }
        if !found.has_result() {
            let error = found.record.error.as_ref();
            let why = error.map(|error| format!(": {}", error.error_class));
            let why = why.unwrap_or_default();
            let message =
                if state == StatementState::Cancelled && !found.record.is_cancelled_by_its_user() {
                    format!("statement `{job}` {}", found.record.cancellation())
                } else {
                    format!("statement `{job}` is {}{why}", state.label())
                };
            let message = found.record.written().appended_to(&message);
            return Err(ServiceError::new(ErrorCode::StatementFailed, message));
        }
        if found.streamed_rows().is_some() {
            return Err(already_read(job));
        }
        let reader = match found.stored_result() {
            None => None,
            Some(_) if found.is_past => {
                let message = format!(
                    "the result of `{job}` was deleted (libra.results.retention-minutes and retention-statements)"
                );
                return Err(ServiceError::new(ErrorCode::ResultExpired, message));
            }
            // After a restore from a backup, no node has the result.
            Some((_, manifest)) if manifest.replicas.is_empty() && manifest.inline.is_empty() => {
                return Err(lost(job));
            }
            Some((stored_by, manifest)) => {
                let opened = self.core.results.reader(stored_by, manifest).await;
                let reader = opened.map_err(|error| unreadable(job, error))?;
                memory.reserve(reader.stream_bytes()).await?;
                Some(reader.keeping(memory.0.clone()))
            }
        };
        Ok(OpenResult {
            job,
            reader,
            memory,
        })
    }
}

impl OpenResult {
    /// Renders up to `limit` rows from `offset` on. `None` if the statement has no result table.
    ///
    /// # Errors
    /// When the node has no memory for the page, or the result cannot be read.
    pub async fn page(
        &self,
        offset: u64,
        limit: u64,
        options: RenderOptions,
    ) -> Result<Option<Page>, ServiceError> {
        let Some(reader) = &self.reader else {
            return Ok(None);
        };
        self.memory.reserve(reader.page_bytes(limit)).await?;
        let page = reader.page(offset, limit, options).await;
        page.map(Some).map_err(|error| unreadable(self.job, error))
    }

    /// Checks a download, whose format has no place to say that rows are missing.
    ///
    /// # Errors
    /// Fails if the result is truncated and `accepts_cut` is false.
    pub fn require_rows(&self, accepts_cut: bool) -> Result<(), ServiceError> {
        match self
            .reader
            .as_ref()
            .filter(|it| it.is_truncated() && !accepts_cut)
        {
            None => Ok(()),
            Some(reader) => {
                let (job, rows) = (self.job, reader.row_count());
                let message = format!(
                    "only the first {rows} rows of `{job}` are stored. Run the query again without maxRows, or ask for \
                     these rows with limit={rows}"
                );
                Err(ServiceError::new(ErrorCode::ResultNotKept, message))
            }
        }
    }

    /// An Arrow stream without columns and rows.
    pub fn empty_arrow() -> Result<Bytes, ServiceError> {
        let failed = |error: arrow_schema::ArrowError| ServiceError::internal(error);
        let mut writer = StreamWriter::try_new(Vec::new(), &Schema::empty()).map_err(failed)?;
        writer.finish().map_err(failed)?;
        writer.into_inner().map(Bytes::from).map_err(failed)
    }
}

/// Whether a node can serve a result: it has the file, or the result is in the registry.
fn holds_result(node: &NodeRecord, result: &ResultManifest) -> bool {
    let mut replicas = result.replicas.iter();
    !result.inline.is_empty()
        || replicas.any(|it| it.node_id == node.node_id && it.store_uuid == node.store_uuid)
}

/// The error for a result that no node holds any more.
fn lost(job: JobId) -> ServiceError {
    let message = format!("LIBRA_RESULT_LOST: no node holds the stored result of `{job}` any more");
    ServiceError::new(ErrorCode::ResultLost, message)
}

/// Converts an error of reading a result into the error for the client: the result is lost, or cannot be read now.
pub fn unreadable(job: JobId, error: ReadError) -> ServiceError {
    match error {
        ReadError::NotHere { .. } | ReadError::Damaged { .. } | ReadError::Io { .. } => {
            let message = format!("the stored result of `{job}` cannot be read now");
            ServiceError {
                cause: Some(error.to_string()),
                ..ServiceError::new(ErrorCode::ResultUnavailable, message)
            }
        }
        ReadError::Gone { .. } => lost(job),
        ReadError::ExceedsFormat { .. } => {
            ServiceError::new(ErrorCode::NotAcceptable, error.to_string())
        }
        ReadError::Unreadable { .. } => {
            ServiceError::new(ErrorCode::ResultLost, format!("LIBRA_RESULT_LOST: {error}"))
        }
    }
}

/// The error for a client that cannot read all rows of a large result, because a client has already read them, or
/// because the coordinator that received them from Spark has died.
pub fn already_read(job: JobId) -> ServiceError {
    let message = format!(
        "the result of {job} exceeds libra.results.max-rows or max-bytes, so it can be read only once and cannot be \
         resumed. Run the query again, and read all rows from one coordinator without long pauses"
    );
    ServiceError::new(ErrorCode::ResultNotKept, message)
}
