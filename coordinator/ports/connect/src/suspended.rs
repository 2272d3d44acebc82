//! Calls that Libra answers without Spark. A client that only cleans up must not start a server, or wait for one.

use bytes::Bytes;
use libra_middleware::Failure;
use libra_proto::spark::execute_plan_response::{ResponseType, ResultComplete};
use libra_proto::spark::interrupt_request::Interrupt;
use libra_proto::spark::release_execute_request::Release;
use libra_proto::spark::{
    ExecutePlanResponse, FetchErrorDetailsResponse, InterruptRequest, InterruptResponse,
    ReleaseExecuteRequest, ReleaseExecuteResponse, ReleaseSessionResponse,
};
use libra_service::{Caller, InterruptTarget, client_session_id};
use prost::Message as _;
use tonic::Status;
use uuid::Uuid;

use super::plan::{Execution, Kind};
use super::request::{Method, RequestIds};
use super::status::malformed;
use crate::Services;

/// Closes the session, and returns the response. The node that owns the session stops its operations, and then releases
/// it in Spark.
pub(super) async fn release_session(
    services: &Services,
    caller: &Caller,
    ids: &RequestIds,
) -> Result<Vec<u8>, Failure> {
    let mut response = ReleaseSessionResponse {
        session_id: ids.session_id.clone(),
        ..ReleaseSessionResponse::default()
    };
    if let Some(id) = client_session_id(caller.user(), &ids.session_id)
        && let Some(record) = services
            .sessions
            .client_session(&id)
            .filter(|it| it.state().is_live() || it.is_displaced())
    {
        services.sessions.close_client_session(caller, &id).await?;
        let first = record
            .client
            .map(|it| it.server_side_session_id)
            .filter(|it| !it.is_empty());
        let present = record.incarnation.map(|it| it.server_side_session_id);
        response.server_side_session_id = first.or(present).unwrap_or_default();
    }
    Ok(response.encode_to_vec())
}

/// The response to a call of a suspended or displaced session. `None` for other sessions, or if the call needs a server.
pub(super) async fn answer(
    services: &Services,
    caller: &Caller,
    method: Method,
    ids: &RequestIds,
    message: &Bytes,
) -> Result<Option<Vec<u8>>, Failure> {
    let id = client_session_id(caller.user(), &ids.session_id);
    let Some(id) = id.filter(|id| services.sessions.lacks_spark_session(id)) else {
        return Ok(None);
    };
    let client = services
        .sessions
        .client_session(&id)
        .and_then(|it| it.client);
    let server_side_session_id = client.unwrap_or_default().server_side_session_id;
    let session_id = ids.session_id.clone();
    let operation_id = ids.operation_id.clone().unwrap_or_default();
    Ok(Some(match method {
        Method::Interrupt => {
            let target = interrupt_target(message)?;
            let interrupted_ids = services
                .operations
                .interrupt_operations(caller, &id, &target)
                .await?;
            InterruptResponse {
                session_id,
                server_side_session_id,
                interrupted_ids,
            }
            .encode_to_vec()
        }
        Method::ReleaseExecute => {
            let statement = services.operations.client_operation(&id, &operation_id);
            if statement.is_some_and(|it| it.left_behind_in.is_some() && !it.state().has_ended()) {
                // The operation still runs on an earlier server.
                return Ok(None);
            }
            let request = ReleaseExecuteRequest::decode(message.clone()).map_err(malformed)?;
            if let Some(Release::ReleaseAll(_)) = request.release {
                let target = InterruptTarget::Operation(request.operation_id);
                services
                    .operations
                    .interrupt_operations(caller, &id, &target)
                    .await?;
            }
            ReleaseExecuteResponse {
                session_id,
                server_side_session_id,
                operation_id: Some(operation_id),
            }
            .encode_to_vec()
        }
        Method::FetchErrorDetails => FetchErrorDetailsResponse {
            session_id,
            server_side_session_id,
            ..FetchErrorDetailsResponse::default()
        }
        .encode_to_vec(),
        Method::ExecutePlan
            if Execution::read(message, services.core.config().limits.code_bytes).kind
                == Kind::Cleanup =>
        {
            ExecutePlanResponse {
                session_id,
                server_side_session_id,
                operation_id,
                response_id: Uuid::new_v4().to_string(),
                response_type: Some(ResponseType::ResultComplete(ResultComplete {})),
                ..ExecutePlanResponse::default()
            }
            .encode_to_vec()
        }
        _ => return Ok(None),
    }))
}

/// The operations that an Interrupt request selects.
pub(super) fn interrupt_target(request: &Bytes) -> Result<InterruptTarget, Status> {
    let decoded = InterruptRequest::decode(request.clone()).map_err(malformed)?;
    Ok(match decoded.interrupt {
        Some(Interrupt::OperationTag(tag)) => InterruptTarget::Tag(tag),
        Some(Interrupt::OperationId(id)) => InterruptTarget::Operation(id),
        None => InterruptTarget::All,
    })
}
