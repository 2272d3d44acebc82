//! Runs queries, and sends their results.

use std::ops::Range;
use std::time::Duration;

use arrow_flight::sql::{ProstMessageExt as _, TicketStatementQuery};
use arrow_flight::{
    FlightData, FlightDescriptor, FlightEndpoint, FlightInfo, Location, PollInfo, Ticket,
};
use arrow_ipc::convert::try_schema_from_ipc_buffer;
use arrow_schema::Schema;
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use libra_api::SubmitRequest;
use libra_middleware::Failure;
use libra_proto::registry::StatementSource;
use libra_proto::sql::classify;
use libra_proto::types::{CLIENT_IS_GONE, ErrorClass, JobId};
use libra_service::{
    Client, ErrorCode, OpenResult, ServiceError, StatementSnapshot, Submission, already_read,
    unreadable,
};
use libra_storage::{Column, RenderOptions};
use prost::Message as _;
use tokio::time::Instant;
use tonic::Status;

use super::call::Call;
use super::messages::{Messages, schema_message, unframed};
use super::types::{Source, described};
use super::{months, status};

/// How long one PollFlightInfo call waits for the statement.
pub(super) const POLL_WAIT: Duration = Duration::from_secs(5);
/// Timeout of waits without a limit: one year, which is longer than any statement.
const NO_TIMEOUT: Duration = Duration::from_secs(31_536_000);
/// Page size, in rows, for results that Libra reads for its own use, such as lists of tables.
const PAGE_ROWS: u64 = 10_000;
/// Approximate size of the parts of a large result. A client can read the parts in parallel.
const PART_BYTES: u64 = 32 << 20;
const MAX_PARTS: u64 = 8;
/// This location means the connection that the client already has.
const SAME_CONNECTION: &str = "arrow-flight-reuse-connection://?";

/// A statement whose client is waiting for the result. If the client disconnects while it is waiting, the statement is
/// cancelled.
pub(super) struct AwaitedStatement {
    call: Box<Call>,
    job: JobId,
    is_done: bool,
}

/// What a client waits for.
#[derive(Clone, Copy)]
pub(super) enum Until {
    Ended,
    /// The end, or the first rows of a result that is too large to be stored.
    Readable,
}

impl AwaitedStatement {
    /// Waits at most for `limit`. Returns early if the node shuts down.
    pub(super) async fn wait(
        mut self,
        until: Until,
        limit: Duration,
    ) -> Result<StatementSnapshot, ServiceError> {
        let (statements, deadline) = (&self.call.services.statements, Instant::now() + limit);
        let statement = match until {
            Until::Ended => statements.until_ended(self.job, None, deadline).await?,
            Until::Readable => statements.until_readable(self.job, deadline).await?,
        };
        self.is_done = true;
        Ok(statement)
    }
}

impl Drop for AwaitedStatement {
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        let (services, caller, job) =
            (self.call.services.clone(), self.call.caller_now(), self.job);
        tokio::spawn(async move {
            let cancel = services
                .statements
                .cancel_with_reason(&caller, job, None, CLIENT_IS_GONE);
            if let Err(error) = cancel.await {
                tracing::warn!(job_id = %job, %error, "cannot cancel the statement of a disconnected client");
            }
        });
    }
}

impl Call {
    /// Submits a statement for which the client waits in this call. It cannot reattach, and takes a lost connection for
    /// a failure. So a write ends with the connection.
    async fn submit(&self, query: SubmitRequest) -> Result<AwaitedStatement, ServiceError> {
        let client = if classify(&query.code).can_write() {
            Client::OnConnection
        } else {
            Client::InOpenSession
        };
        self.submit_as(client, query).await
    }

