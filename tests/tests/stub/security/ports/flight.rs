//! The rows for Flight SQL: the methods of Flight, and the commands and actions in their messages.

use std::collections::BTreeSet;

use arrow_flight::sql::{Command, ProstMessageExt, *};
use arrow_flight::{Action, FlightData, FlightDescriptor, FlightInfo, Ticket};
use prost::Message;

use super::rows::{CANCEL, KNOWN, READ_RESULT, RUN};
use super::{Permissions, Port, Request, Row};

/// The methods of the protocol.
const METHODS: [&str; 10] = [
    "Handshake",
    "ListFlights",
    "GetFlightInfo",
    "PollFlightInfo",
    "GetSchema",
    "DoGet",
    "DoPut",
    "DoExchange",
    "DoAction",
    "ListActions",
];

macro_rules! commands {
    ($($name:ident,)+) => {
        const COMMANDS: &[&str] = &[$(stringify!($name)),+];

        /// Does not compile if a command of the protocol is missing in the list.
        const _: fn(Command) = |command| match command {
            $(Command::$name(_) => {})+
            Command::Unknown(_) => {}
        };
    };
}

commands! {
    ActionBeginSavepointRequest,
    ActionBeginSavepointResult,
    ActionBeginTransactionRequest,
    ActionBeginTransactionResult,
    ActionCancelQueryRequest,
    ActionCancelQueryResult,
    ActionClosePreparedStatementRequest,
    ActionCreatePreparedStatementRequest,
    ActionCreatePreparedStatementResult,
    ActionCreatePreparedSubstraitPlanRequest,
    ActionEndSavepointRequest,
    ActionEndTransactionRequest,
    CommandGetCatalogs,
    CommandGetCrossReference,
    CommandGetDbSchemas,
    CommandGetExportedKeys,
    CommandGetImportedKeys,
    CommandGetPrimaryKeys,
    CommandGetSqlInfo,
    CommandGetTableTypes,
    CommandGetTables,
    CommandGetXdbcTypeInfo,
    CommandPreparedStatementQuery,
    CommandPreparedStatementUpdate,
    CommandStatementIngest,
    CommandStatementQuery,
    CommandStatementSubstraitPlan,
    CommandStatementUpdate,
    DoPutPreparedStatementResult,
    DoPutUpdateResult,
    TicketStatementQuery,
}

/// Names of all operations that need a row. Messages for results are not requests.
pub(super) fn operations() -> BTreeSet<String> {
    let methods = METHODS.map(|method| format!("FlightService/{method}"));
    let commands = COMMANDS.iter().filter(|name| !name.ends_with("Result"));
    let commands = commands.map(|name| format!("FlightSql/{name}"));
    methods.into_iter().chain(commands).collect()
}

