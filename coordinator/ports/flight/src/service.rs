//! The methods of Arrow Flight, as Flight SQL drivers use them.

use arrow_flight::flight_service_server::FlightService;
use arrow_flight::sql::{
    ActionCancelQueryRequest, ActionCancelQueryResult, ActionClosePreparedStatementRequest,
    ActionCreatePreparedStatementRequest, Any, Command, DoPutPreparedStatementResult,
    DoPutUpdateResult, ProstMessageExt,
};
use arrow_flight::{
    Action, ActionType, CancelFlightInfoRequest, CancelFlightInfoResult, CancelStatus, Criteria,
    Empty, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, HandshakeResponse, PollInfo,
    PutResult, Result as ActionResult, SchemaResult, Ticket,
};
use arrow_schema::{DataType, Field, Schema};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use libra_api::SubmitRequest;
use libra_middleware::Failure;
use libra_proto::registry::StatementState;
use libra_proto::sql::{Output, classify};
use libra_proto::types::JobId;
use libra_service::Client;
use prost::Message;
use tonic::{Request, Response, Status, Streaming};

use super::call::Call;
use super::messages::{Messages, schema_message};
use super::prepared::{PrepareResult, Prepared};
use super::statements::{POLL_WAIT, Until, parse_ticket};
use super::status::{is_about_sql, malformed};
use super::{options, parameters};

const NO_TRANSACTIONS: &str = "Spark has no transactions: each statement is committed by itself";
const NO_SUBSTRAIT: &str = "Substrait plans are not supported: send SQL";
const NO_INGEST: &str =
    "ingest over Flight SQL is not supported: write with INSERT, or with Spark Connect";

/// The supported actions, with their descriptions.
const ACTIONS: [(&str, &str); 7] = [
    ("CreatePreparedStatement", "Creates a prepared statement"),
    ("ClosePreparedStatement", "Closes a prepared statement"),
    ("CancelFlightInfo", "Cancels a query"),
    ("CancelQuery", "Cancels a query, for older clients"),
    (
        "SetSessionOptions",
        "Selects the session's catalog and schema, or sets Spark configuration",
    ),
    (
        "GetSessionOptions",
        "Returns the session's catalog and schema",
    ),
    ("CloseSession", "Closes the session"),
];

/// Actions that are about an existing statement.
const STATEMENT_ACTIONS: [&str; 2] = ["CancelFlightInfo", "CancelQuery"];

impl Call {
    async fn flight_info(&self, descriptor: FlightDescriptor) -> Result<FlightInfo, Failure> {
        let command = command(&descriptor.cmd)?;
        let is_prepared = matches!(command, Command::CommandPreparedStatementQuery(_));
        match query_of(&command)? {
            Some(query) => {
                // The driver needs no columns, because it has prepared the query.
                let reads_at_once =
                    self.may_be_jdbc && is_prepared && classify(&query.code).only_reads();
                self.query(query, descriptor, reads_at_once).await
            }
            None => {
                // This request shows that the driver has just started: drivers do not send it when they reconnect.
                if matches!(command, Command::CommandGetSqlInfo(_)) {
                    self.peer.record_greeting();
                }
                self.metadata_info(&command, descriptor)
            }
        }
    }

    /// Submits a query or continues to wait for it, for at most [`POLL_WAIT`].
    async fn poll_info(&self, descriptor: FlightDescriptor) -> Result<PollInfo, Failure> {
        let command = command(&descriptor.cmd)?;
        let statement = if let Command::TicketStatementQuery(ticket) = &command {
            self.until_readable(parse_ticket(ticket)?.0, POLL_WAIT)
                .await?
        } else {
            self.refuse_expired()?;
            let Some(query) = query_of(&command)? else {
                let info = self.metadata_info(&command, descriptor)?;
                return Ok(PollInfo {
                    progress: Some(1.0),
                    ..PollInfo::new().with_info(info)
                });
            };
            // Any node can answer the next poll, so the statement outlives this connection.
            self.submit_as(Client::InOpenSession, query)
                .await?
                .wait(Until::Readable, POLL_WAIT)
                .await?
        };
        self.progress(statement, descriptor).await
    }