    pub(super) async fn submit_as(
        &self,
        client: Client,
        query: SubmitRequest,
    ) -> Result<AwaitedStatement, ServiceError> {
        let submission = Submission {
            session: self.session().await?,
            request: SubmitRequest {
                pool: Some(self.pool.clone()),
                tags: self.tags.clone(),
                cache: self.cache,
                ..query
            },
            idempotency_key: String::new(),
            body_hash: Vec::new(),
            source: StatementSource::Flight,
            client: Some(client),
            trace_context: self.trace.clone(),
        };
        let call = Box::new(self.clone());
        // Submits the statement in a task of its own: if the client disconnects now, the task's result is dropped,
        // which cancels the statement.
        let task = tokio::spawn(async move {
            let submitted = call
                .services
                .statements
                .submit(&call.caller_now(), submission)
                .await?;
            let job = submitted.statement.job();
            if client == Client::OnConnection {
                let statements = &call.services.statements;
                statements.end_with_connection(job, call.peer.closed.clone());
            }
            Ok(AwaitedStatement {
                job,
                call,
                is_done: false,
            })
        });
        task.await.map_err(ServiceError::internal)?
    }

    /// Runs a query, and returns the locations of its result. If `reads_at_once` is true, returns without waiting for
    /// the result, and the response has no columns. The client then waits for the result in the call that reads it.
    pub(super) async fn query(
        &self,
        query: SubmitRequest,
        descriptor: FlightDescriptor,
        reads_at_once: bool,
    ) -> Result<FlightInfo, Failure> {
        let wait = if reads_at_once {
            Duration::ZERO
        } else {
            NO_TIMEOUT
        };
        let submitted = self.submit(query).await?;
        let statement = self.sent_and_readable(submitted, wait).await?;
        self.info(&succeeded(statement)?, descriptor).await
    }

    /// Waits until the result is readable. Submits the statement again if its Spark session was lost before Spark got
    /// the statement.
    async fn sent_and_readable(
        &self,
        submitted: AwaitedStatement,
        wait: Duration,
    ) -> Result<StatementSnapshot, ServiceError> {
        let statement = submitted.wait(Until::Readable, wait).await?;
        if !was_never_sent(&statement) {
            return Ok(statement);
        }
        self.refuse_expired()?;
        let record = &statement.record;
        let query = SubmitRequest {
            parameters: serde_json::from_str(&record.parameters).ok(),
            ..SubmitRequest::sql(record.code.clone())
        };
        self.submit(query).await?.wait(Until::Readable, wait).await
    }

    /// Runs a query, and opens its result.
    pub(super) async fn result(&self, query: SubmitRequest) -> Result<OpenResult, Failure> {
        let submitted = self.submit(query.clone()).await?;
        let mut statement = submitted.wait(Until::Ended, NO_TIMEOUT).await?;
        if was_never_sent(&statement) {
            statement = self
                .submit(query)
                .await?
                .wait(Until::Ended, NO_TIMEOUT)
                .await?;
        }
        let statement = succeeded(statement)?;
        Ok(self
            .services
            .results
            .open_result(&self.caller, &statement)
            .await?)
    }

    /// Runs a query, and returns its rows in the JSON format of REST.
    pub(super) async fn rows(
        &self,
        query: SubmitRequest,
    ) -> Result<Vec<Vec<serde_json::Value>>, Failure> {
        Ok(rows_of(&self.result(query).await?).await?)
    }

    /// The response to a poll.
    pub(super) async fn progress(
        &self,
        statement: StatementSnapshot,
        descriptor: FlightDescriptor,
    ) -> Result<PollInfo, Failure> {
        let statement = succeeded(statement)?;
        let is_readable = statement.is_readable();
        let next = FlightDescriptor::new_cmd(ticket(statement.job(), None).ticket);
        let mut info = self.info(&statement, descriptor).await?;
        if !is_readable {
            info.endpoint.clear();
        }
        Ok(PollInfo {
            info: Some(info),
            flight_descriptor: (!is_readable).then_some(next),
            progress: is_readable.then_some(1.0),
            expiration_time: None,
        })
    }

    /// Waits until the caller can read the result of a statement, but not longer than `wait`.
    pub(super) async fn until_readable(
        &self,
        job: JobId,
        wait: Duration,
    ) -> Result<StatementSnapshot, ServiceError> {
        let (until, caller) = (Instant::now() + wait, self.caller_now());
        let statement = self
            .services
            .statements
            .statement(&caller, job, None)
            .await?;
        if statement.is_readable() {
            return Ok(statement);
        }
        let mut statement = self.services.statements.until_readable(job, until).await?;
        caller.hide_causes([&mut statement]);
        Ok(statement)
    }

