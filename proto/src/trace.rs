//! Traces that span several nodes: W3C's trace context, and the connection between spans of different processes.
//!
//! Exported spans are `tracing` spans with the target [`TARGET`]. The code that exports them installs a
//! [`TraceBridge`]. Without a bridge, the functions of this module do nothing.
//!
//! **Invariant:** trace contexts from other programs are checked: if a context is too long or not in W3C's format, it
//! is ignored.

use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;

use thiserror::Error;
use tracing::Span;

/// The target of exported spans. Other spans stay in this process.
pub const TARGET: &str = "libra::trace";
/// HTTP header and gRPC metadata key of a [`TraceContext`].
pub const TRACEPARENT: &str = "traceparent";
/// HTTP header and gRPC metadata key for additional data of tracing systems.
pub const TRACESTATE: &str = "tracestate";

/// Maximum length of a `tracestate`. A longer one is dropped, as W3C allows.
const MAX_STATE_BYTES: usize = 512;

/// The ids of a trace and of one of its spans, which becomes the parent of new spans.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TraceContext {
    /// Id of the trace; never 0.
    pub trace_id: u128,
    /// Id of the parent span; never 0.
    pub span_id: u64,
    /// Whether the spans of the trace are recorded.
    pub sampled: bool,
    /// The `tracestate` as it was received, or empty.
    pub state: String,
}

/// A `traceparent` that is not in W3C's format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("not a traceparent: 00-<32 hex digits>-<16 hex digits>-<2 hex digits>")]
pub struct InvalidTraceparent;

impl TraceContext {
    /// Parses the headers [`TRACEPARENT`] and [`TRACESTATE`]; `None` if the first one is invalid. Later versions of
    /// the format are parsed like the current one, as W3C requires.
    pub fn read(parent: &str, state: Option<&str>) -> Option<Self> {
        let mut context: Self = parent.parse().ok()?;
        let fits = |state: &&str| {
            state.len() <= MAX_STATE_BYTES && state.bytes().all(|byte| matches!(byte, b' '..=b'~'))
        };
        context.state = state.filter(fits).unwrap_or_default().to_owned();
        Some(context)
    }

    /// The trace id as 32 hex digits.
    pub fn trace(&self) -> String {
        format!("{:032x}", self.trace_id)
    }
}

impl fmt::Display for TraceContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (trace, span, flags) = (self.trace_id, self.span_id, u8::from(self.sampled));
        write!(f, "00-{trace:032x}-{span:016x}-{flags:02x}")
    }
}

impl FromStr for TraceContext {
    type Err = InvalidTraceparent;

    fn from_str(text: &str) -> Result<Self, InvalidTraceparent> {
        let mut parts = text.split('-');
        let mut next = |digits: usize| {
            let part = parts.next().filter(|part| part.len() == digits);
            let hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
            let part = part.filter(|part| part.bytes().all(hex));
            part.ok_or(InvalidTraceparent)
        };
        let version = next(2)?;
        let (trace, span, flags) = (next(32)?, next(16)?, next(2)?);
        let too_much = version == "00" && parts.next().is_some();
        let number =
            |text, radix| u128::from_str_radix(text, radix).map_err(|_| InvalidTraceparent);
        let (trace_id, span_id) = (number(trace, 16)?, number(span, 16)?);
        let span_id = u64::try_from(span_id).map_err(|_| InvalidTraceparent)?;
        if version == "ff" || too_much || trace_id == 0 || span_id == 0 {
            return Err(InvalidTraceparent);
        }
        Ok(Self {
            trace_id,
            span_id,
            sampled: number(flags, 16)? & 1 == 1,
            state: String::new(),
        })
    }
}

/// Connects `tracing` spans with the exported traces.
pub trait TraceBridge: Send + Sync + 'static {
    /// The context for children of `span`; `None` if the span is not exported.
    fn context_of(&self, span: &Span) -> Option<TraceContext>;
    /// Makes `span`, which must be new, a child of `parent`.
    fn set_parent(&self, span: &Span, parent: &TraceContext);
}

static BRIDGE: OnceLock<Box<dyn TraceBridge>> = OnceLock::new();

/// Installs the connection to the exported traces, and returns true. A second call changes nothing, and returns false.
pub fn install(bridge: Box<dyn TraceBridge>) -> bool {
    BRIDGE.set(bridge).is_ok()
}

