//! What the client of a write sees when its Spark server is lost. The registry decides whether the write runs again.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use libra_middleware::Failure;
use libra_proto::registry::{StatementRecord, Written};
use libra_proto::spark::execute_plan_response::{ResponseType, ResultComplete, SqlCommandResult};
use libra_proto::spark::relation::RelType;
use libra_proto::spark::{ExecutePlanResponse, LocalRelation, Relation};
use libra_proto::types::ErrorClass;
use prost::Message as _;
use tokio::time::{Instant, sleep};
use tonic::Status;
use tonic::body::Body;

use super::frames::{body_of, response_of, trailers_of, with_prefix};
use super::status;
use super::upstreams::Upstream;

/// If there is no other server, a write must wait for the restart of its own. That can take minutes.
const MAX_WAIT: Duration = Duration::from_mins(10);
const PAUSE: Duration = Duration::from_millis(250);
const BROKEN: &str = "the connection to Spark broke";

/// Whether the registry has abandoned the operation's attempt in the Spark session of `upstream`. While the server
/// seems to be dying, waits for the registry's decision.
pub(super) async fn is_attempt_lost(upstream: &Upstream, operation: &str) -> bool {
    let until = Instant::now() + MAX_WAIT;
    let is_undecided = |it: Arc<StatementRecord>| {
        let is_wanted_query = it.is_query() && it.cancel_requested_at_ms == 0;
        upstream.has_run(&it) && (it.is_recoverable() || is_wanted_query) && !it.state().has_ended()
    };
    while upstream.statement(operation).is_some_and(is_undecided)
        && Instant::now() <= until
        && check_for_loss(upstream).await
    {
        sleep(PAUSE).await;
    }
    let record = upstream.statement(operation);
    record.is_some_and(|it| !upstream.has_run(&it))
}

/// Whether the Spark session of `upstream` seems to be lost. If Spark confirms the loss, asks the registry for a new
/// Spark session.
async fn check_for_loss(upstream: &Upstream) -> bool {
    let spark = upstream.spark();
    if spark.has_context().await != Ok(true) {
        return true;
    }
    // The Spark context may belong to a new process at the same address.
    match spark.keep_alive().await {
        Ok(()) => false,
        Err(error) if error.kind.is_session_lost() && upstream.is_current() => {
            upstream.continue_session(&error.error.message).await;
            true
        }
        Err(error) => !error.is_from_spark(),
    }
}

/// The client's error after an operation's stream from Spark has broken. `None` if this call may resend the operation.
pub(super) async fn unless_repeatable(upstream: &Upstream, operation: &str) -> Option<Status> {
    let record = upstream.statement(operation).filter(|it| !it.is_query())?;
    if !could_be_doubled(&record) {
        return Some(Status::unavailable(BROKEN));
    }
    (!is_attempt_lost(upstream, operation).await).then(outcome_unknown)
}

/// Returns the client's error for a call that Spark has not answered. `record` is the call's statement, if any.
///
/// Tonic can report a broken connection as UNKNOWN. PySpark does not retry that code, but it retries UNAVAILABLE.
pub(super) fn unanswered(failure: Failure, record: Option<&StatementRecord>) -> Failure {
    let may_have_run =
        |it: &StatementRecord| it.started_at_ms > 0 && (!it.waits_again || it.is_in_doubt());
    match record.filter(|it| could_be_doubled(it)) {
        Some(write) if write.state().has_ended() => return status::ended(write).into(),
        Some(write) if may_have_run(write) => return outcome_unknown().into(),
        _ => {}
    }
    match failure {
        Failure::Status(status) if status.source().is_some() => {
            Status::unavailable(format!("no connection to Spark: {}", status.message())).into()
        }
        other => other,
    }
}

/// Whether a retry could write twice. A client that cannot reattach may retry with another operation id.
fn could_be_doubled(record: &StatementRecord) -> bool {
    record.forwarded.as_ref().is_some_and(|it| !it.reattachable) && record.can_write()
}

fn outcome_unknown() -> Status {
    let error = status::of_spark(&ErrorClass::OutcomeUnknown.error(BROKEN));
    status::with_written(&error, Written::Unknown)
}

/// The responses of a write whose commit was found in the table's log. Spark's own responses are lost.
pub(super) fn recovered(
    record: &StatementRecord,
    session_id: &str,
    upstream: &Upstream,
) -> http::Response<Body> {
    // Without a result, the DataFrame of `spark.sql` would run the statement again at its first action.
    let no_rows = Relation {
        common: None,
        rel_type: Some(RelType::LocalRelation(LocalRelation {
            data: None,
            schema: Some(r#"{"type":"struct","fields":[]}"#.to_owned()),
        })),
    };
    let contents = [
        Some(ResponseType::SqlCommandResult(SqlCommandResult {
            relation: Some(no_rows),
        })),
        None,
        Some(ResponseType::ResultComplete(ResultComplete {})),
    ];
    let parts = contents.into_iter().flat_map(|response_type| {
        let schema = response_type.is_none().then(libra_storage::empty_schema);
        let response = ExecutePlanResponse {
            session_id: session_id.to_owned(),
            server_side_session_id: upstream.public_server_session_id.clone(),
            operation_id: record.operation_id.clone(),
            response_id: uuid::Uuid::new_v4().to_string(),
            schema: schema.unwrap_or_default(),
            response_type,
            ..ExecutePlanResponse::default()
        };
        with_prefix(vec![response.encode_to_vec().into()]).unwrap_or_default()
    });
    response_of(body_of(parts.collect(), Some(trailers_of(&Status::ok("")))))
}