    /// Waits until the caller can read the result of a statement. If the caller disconnects first, the statement is
    /// cancelled, but only if it belongs to the caller's session.
    async fn await_result(&self, job: JobId) -> Result<StatementSnapshot, ServiceError> {
        let (caller, session) = (self.caller_now(), self.session_id()?);
        let own = self
            .services
            .statements
            .statement(&caller, job, Some(&session))
            .await;
        let is_own_and_runs = own.is_ok_and(|own| !own.is_readable());
        if !is_own_and_runs {
            return self.until_readable(job, NO_TIMEOUT).await;
        }
        let submitted = AwaitedStatement {
            call: Box::new(self.clone()),
            job,
            is_done: false,
        };
        self.sent_and_readable(submitted, NO_TIMEOUT).await
    }

    /// Returns the locations of a statement's result, and its schema. The schema is missing if the result is not
    /// readable yet.
    async fn info(
        &self,
        statement: &StatementSnapshot,
        descriptor: FlightDescriptor,
    ) -> Result<FlightInfo, Failure> {
        let job = statement.job();
        let manifest = statement.stored_result().map(|(_, it)| it);
        // If the statement has ended without a result, any node can answer the client, so no addresses are needed.
        let has_no_result = statement.has_ended() && manifest.is_none();
        let called = self.authority.as_deref();
        let addresses =
            (!has_no_result).then(|| self.services.results.flight_addresses(manifest, called));
        let mut addresses = addresses.unwrap_or_default();
        if !addresses.is_empty() {
            // JDBC uses the first location. ADBC uses the open connection only if all other locations fail.
            addresses.insert(0, SAME_CONNECTION.to_owned());
        }
        let locations = addresses.into_iter().map(|uri| Location { uri }).collect();
        let mut info = FlightInfo::new()
            .with_descriptor(descriptor)
            .with_endpoint(endpoint(job, None, locations))
            .with_ordered(true)
            .with_app_metadata(job.to_string());
        if !statement.has_ended() {
            if statement.is_readable() {
                let (columns, schema) = self
                    .services
                    .results
                    .columns_once(&self.caller, statement)
                    .await?;
                info.schema = self.described_message(&columns, &schema)?;
                // This node forwards the rows, even if another node gets them from Spark.
                info.endpoint = vec![endpoint(job, None, Vec::new())];
            }
            return Ok(info);
        }
        let opened = self
            .services
            .results
            .open_result(&self.caller, statement)
            .await?;
        info.schema = self.schema_of(&opened).await?;
        if let Some(reader) = &opened.reader {
            if reader.is_truncated() {
                return Err(already_read(job).into());
            }
            info.total_records = i64::try_from(reader.row_count()).unwrap_or(-1);
            let parts = reader.parts(PART_BYTES, MAX_PARTS);
            if self.reads_all_endpoints && parts.len() > 1 {
                info.endpoint = endpoints(job, parts, &info.endpoint[0].location);
            }
        }
        info.total_bytes = manifest.map_or(0, |it| i64::try_from(it.file_length).unwrap_or(-1));
        Ok(info)
    }

    /// Waits until a statement has ended, and returns its rows. `part`: the range of rows, `None` = all.
    pub(super) async fn read(
        &self,
        (job, part): (JobId, Option<Range<u64>>),
    ) -> Result<Messages, Failure> {
        // The state of an ended statement is final, so this node's data is enough, even if it is stale.
        let here = self.caller_now().with_stale_reads(true);
        let statement = match self.services.statements.statement(&here, job, None).await {
            Ok(known) if known.has_ended() => known,
            _ => self.await_result(job).await?,
        };
        // The statement was perhaps submitted again, with another id.
        let has_submitted = self.access.has_submitted(statement.job());
        let (columns, messages) = if statement.has_ended() {
            self.read_stored(&succeeded(statement)?, part).await?
        } else if statement.is_readable() {
            self.read_once(&statement).await?
        } else {
            let message = "this node is shutting down: read the result from another one";
            return Err(ServiceError::new(ErrorCode::Draining, message).into());
        };
        let messages = self.described_stream(columns.clone(), messages);
        let messages = self.access.stream_while_valid(has_submitted, messages);
        if months::are_in(&columns) {
            Ok(months::readable(messages).await?)
        } else {
            Ok(messages)
        }
    }

