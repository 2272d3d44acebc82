//! Calls that may write or start Spark jobs, although Spark does not treat them as operations. Libra makes each of them a
//! statement with a slot, a pool and an entry in the history. To stop an analysis, the plug-in cancels its jobs.

use std::sync::Arc;

use bytes::Bytes;
use libra_middleware::Failure;
use libra_proto::registry::StatementRecord;
use libra_proto::spark::ConfigRequest;
use libra_proto::spark::config_request::operation::OpType;
use libra_proto::types::refusal_of_key;
use prost::Message as _;
use tonic::body::Body;
use tonic::{Code, Status};
use uuid::Uuid;

use super::call::{Call, Connect};
use super::frames::Messages;
use super::operations::is_reattachable;
use super::plan::{ANALYSIS_NAME, Execution};
use super::reads::{analysis_only_reads, copied_to};
use super::status::{self, malformed};
use super::wire::only_bytes;

/// Longer plans are decoded on a blocking thread.
const MAX_INLINE_BYTES: usize = 1 << 20;
/// The fields `persist` and `unpersist` of an AnalyzePlan request.
const CACHE_FIELDS: [u32; 2] = [14, 15];
/// The description of a copy to Spark's file system begins with this name.
const COPY_NAME: &str = "copyFromLocalToFs";

/// Whether a statement was made by this module, so that Spark does not know its operation id.
pub(super) fn is_unknown_to_spark(record: &StatementRecord) -> bool {
    let description = record.description.as_ref().unwrap_or(&record.code);
    let names = [ANALYSIS_NAME, COPY_NAME];
    !is_reattachable(record) && names.iter().any(|name| description.starts_with(name))
}

impl Connect {
    /// Forwards a plan for analysis. The call becomes a statement only if the analysis may write, if it needs a Spark
    /// job, or if it fails after the session has lost state. In the last case, the registry refuses the statement, and
    /// names what is lost.
    pub(super) async fn analyze(
        &self,
        call: Call,
        message: Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let only_reads = only_reads(message.clone()).await;
        let unrecorded = if only_reads {
            self.analyze_without_statement(&call, &message).await?
        } else {
            None
        };
        let response = match unrecorded {
            Some(response) => response,
            None => Box::pin(self.analyze_as_statement(call.clone(), &message, only_reads)).await?,
        };
        // The end of a statement that may write records the session's changes itself.
        let is_cache_field = |number: &u32| only_bytes(&message, *number).is_some();
        if only_reads && CACHE_FIELDS.iter().any(is_cache_field) {
            self.record_state(&call).await?;
        }
        Ok(response)
    }

    /// Returns `None` if the analysis must become a statement.
    async fn analyze_without_statement(
        &self,
        call: &Call,
        message: &Bytes,
    ) -> Result<Option<http::Response<Body>>, Failure> {
        let _turn = call.upstream.analyses.acquire().await;
        if self.services.privileges.checks_privileges(&call.caller) {
            // An analysis reveals columns, so it needs the latest grants. The analysis commits nothing, so this
            // node may not know these grants yet.
            self.services.core.read_index(&call.caller).await?;
        }
        let plan = call.with_spark_user(message, None)?;
        let response = self.send_unrecorded(call, plan).await?;
        Ok(response.filter(|response| {
            let status = Status::from_header_map(response.headers());
            let has_failed = status.is_some_and(|status| status.code() != Code::Ok);
            !has_failed || !self.has_unreported_loss(call)
        }))
    }

    async fn analyze_as_statement(
        &self,
        mut call: Call,
        message: &Bytes,
        only_reads: bool,
    ) -> Result<http::Response<Body>, Failure> {
        let max = self.services.core.config().limits.code_bytes;
        let mut analysis = Execution::read_analysis(message, max);
        analysis.forwarded.only_reads = only_reads;
        analysis.forwarded.leaves_session_unchanged = only_reads;
        let plan = call.with_spark_user(message, None)?;
        let id = Uuid::new_v4().to_string();
        let operation = self.operation(&call, analysis, id.clone())?;
        call.ids.operation_id = Some(id);
        let (record, stream) = self.begin_operation(&call, operation, plan).await?;
        match stream {
            Some(stream) => self.run(call, &record, stream).await,
            None => Err(status::ended(&record).into()),
        }
    }

    /// Forwards an upload. `first` is its first message.
    pub(super) async fn add_artifacts(
        &self,
        call: Call,
        first: Bytes,
        rest: Messages,
    ) -> Result<http::Response<Body>, Failure> {
        let Some(path) = copied_to(&first) else {
            let call = Arc::new(call);
            let response = self.upload(&call, first, rest, false).await?;
            self.record_state(&call).await?;
            return Ok(response);
        };
        let copy = Execution {
            code: format!("{COPY_NAME} {path}"),
            ..Execution::default()
        };
        let operation = self.operation(&call, copy, Uuid::new_v4().to_string())?;
        let (record, stream) = self.begin_operation(&call, operation, Vec::new()).await?;
        let Some(stream) = stream else {
            return Err(status::ended(&record).into());
        };
        self.until_started(&record).await?;
        let call = Arc::new(call);
        let response = self.upload(&call, first, rest, true).await?;
        Ok(self.watch(&call, response, stream, false))
    }

    /// Forwards a call that reads or changes Spark settings. Refuses to set the properties that Spark itself sets for
    /// each job, and Libra's own keys.
    pub(super) async fn configure(
        &self,
        call: &Call,
        message: &Bytes,
    ) -> Result<http::Response<Body>, Failure> {
        let request = ConfigRequest::decode(message.clone()).map_err(malformed)?;
        let operation = request.operation.and_then(|it| it.op_type);
        let is_change = matches!(operation, Some(OpType::Set(_) | OpType::Unset(_)));
        if let Some(OpType::Set(set)) = operation
            && let Some(error) = set.pairs.iter().find_map(|it| refusal_of_key(&it.key))
        {
            return Err(status::of_spark(&error).into());
        }
        let response = call.forward(message).await?;
        if is_change {
            self.record_state(call).await?;
        }
        Ok(response)
    }

    /// Records what a call has changed in its session, before the client gets the response.
    async fn record_state(&self, call: &Call) -> Result<(), Failure> {
        let upstream = &call.upstream;
        if !upstream.keeps_state {
            return Ok(());
        }
        let known = self.services.sessions.session_state(&upstream.id);
        let spark = upstream.spark();
        let changes = spark.state_changes(known.as_deref()).await;
        let changes = changes.map_err(|error| Status::unavailable(error.to_string()))?;
        if known.is_none_or(|known| known.last < changes.last) {
            self.services
                .operations
                .record_session_state(&upstream.id, changes)
                .await;
        }
        Ok(())
    }
}

async fn only_reads(request: Bytes) -> bool {
    if request.len() <= MAX_INLINE_BYTES {
        return analysis_only_reads(&request);
    }
    let read = tokio::task::spawn_blocking(move || analysis_only_reads(&request));
    read.await.unwrap_or(false)
}