    async fn schema(&self, descriptor: &FlightDescriptor) -> Result<Bytes, Failure> {
        let command = command(&descriptor.cmd)?;
        match query_of(&command)? {
            Some(query) => match self.query_schema(&Prepared::from(query)).await? {
                Some(schema) => Ok(schema),
                None => Ok(schema_message(&Schema::empty())?),
            },
            None => Ok(schema_message(&*super::metadata::schema(&command)?)?),
        }
    }

    /// The schema of a query's result, as an Arrow message. `None` for a command.
    async fn query_schema(&self, prepared: &Prepared) -> Result<Option<Bytes>, Failure> {
        match prepared.for_schema() {
            None => Ok(None),
            Some(query) => Ok(Some(self.schema_of(&self.result(query).await?).await?)),
        }
    }

    /// Prepares a statement. Spark does not run the statement yet. Spark only runs a query that finds the columns, with
    /// NULL for each parameter. If this query fails, for example because a function needs another type, the columns
    /// are unknown, like those of a command.
    async fn prepare(&self, prepared: &Prepared) -> Result<PrepareResult, Failure> {
        let may_return_rows = prepared.output() != Output::Count;
        let dataset_schema = if self.reads_prepared_schema {
            let known = match self.query_schema(prepared).await {
                Err(Failure::Status(status)) if is_about_sql(&status) => None,
                schema => schema?,
            };
            // Without a column, the JDBC driver runs the statement as an update, and drops its rows. It replaces this
            // column with those of the result.
            let placeholder = (may_return_rows && self.may_be_jdbc)
                .then(|| Field::new("result", DataType::Utf8, true));
            match known {
                Some(schema) => schema,
                None => schema_message(&Schema::new(Vec::from_iter(placeholder)))?,
            }
        } else {
            Bytes::new()
        };
        Ok(PrepareResult {
            handle: prepared.handle(),
            dataset_schema,
            parameter_schema: schema_message(&prepared.parameter_schema())?,
            is_update: may_return_rows.then_some(false),
        })
    }

    async fn get(&self, ticket: Ticket) -> Result<Messages, Failure> {
        match command(&ticket.ticket)? {
            Command::TicketStatementQuery(ticket) => self.read(parse_ticket(&ticket)?).await,
            command => self.metadata(command).await,
        }
    }

    async fn put(&self, mut messages: Streaming<FlightData>) -> Result<Vec<u8>, Failure> {
        let first = messages.message().await?.ok_or_else(|| malformed(()))?;
        let descriptor = first.flight_descriptor.as_ref();
        let descriptor = descriptor.ok_or_else(|| malformed(()))?;
        match command(&descriptor.cmd)? {
            Command::CommandStatementUpdate(update) => {
                no_transaction(update.transaction_id.as_ref())?;
                let record_count = self.update(SubmitRequest::sql(update.query)).await?;
                Ok(DoPutUpdateResult { record_count }.encode_to_vec())
            }
            Command::CommandPreparedStatementQuery(query) => {
                let prepared = Prepared::read(&query.prepared_statement_handle)?;
                let bound = parameters::read(first, messages, prepared.marker_count() > 0).await?;
                let prepared_statement_handle = Some(prepared.with(&bound).handle());
                let result = DoPutPreparedStatementResult {
                    prepared_statement_handle,
                };
                Ok(result.encode_to_vec())
            }
            Command::CommandPreparedStatementUpdate(update) => {
                let prepared = Prepared::read(&update.prepared_statement_handle)?;
                let bound = parameters::read(first, messages, prepared.marker_count() > 0).await?;
                let queries = prepared.with(&bound).queries();
                let mut record_count = self.update_each(queries).await?;
                if !self.accepts_unknown_count {
                    // After a count of -1, JDBC drivers treat the statement as a query, and would run it a second time
                    // to get rows.
                    record_count = record_count.max(0);
                }
                Ok(DoPutUpdateResult { record_count }.encode_to_vec())
            }
            Command::CommandStatementIngest(_) => Err(Status::unimplemented(NO_INGEST).into()),
            Command::CommandStatementSubstraitPlan(_) => {
                Err(Status::unimplemented(NO_SUBSTRAIT).into())
            }
            other => {
                Err(Status::unimplemented(format!("{} cannot be put", other.type_url())).into())
            }
        }
    }