    /// The schema of a result, as an Arrow message.
    pub(super) async fn schema_of(&self, opened: &OpenResult) -> Result<Bytes, ServiceError> {
        let Some(reader) = &opened.reader else {
            return schema_message(&Schema::empty());
        };
        let schema = reader.arrow_schema().await;
        let schema = schema.map_err(|error| unreadable(opened.job, error))?;
        self.described_message(reader.schema(), &schema)
    }

    fn result_source(&self) -> Source<'static> {
        Source::Result {
            with_lengths: !self.allocates_by_length,
        }
    }

    /// Converts Spark's schema message to the one that the client gets with the rows.
    fn described_message(
        &self,
        columns: &[Column],
        message: &Bytes,
    ) -> Result<Bytes, ServiceError> {
        let schema = try_schema_from_ipc_buffer(message).map_err(ServiceError::internal)?;
        let schema = described(&schema, columns, self.result_source());
        schema_message(&months::with_days(&schema))
    }

    /// Adds the metadata of the columns to the first message, which is the schema. The rows are not decoded.
    fn described_stream(&self, columns: Vec<Column>, messages: Messages) -> Messages {
        let (source, access) = (self.result_source(), self.access.clone());
        let describe = move |message: &FlightData| {
            let schema = Schema::try_from(message).map_err(ServiceError::internal)?;
            schema_message(&described(&schema, &columns, source))
        };
        let messages = messages
            .enumerate()
            .map(move |(at, message)| match message {
                Ok(first) if at == 0 => match describe(&first) {
                    Ok(schema) => Ok(unframed(&schema)),
                    Err(error) => Err(access.driver_status(error.into())),
                },
                other => other,
            });
        messages.boxed()
    }

    async fn read_stored(
        &self,
        statement: &StatementSnapshot,
        part: Option<Range<u64>>,
    ) -> Result<(Vec<Column>, Messages), Failure> {
        let job = statement.job();
        let opened = self
            .services
            .results
            .open_result(&self.caller, statement)
            .await?;
        let Some(reader) = opened.reader else {
            let schema = unframed(&schema_message(&Schema::empty())?);
            return Ok((Vec::new(), stream::iter([Ok(schema)]).boxed()));
        };
        if reader.is_truncated() {
            return Err(already_read(job).into());
        }
        let columns = reader.schema().to_vec();
        let access = self.access.clone();
        let messages = reader
            .arrow_messages(part)
            .map(move |message| match message {
                Ok((head, body)) => Ok(FlightData::new()
                    .with_data_header(head)
                    .with_data_body(body)),
                Err(error) => {
                    tracing::warn!(job_id = %job, %error, "a download was interrupted");
                    Err(access.driver_status(unreadable(job, error).into()))
                }
            });
        Ok((columns, messages.boxed()))
    }
}

/// Whether a statement failed because its Spark session was lost before Spark got the statement. Such a statement can
/// be submitted again, for the next Spark session. A statement without a start time must not be submitted again: the
/// registry has refused it, because the next session lacks something that the statement needs.
fn was_never_sent(statement: &StatementSnapshot) -> bool {
    let record = &statement.record;
    let error = record.error.as_ref();
    record.started_at_ms != 0
        && error.is_some_and(|error| error.error_class == ErrorClass::SessionReset.name())
}

/// Returns the statement, or its error if it has failed.
fn succeeded(statement: StatementSnapshot) -> Result<StatementSnapshot, Status> {
    if statement.has_ended() && !statement.has_result() {
        return Err(status::failed(&statement.record));
    }
    Ok(statement)
}

