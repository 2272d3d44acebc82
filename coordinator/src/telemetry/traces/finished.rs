//! Spans that are recorded after their end, such as the time that a statement was queued.

use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

use libra_proto::registry::StatementRecord;
use libra_proto::trace::TraceContext;
use libra_proto::types::JobId;
use opentelemetry::KeyValue;
use opentelemetry::trace::{Span as _, Tracer as _};
use opentelemetry_sdk::trace::SdkTracer;

use super::bridge::parent_context;

static TRACER: OnceLock<SdkTracer> = OnceLock::new();

pub(super) fn set_tracer(tracer: SdkTracer) {
    // An error means that the tracer is set already.
    let _ = TRACER.set(tracer);
}

/// Records the time that a statement was queued as a child of `parent`, if traces are exported.
pub(crate) fn record_queue_time(parent: &TraceContext, statement: &StatementRecord) {
    let Some(tracer) = TRACER.get() else { return };
    let at = |ms| UNIX_EPOCH + Duration::from_millis(ms);
    let fields = [
        KeyValue::new("job_id", JobId(statement.job).to_string()),
        KeyValue::new("pool", statement.pool.clone()),
    ];
    let mut span = tracer
        .span_builder("statement.queue")
        .with_start_time(at(statement.submitted_at_ms))
        .with_attributes(fields)
        .start_with_context(tracer, &parent_context(parent));
    span.end_with_timestamp(at(statement.started_at_ms));
}
