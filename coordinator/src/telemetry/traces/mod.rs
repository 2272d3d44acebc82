//! Sends the spans with the target [`libra_proto::trace::TARGET`] to a collector, over OTLP.
//!
//! Each statement is one trace. The registry stores the trace context of the request that submitted the statement,
//! so a new owner continues the trace after a failover.
//!
//! - `bridge`: converts between trace contexts of Libra and of OpenTelemetry.
//! - `calls`: spans of gRPC calls from other nodes.
//! - `finished`: spans that are recorded after their end.
//!
//! **Invariant:** spans wait in a queue of limited length. If the queue is full, further spans are dropped. Requests
//! never wait for the collector.

mod bridge;
mod calls;
mod finished;

use std::time::Duration;

use libra_config::Config;
use libra_proto::trace;
use opentelemetry::KeyValue;
use opentelemetry::trace::TracerProvider as _;
use opentelemetry_otlp::{
    ExporterBuildError, SpanExporter, WithExportConfig as _, WithTonicConfig as _,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{
    BatchConfigBuilder, BatchSpanProcessor, Sampler, SdkTracer, SdkTracerProvider,
};
use thiserror::Error;
use tonic::transport::{ClientTlsConfig, Endpoint};
use tracing::{Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::Layer;
use tracing_subscriber::registry::LookupSpan;

pub(crate) use calls::Traced;
pub(crate) use finished::record_queue_time;

/// Maximum number of spans that wait to be sent. Further spans are dropped.
const MAX_QUEUED_SPANS: usize = 8192;
/// Maximum number of spans in one request to the collector.
const MAX_BATCH_SPANS: usize = 512;
/// Time between two requests to the collector.
const EXPORT_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout of requests to the collector.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Why traces cannot be exported.
#[derive(Debug, Error)]
pub enum TraceError {
    /// The configured endpoint is not a valid URL.
    #[error("libra.telemetry.otlp-endpoint: `{endpoint}` cannot be used")]
    Endpoint {
        endpoint: String,
        source: tonic::transport::Error,
    },
    /// The exporter does not start.
    #[error("cannot start the exporter of traces")]
    Exporter(#[from] ExporterBuildError),
}

/// Sends spans to a collector.
#[derive(Debug)]
pub(super) struct Exporter {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Exporter {
    /// Starts to export spans. `None` if no collector is configured. Connects to the collector only when there are
    /// spans to send.
    pub(super) fn start(config: &Config) -> Result<Option<Self>, TraceError> {
        let Some(endpoint) = &config.telemetry.otlp_endpoint else {
            return Ok(None);
        };
        let channel = channel(endpoint).map_err(|source| TraceError::Endpoint {
            endpoint: endpoint.clone(),
            source,
        })?;
        let exporter = SpanExporter::builder()
            .with_tonic()
            .with_channel(channel)
            .with_timeout(EXPORT_TIMEOUT)
            .build()?;
        let batches = BatchConfigBuilder::default()
            .with_max_queue_size(MAX_QUEUED_SPANS)
            .with_max_export_batch_size(MAX_BATCH_SPANS)
            .with_scheduled_delay(EXPORT_INTERVAL)
            .build();
        let processor = BatchSpanProcessor::builder(exporter)
            .with_batch_config(batches)
            .build();
        let sampled = f64::from(config.telemetry.sampled_in_1000) / 1e3;
        let random = Sampler::TraceIdRatioBased(sampled);
        let provider = SdkTracerProvider::builder()
            .with_span_processor(processor)
            // If a request already belongs to a trace, its sender has decided whether this trace is recorded. All other
            // traces are sampled at random.
            .with_sampler(Sampler::ParentBased(Box::new(random)))
            .with_resource(resource(config))
            .build();
        let tracer = provider.tracer("libra");
        Ok(Some(Self { provider, tracer }))
    }

    /// The layer that passes the spans of `tracing` to the exporter.
    pub(super) fn layer<S>(&self) -> impl Layer<S> + Send + Sync + use<S>
    where
        S: Subscriber + Send + Sync + for<'a> LookupSpan<'a>,
    {
        tracing_opentelemetry::layer()
            .with_tracer(self.tracer.clone())
            .with_location(false)
            .with_threads(false)
            .with_tracked_inactivity(false)
            .with_level(false)
            .with_target(false)
            .with_filter(Targets::new().with_target(trace::TARGET, Level::TRACE))
    }

    /// Connects the spans of this process with those of its callers and of other nodes.
    pub(super) fn install(&self) {
        trace::install(Box::new(bridge::OtelBridge));
        finished::set_tracer(self.tracer.clone());
    }

    /// Sends the remaining spans. Gives up after [`EXPORT_TIMEOUT`].
    pub(super) async fn finish(self) {
        // The shutdown blocks the thread on which it runs.
        let ended = tokio::task::spawn_blocking(move || {
            self.provider.shutdown_with_timeout(EXPORT_TIMEOUT)
        });
        let ended = tokio::time::timeout(EXPORT_TIMEOUT, ended).await;
        if !matches!(ended, Ok(Ok(Ok(())))) {
            tracing::warn!("timed out sending spans");
        }
    }
}

fn channel(endpoint: &str) -> Result<tonic::transport::Channel, tonic::transport::Error> {
    let mut collector = Endpoint::from_shared(endpoint.to_owned())?
        .connect_timeout(EXPORT_TIMEOUT)
        .timeout(EXPORT_TIMEOUT);
    if endpoint.starts_with("https:") {
        collector = collector.tls_config(ClientTlsConfig::new().with_native_roots())?;
    }
    Ok(collector.connect_lazy())
}

fn resource(config: &Config) -> Resource {
    let instance = i64::try_from(config.node.id.0).unwrap_or(i64::MAX);
    Resource::builder_empty()
        .with_service_name("libra")
        .with_attributes([
            KeyValue::new("service.namespace", config.cluster.name.clone()),
            KeyValue::new("service.instance.id", instance.to_string()),
            KeyValue::new("service.version", env!("CARGO_PKG_VERSION")),
            KeyValue::new("node", instance),
        ])
        .build()
}