pub(super) async fn rows_of(
    opened: &OpenResult,
) -> Result<Vec<Vec<serde_json::Value>>, ServiceError> {
    let mut rows = Vec::new();
    let mut next = Some(0);
    while let Some(offset) = next
        && let Some(page) = opened
            .page(offset, PAGE_ROWS, RenderOptions::default())
            .await?
    {
        let more = serde_json::from_str::<Vec<Vec<serde_json::Value>>>(page.rows.get());
        rows.extend(more.map_err(ServiceError::internal)?);
        next = page.next;
    }
    Ok(rows)
}

/// Creates an endpoint for each part of a large result. Each endpoint lists the nodes in a different order, to
/// distribute the load.
fn endpoints(job: JobId, parts: Vec<Range<u64>>, addresses: &[Location]) -> Vec<FlightEndpoint> {
    let of_part = |(n, rows)| {
        let mut location = addresses.to_vec();
        // The first location is the client's open connection, and stays first.
        if let Some(nodes) = location.get_mut(1..).filter(|nodes| !nodes.is_empty()) {
            nodes.rotate_left(n % nodes.len());
        }
        endpoint(job, Some(rows), location)
    };
    parts.into_iter().enumerate().map(of_part).collect()
}

/// Without a location, the client reads from the connection that it already has.
fn endpoint(job: JobId, rows: Option<Range<u64>>, location: Vec<Location>) -> FlightEndpoint {
    FlightEndpoint {
        location,
        ..FlightEndpoint::new().with_ticket(ticket(job, rows))
    }
}

/// The ticket for the result of a statement. `rows`: the range of rows, `None` = all.
fn ticket(job: JobId, rows: Option<Range<u64>>) -> Ticket {
    let rows = rows.map_or_else(String::new, |rows| format!("/{}-{}", rows.start, rows.end));
    let query = TicketStatementQuery {
        statement_handle: format!("{job}{rows}").into(),
    };
    Ticket::new(query.as_any().encode_to_vec())
}

/// Returns the statement and the range of rows of a ticket. `None` = all rows.
pub(super) fn parse_ticket(
    ticket: &TicketStatementQuery,
) -> Result<(JobId, Option<Range<u64>>), Status> {
    let read = || {
        let handle = std::str::from_utf8(&ticket.statement_handle).ok()?;
        let Some((job, rows)) = handle.split_once('/') else {
            return Some((handle.parse().ok()?, None));
        };
        let (from, to) = rows.split_once('-')?;
        Some((
            job.parse().ok()?,
            Some(from.parse().ok()?..to.parse().ok()?),
        ))
    };
    read().ok_or_else(|| Status::invalid_argument("the ticket names no statement"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn location(uri: &str) -> Location {
        let uri = uri.to_owned();
        Location { uri }
    }

    #[test]
    fn result_endpoints_are_spread_across_nodes() {
        let addresses = [SAME_CONNECTION, "one", "two"].map(location);
        let endpoints = endpoints(JobId(7), vec![0..10, 10..30], &addresses);
        let firsts = endpoints.iter().map(|it| &*it.location[1].uri);
        assert_eq!(firsts.collect::<Vec<_>>(), ["one", "two"]);
        for (endpoint, rows) in endpoints.into_iter().zip([0..10, 10..30]) {
            assert_eq!(endpoint.location[0].uri, SAME_CONNECTION);
            let any = arrow_flight::sql::Any::decode(endpoint.ticket.unwrap().ticket).unwrap();
            let ticket = any.unpack().unwrap().unwrap();
            assert_eq!(parse_ticket(&ticket).unwrap(), (JobId(7), Some(rows)));
        }
        assert!(
            super::endpoints(JobId(7), vec![0..10, 10..20], &[])[0]
                .location
                .is_empty()
        );
    }

    #[test]
    fn a_malformed_ticket_is_rejected() {
        for handle in ["", "7", "job-7/", "job-7/1", "job-7/a-b", "job-7/1-2-3"] {
            let statement_handle = handle.as_bytes().to_vec().into();
            let ticket = TicketStatementQuery { statement_handle };
            assert!(parse_ticket(&ticket).is_err(), "{handle}");
        }
    }
}