#[rustfmt::skip]
pub(super) fn rows(job: &str) -> Vec<Row> {
    let query = CommandStatementQuery { query: "SELECT 1".to_owned(), transaction_id: None };
    let ticket = TicketStatementQuery { statement_handle: job.to_owned().into() };
    let update = CommandStatementUpdate { query: "SELECT 1".to_owned(), transaction_id: None };
    let prepare = ActionCreatePreparedStatementRequest { query: "SELECT 1".to_owned(), transaction_id: None };
    // To cancel a query, a client sends back the `FlightInfo` of the query.
    let info = FlightInfo { app_metadata: job.to_owned().into(), ..FlightInfo::default() };
    let cancel = ActionCancelQueryRequest { info: info.encode_to_vec().into() };
    let cancel_info = arrow_flight::CancelFlightInfoRequest { info: Some(info) };
    let mut rows = vec![
        plain("Handshake", KNOWN),
        plain("ListFlights", KNOWN),
        plain("DoExchange", KNOWN),
        plain("ListActions", KNOWN),
        with_command("GetFlightInfo", &query, RUN),
        with_command("GetSchema", &query, RUN),
        with_command("PollFlightInfo", &query, RUN),
        with_command("PollFlightInfo", &ticket, READ_RESULT),
        do_get(&ticket, READ_RESULT),
        do_put(&update, RUN),
        // Not supported, or useless without a handle from Libra.
        do_put(&CommandStatementIngest::default(), KNOWN),
        do_put(&CommandPreparedStatementQuery::default(), KNOWN),
        do_put(&CommandPreparedStatementUpdate::default(), RUN),
        with_command("GetFlightInfo", &CommandStatementSubstraitPlan::default(), KNOWN),

        sql_action("CreatePreparedStatement", &prepare, RUN),
        sql_action("ClosePreparedStatement", &ActionClosePreparedStatementRequest::default(), KNOWN),
        sql_action("CancelQuery", &cancel, CANCEL),
        action("CancelFlightInfo", cancel_info.encode_to_vec(), CANCEL),
        action("GetSessionOptions", Vec::new(), RUN),
        action("SetSessionOptions", Vec::new(), KNOWN),
        action("CloseSession", Vec::new(), KNOWN),
        // Spark has no transactions.
        sql_action("BeginTransaction", &ActionBeginTransactionRequest::default(), KNOWN),
        sql_action("EndTransaction", &ActionEndTransactionRequest::default(), KNOWN),
        sql_action("BeginSavepoint", &ActionBeginSavepointRequest::default(), KNOWN),
        sql_action("EndSavepoint", &ActionEndSavepointRequest::default(), KNOWN),
        sql_action("CreatePreparedSubstraitPlan", &ActionCreatePreparedSubstraitPlanRequest::default(), KNOWN),
    ];
    // If Spark answers a request for metadata, that request is a statement.
    rows.extend([
        do_get(&CommandGetCatalogs::default(), RUN),
        do_get(&CommandGetDbSchemas::default(), RUN),
        do_get(&CommandGetTables::default(), RUN),
        do_get(&CommandGetTableTypes::default(), KNOWN),
        do_get(&CommandGetSqlInfo::default(), KNOWN),
        do_get(&CommandGetXdbcTypeInfo::default(), KNOWN),
        do_get(&CommandGetPrimaryKeys::default(), KNOWN),
        do_get(&CommandGetExportedKeys::default(), KNOWN),
        do_get(&CommandGetImportedKeys::default(), KNOWN),
        do_get(&CommandGetCrossReference::default(), KNOWN),
    ]);
    rows
}

fn row(method: &str, what: &str, message: Vec<u8>, permissions: Permissions) -> Row {
    let path = format!("/arrow.flight.protocol.FlightService/{method}");
    Row {
        operation: format!("FlightService/{method}{what}"),
        permissions,
        request: Request::Grpc(Port::Flight, path, message),
    }
}

/// A method whose message does not matter.
fn plain(method: &str, permissions: Permissions) -> Row {
    row(method, "", Vec::new(), permissions)
}

/// Name of the command as in [`operations`], after ` + `.
fn name<T: ProstMessageExt>() -> String {
    let name = T::type_url().rsplit('.').next().unwrap_or_default();
    format!(" + FlightSql/{name}")
}

fn descriptor<T: ProstMessageExt>(command: &T) -> FlightDescriptor {
    FlightDescriptor::new_cmd(command.as_any().encode_to_vec())
}

fn with_command<T: ProstMessageExt>(method: &str, command: &T, permissions: Permissions) -> Row {
    let message = descriptor(command).encode_to_vec();
    row(method, &name::<T>(), message, permissions)
}

fn do_get<T: ProstMessageExt>(command: &T, permissions: Permissions) -> Row {
    let ticket = Ticket::new(command.as_any().encode_to_vec());
    row("DoGet", &name::<T>(), ticket.encode_to_vec(), permissions)
}

fn do_put<T: ProstMessageExt>(command: &T, permissions: Permissions) -> Row {
    let message = FlightData::new().with_descriptor(descriptor(command));
    row("DoPut", &name::<T>(), message.encode_to_vec(), permissions)
}

fn action(kind: &str, body: Vec<u8>, permissions: Permissions) -> Row {
    let message = Action::new(kind, body);
    row("DoAction", "", message.encode_to_vec(), permissions)
}

fn sql_action<T: ProstMessageExt>(kind: &str, request: &T, permissions: Permissions) -> Row {
    let body = request.as_any().encode_to_vec();
    let message = Action::new(kind, body);
    row(
        "DoAction",
        &name::<T>(),
        message.encode_to_vec(),
        permissions,
    )
}