    async fn run_action(&self, action: Action) -> Result<Option<Vec<u8>>, Failure> {
        let body = &action.body;
        if !STATEMENT_ACTIONS.contains(&action.r#type.as_str()) {
            self.refuse_expired()?;
        }
        match action.r#type.as_str() {
            "CreatePreparedStatement" => {
                let request: ActionCreatePreparedStatementRequest = unpacked(body)?;
                no_transaction(request.transaction_id.as_ref())?;
                let prepared = Prepared::new(request.query);
                Ok(Some(self.prepare(&prepared).await?.encoded()))
            }
            "ClosePreparedStatement" => {
                let _: ActionClosePreparedStatementRequest = unpacked(body)?;
                Ok(None)
            }
            "CancelFlightInfo" => {
                let request = CancelFlightInfoRequest::decode(body.clone()).map_err(malformed)?;
                let status = self.cancel(&request.info.unwrap_or_default()).await?;
                Ok(Some(CancelFlightInfoResult::new(status).encode_to_vec()))
            }
            "CancelQuery" => {
                let request: ActionCancelQueryRequest = unpacked(body)?;
                let info = FlightInfo::decode(request.info).map_err(malformed)?;
                // Both actions use the same result codes.
                let result = self.cancel(&info).await?.into();
                Ok(Some(
                    ActionCancelQueryResult { result }.as_any().encode_to_vec(),
                ))
            }
            "SetSessionOptions" => options::set(self, body).await.map(Some),
            "GetSessionOptions" => options::get(self).await.map(Some),
            "CloseSession" => options::close(self).await.map(Some),
            "BeginTransaction" | "EndTransaction" | "BeginSavepoint" | "EndSavepoint" => {
                Err(Status::unimplemented(NO_TRANSACTIONS).into())
            }
            "CreatePreparedSubstraitPlan" => Err(Status::unimplemented(NO_SUBSTRAIT).into()),
            other => Err(Status::unimplemented(format!("there is no action `{other}`")).into()),
        }
    }

    /// Cancels the query that belongs to a `FlightInfo` of Libra.
    async fn cancel(&self, info: &FlightInfo) -> Result<CancelStatus, Failure> {
        let job = std::str::from_utf8(&info.app_metadata).ok();
        let job: Option<JobId> = job.and_then(|job| job.parse().ok());
        let job =
            job.ok_or_else(|| Status::invalid_argument("the FlightInfo names no statement"))?;
        let caller = self.caller_now();
        let statement = self.services.statements.cancel(&caller, job, None).await?;
        Ok(match statement.record.state() {
            StatementState::Cancelled => CancelStatus::Cancelled,
            state if state.has_ended() => CancelStatus::NotCancellable,
            _ => CancelStatus::Cancelling,
        })
    }

    fn respond<T>(&self, result: Result<T, Failure>) -> Result<Response<T>, Status> {
        result
            .map(Response::new)
            .map_err(|failure| self.access.driver_status(failure))
    }
}

/// The query that a command runs. `None` for other commands, such as those for metadata.
fn query_of(command: &Command) -> Result<Option<SubmitRequest>, Status> {
    match command {
        Command::CommandStatementQuery(query) => {
            no_transaction(query.transaction_id.as_ref())?;
            Ok(Some(SubmitRequest::sql(&query.query)))
        }
        Command::CommandPreparedStatementQuery(query) => {
            Prepared::read(&query.prepared_statement_handle)?
                .query()
                .map(Some)
        }
        Command::CommandStatementSubstraitPlan(_) => Err(Status::unimplemented(NO_SUBSTRAIT)),
        _ => Ok(None),
    }
}