/// Whether spans are exported.
pub fn is_on() -> bool {
    BRIDGE.get().is_some()
}

/// The context for children of the current span; `None` if the current span is not exported.
pub fn current() -> Option<TraceContext> {
    BRIDGE.get()?.context_of(&Span::current())
}

/// The context for children of `span`; `None` if `span` is not exported.
pub fn context_of(span: &Span) -> Option<TraceContext> {
    BRIDGE.get()?.context_of(span)
}

/// Makes `span`, which must be new, a child of `parent`, and returns `span`. Without a parent, `span` stays as it is.
pub fn child_of(span: Span, parent: Option<&TraceContext>) -> Span {
    if let (Some(bridge), Some(parent)) = (BRIDGE.get(), parent)
        && !span.is_disabled()
    {
        bridge.set_parent(&span, parent);
    }
    span
}

/// Creates a span if the current span is part of a trace. Otherwise returns an empty span, so that work outside of
/// traces, such as housekeeping, does not start a new trace.
pub fn child(make: impl FnOnce() -> Span) -> Span {
    match current() {
        Some(_) => make(),
        None => Span::none(),
    }
}

/// Adds the context of the current span to the metadata of a gRPC request.
pub fn inject(metadata: &mut tonic::metadata::MetadataMap) {
    if let Some(context) = current() {
        inject_as(&context, metadata);
    }
}

/// Adds this trace context to the metadata of a gRPC request.
pub fn inject_as(context: &TraceContext, metadata: &mut tonic::metadata::MetadataMap) {
    if let Ok(value) = context.to_string().parse() {
        metadata.insert(TRACEPARENT, value);
    }
    if !context.state.is_empty()
        && let Ok(value) = context.state.parse()
    {
        metadata.insert(TRACESTATE, value);
    }
}

/// The trace context in the headers of a gRPC request; `None` if there is no valid one.
pub fn extract(headers: &http::HeaderMap) -> Option<TraceContext> {
    let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
    TraceContext::read(text(TRACEPARENT)?, text(TRACESTATE))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const EXAMPLE: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    #[test]
    fn the_w3c_example_traceparent_round_trips() {
        let context = TraceContext::read(EXAMPLE, Some("congo=t61rcWkgMzE")).unwrap();
        assert_eq!(context.trace(), "4bf92f3577b34da6a3ce929d0e0e4736");
        assert_eq!(context.span_id, 0x00f0_67aa_0ba9_02b7);
        assert!(context.sampled);
        assert_eq!(context.state, "congo=t61rcWkgMzE");
        assert_eq!(context.to_string(), EXAMPLE);
    }

    #[test]
    fn a_malformed_traceparent_is_ignored() {
        for text in [
            "",
            "00",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01-x",
            "ff-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
            "00-4BF92F3577B34DA6A3CE929D0E0E4736-00f067aa0ba902b7-01",
            "00-00000000000000000000000000000000-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01",
            "00-4bf92f3577b34da6a3ce929d0e0e473-00f067aa0ba902b7-01",
            "00-4bf92f3577b34da6a3ce929d0e0e473ü-00f067aa0ba902b7-01",
        ] {
            assert_eq!(TraceContext::read(text, None), None, "{text}");
        }
    }

    #[test]
    fn extra_fields_of_a_future_traceparent_version_are_ignored() {
        let more = EXAMPLE.replacen("00", "01", 1) + "-more";
        assert_eq!(
            TraceContext::read(&more, None),
            TraceContext::read(EXAMPLE, None)
        );
    }

    #[test]
    fn an_invalid_tracestate_is_dropped() {
        for state in ["x".repeat(513), "a=\u{7f}".to_owned(), "a=\tb".to_owned()] {
            let context = TraceContext::read(EXAMPLE, Some(&state)).unwrap();
            assert_eq!(context.state, "", "{state}");
        }
    }

    proptest! {
        #[test]
        fn any_trace_context_round_trips(
            trace_id in 1..=u128::MAX, span_id in 1..=u64::MAX, sampled: bool,
        ) {
            let context = TraceContext { trace_id, span_id, sampled, state: String::new() };
            prop_assert_eq!(context.to_string().parse(), Ok(context));
        }

        #[test]
        fn arbitrary_text_does_not_panic_the_parser(text: String, state: String) {
            let _ = TraceContext::read(&text, Some(&state));
        }
    }
}
