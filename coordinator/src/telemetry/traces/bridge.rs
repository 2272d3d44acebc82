//! Converts between the trace contexts of Libra and of OpenTelemetry.

use libra_proto::trace::{TraceBridge, TraceContext};
use opentelemetry::Context;
use opentelemetry::trace::{
    SpanContext, SpanId, TraceContextExt as _, TraceFlags, TraceId, TraceState,
};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

/// Uses OpenTelemetry to read and set the trace contexts of spans.
pub(super) struct OtelBridge;

impl TraceBridge for OtelBridge {
    fn context_of(&self, span: &Span) -> Option<TraceContext> {
        let context = span.context();
        let span = context.span();
        let span = span.span_context();
        span.is_valid().then(|| TraceContext {
            trace_id: u128::from_be_bytes(span.trace_id().to_bytes()),
            span_id: u64::from_be_bytes(span.span_id().to_bytes()),
            sampled: span.is_sampled(),
            state: span.trace_state().header(),
        })
    }

    fn set_parent(&self, span: &Span, parent: &TraceContext) {
        // An error means that the span is not exported.
        let _ = span.set_parent(parent_context(parent));
    }
}

/// Converts the trace context of a parent span into an OpenTelemetry context.
pub(super) fn parent_context(parent: &TraceContext) -> Context {
    let span = SpanContext::new(
        TraceId::from_bytes(parent.trace_id.to_be_bytes()),
        SpanId::from_bytes(parent.span_id.to_be_bytes()),
        TraceFlags::default().with_sampled(parent.sampled),
        true,
        parent.state.parse::<TraceState>().unwrap_or_default(),
    );
    Context::new().with_remote_span_context(span)
}
