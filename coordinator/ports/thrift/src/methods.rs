//! The table of methods, and what all of them share: authentication, limits, audit and the status of the answer.

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use libra_middleware::with_leader_wait;
use libra_service::{ErrorCode, Limit, ServiceError};
use tokio_util::sync::CancellationToken;

use crate::call::{Call, Failure, Sender, Thrift, invalid_request};
use crate::codec::{CALL, EXCEPTION, Fields, Message, ParseError, REPLY, read_message};
use crate::hive::{
    Body, ExceptionType, Response, TApplicationException, TGetInfoResp, TGetInfoValue,
    TOpenSessionResp, TOperationType, TStatus, TStatusCode,
};
use crate::{fetch, operations, sessions};

type Method = for<'a> fn(&'a Call<'a>) -> BoxFuture<'a, Result<Fields, Failure>>;

/// The methods that a recently expired credential may still call, for statements that were submitted with it.
fn method_for_statement(name: &str) -> Option<Method> {
    Some(match name {
        "GetOperationStatus" => |call| operations::status(call).boxed(),
        "GetQueryId" => |call| operations::query_id(call).boxed(),
        "CancelOperation" | "CloseOperation" => |call| operations::close(call).boxed(),
        "GetResultSetMetadata" => |call| fetch::schema(call).boxed(),
        "FetchResults" => |call| fetch::results(call).boxed(),
        _ => return None,
    })
}

fn method_for_session(name: &str) -> Option<Method> {
    use operations::list;
    Some(match name {
        "OpenSession" => |call| sessions::open(call).boxed(),
        "CloseSession" => |call| sessions::close(call).boxed(),
        "GetInfo" => |call| sessions::info(call).boxed(),
        "SetClientInfo" => |call| sessions::check(call).boxed(),
        "ExecuteStatement" => |call| operations::execute(call).boxed(),
        "GetTypeInfo" => |call| list(call, TOperationType::GET_TYPE_INFO, "types").boxed(),
        "GetCatalogs" => |call| list(call, TOperationType::GET_CATALOGS, "catalogs").boxed(),
        "GetSchemas" => |call| list(call, TOperationType::GET_SCHEMAS, "schemas").boxed(),
        "GetTables" => |call| list(call, TOperationType::GET_TABLES, "tables").boxed(),
        "GetTableTypes" => {
            |call| list(call, TOperationType::GET_TABLE_TYPES, "table-types").boxed()
        }
        "GetColumns" => |call| list(call, TOperationType::GET_COLUMNS, "columns").boxed(),
        "GetFunctions" => |call| list(call, TOperationType::GET_FUNCTIONS, "functions").boxed(),
        "GetPrimaryKeys" => |call| list(call, TOperationType::UNKNOWN, "primary-keys").boxed(),
        "GetCrossReference" => |call| list(call, TOperationType::UNKNOWN, "foreign-keys").boxed(),
        _ => return None,
    })
}

/// Answers a call. It runs in a task of its own, so a client that leaves never interrupts it halfway.
///
/// # Errors
/// If there is no answer: the message is not valid, or this node is shutting down.
pub(crate) async fn answer(
    thrift: &Thrift,
    sender: &Sender,
    message: Bytes,
) -> Result<Vec<u8>, ServiceError> {
    let (thrift, sender) = (thrift.clone(), sender.clone());
    let abandoned = CancellationToken::new();
    let _client_waits = abandoned.clone().drop_guard();
    let task = tokio::spawn(async move {
        match read_message(&mut &message[..]) {
            Ok(message) if message.kind == CALL => {
                answer_parsed(&thrift, &sender, &message, abandoned).await
            }
            Err(ParseError::Invalid(reason)) => Err(invalid_request(reason)),
            Ok(_) | Err(ParseError::Incomplete) => Err(invalid_request("it is no whole call")),
        }
    });
    task.await.map_err(ServiceError::internal)?
}

async fn answer_parsed(
    thrift: &Thrift,
    sender: &Sender,
    message: &Message<'_>,
    abandoned: CancellationToken,
) -> Result<Vec<u8>, ServiceError> {
    let name = message.method;
    let Some(method) = method_for_statement(name).or(method_for_session(name)) else {
        let exception = Fields::new()
            .bytes(
                TApplicationException::MESSAGE,
                format!("Invalid method name: '{name}'"),
            )
            .int(TApplicationException::TYPE, ExceptionType::UNKNOWN_METHOD);
        return Ok(exception.into_message(EXCEPTION, name, message.sequence));
    };
    let access = thrift.authenticate(name, sender).await;
    let outcome = async {
        let caller = match method_for_statement(name) {
            Some(_) => access.caller_for_statement()?,
            None => access.caller()?,
        };
        let call = Call {
            thrift,
            services: &thrift.services,
            sender,
            caller: with_leader_wait(caller),
            sequence: message.sequence,
            abandoned,
            request: message.body.field(Body::REQ),
            held: access.holder().hold(Limit::Requests, 1)?.into(),
        };
        access.run_while_valid(true, method(&call)).await?
    };
    let outcome = outcome.await;
    if let Err(Failure::Refused(error)) = &outcome {
        if error.code == ErrorCode::Draining {
            return Err(ServiceError::clone(error));
        }
        access.report_error(error);
    }
    Ok(reply(message, outcome))
}

/// Encodes the answer to a call.
pub(crate) fn reply(message: &Message<'_>, outcome: Result<Fields, Failure>) -> Vec<u8> {
    let response = match outcome {
        // This is the only response without a status.
        Ok(response) if message.method == "GetQueryId" => response,
        Err(failure) if message.method == "GetQueryId" => {
            let exception =
                Fields::new().bytes(TApplicationException::MESSAGE, failure.describe().1);
            return exception.into_message(EXCEPTION, message.method, message.sequence);
        }
        Ok(response) => response.nested(
            Response::STATUS,
            &Fields::new().int(TStatus::STATUS_CODE, TStatusCode::SUCCESS),
        ),
        Err(failure) => {
            // Clients refuse an answer without its required fields, and would hide the error.
            let required = match message.method {
                "OpenSession" => Fields::new().int(
                    TOpenSessionResp::SERVER_PROTOCOL_VERSION,
                    sessions::protocol_version(message.body.field(Body::REQ)),
                ),
                "GetInfo" => Fields::new().nested(
                    TGetInfoResp::INFO_VALUE,
                    &Fields::new().bytes(TGetInfoValue::STRING_VALUE, ""),
                ),
                _ => Fields::new(),
            };
            let (state, text) = failure.describe();
            required.nested(
                Response::STATUS,
                &Fields::new()
                    .int(TStatus::STATUS_CODE, TStatusCode::ERROR)
                    .bytes(TStatus::SQL_STATE, state)
                    .int(TStatus::ERROR_CODE, 0)
                    .bytes(TStatus::ERROR_MESSAGE, text),
            )
        }
    };
    Fields::new().nested(Body::SUCCESS, &response).into_message(
        REPLY,
        message.method,
        message.sequence,
    )
}