fn no_transaction(id: Option<&Bytes>) -> Result<(), Status> {
    match id {
        Some(id) if !id.is_empty() => Err(Status::unimplemented(NO_TRANSACTIONS)),
        _ => Ok(()),
    }
}

fn command(encoded: &Bytes) -> Result<Command, Status> {
    let any = Any::decode(encoded.clone()).map_err(malformed)?;
    Command::try_from(any).map_err(malformed)
}

fn unpacked<T: ProstMessageExt>(encoded: &Bytes) -> Result<T, Status> {
    let any = Any::decode(encoded.clone()).map_err(malformed)?;
    let message = any.unpack().map_err(malformed)?;
    message.ok_or_else(|| malformed(()))
}

type Replies<T> = BoxStream<'static, Result<T, Status>>;

fn replies<T: Send + 'static>(all: impl IntoIterator<Item = T>) -> Replies<T> {
    Box::pin(stream::iter(all.into_iter().map(Ok).collect::<Vec<_>>()))
}

#[tonic::async_trait]
impl FlightService for Call {
    type HandshakeStream = Replies<HandshakeResponse>;
    type ListFlightsStream = Replies<FlightInfo>;
    type DoGetStream = Messages;
    type DoPutStream = Replies<PutResult>;
    type DoActionStream = Replies<ActionResult>;
    type ListActionsStream = Replies<ActionType>;
    type DoExchangeStream = Replies<FlightData>;

    async fn handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Result<Response<Self::HandshakeStream>, Status> {
        self.peer.record_greeting();

        let mut response = Response::new(replies(None));
        if let Some(credential) = self.credential(request.metadata().as_ref()) {
            response
                .metadata_mut()
                .as_mut()
                .insert("authorization", credential);
        }
        Ok(response)
    }

    async fn list_flights(
        &self,
        _: Request<Criteria>,
    ) -> Result<Response<Self::ListFlightsStream>, Status> {
        Err(Status::unimplemented(
            "ListFlights is not supported: send a query",
        ))
    }

    async fn get_flight_info(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<FlightInfo>, Status> {
        self.respond(self.flight_info(request.into_inner()).await)
    }

    async fn poll_flight_info(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<PollInfo>, Status> {
        self.respond(self.poll_info(request.into_inner()).await)
    }

    async fn get_schema(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<SchemaResult>, Status> {
        let schema = self.schema(request.get_ref()).await;
        self.respond(schema.map(|schema| SchemaResult { schema }))
    }

    async fn do_get(
        &self,
        request: Request<Ticket>,
    ) -> Result<Response<Self::DoGetStream>, Status> {
        self.respond(self.get(request.into_inner()).await)
    }

    async fn do_put(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Result<Response<Self::DoPutStream>, Status> {
        let put = self.put(request.into_inner()).await;
        let result = put.map(|it| PutResult {
            app_metadata: it.into(),
        });
        self.respond(result.map(|it| replies(Some(it))))
    }

    async fn do_action(
        &self,
        request: Request<Action>,
    ) -> Result<Response<Self::DoActionStream>, Status> {
        let result = self.run_action(request.into_inner()).await;
        self.respond(result.map(|body| replies(body.map(ActionResult::new))))
    }

    async fn list_actions(
        &self,
        _: Request<Empty>,
    ) -> Result<Response<Self::ListActionsStream>, Status> {
        let actions = ACTIONS.map(|(name, description)| ActionType {
            r#type: name.to_owned(),
            description: description.to_owned(),
        });
        Ok(Response::new(replies(actions)))
    }

    async fn do_exchange(
        &self,
        _: Request<Streaming<FlightData>>,
    ) -> Result<Response<Self::DoExchangeStream>, Status> {
        Err(Status::unimplemented(
            "DoExchange is not part of Flight SQL",
        ))
    }
}
