//! Log lines and traces. `libra-rest` serves the metrics.
//!
//! - `line`: the JSON format of log lines.
//! - `traces`: exports trace spans to a collector.
//!
//! **Invariant:** log lines go to standard error. Environment variables matter only for colours (`NO_COLOR`) and for
//! the exporter of OpenTelemetry (`OTEL_EXPORTER_OTLP_HEADERS`). If the collector is slow or unreachable, spans are
//! dropped, and nothing else slows down.

mod line;
pub(crate) mod traces;

use std::io;

use tracing::Subscriber;
use tracing_subscriber::fmt::format::JsonFields;
use tracing_subscriber::layer::{Layer, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, fmt};

use libra_config::{Config, Log, LogFormat};
use line::JsonLine;
use traces::Exporter;

pub use traces::TraceError;

/// The running export of traces, if it is configured. Call [`Telemetry::finish`] before the process exits.
#[must_use = "spans that were not sent yet are lost without `finish`"]
#[derive(Debug, Default)]
pub struct Telemetry {
    exporter: Option<Exporter>,
}

impl Telemetry {
    /// Sends the remaining spans. Gives up after three seconds.
    pub async fn finish(self) {
        if let Some(exporter) = self.exporter {
            exporter.finish().await;
        }
    }
}

/// Installs the `tracing` subscriber of the process. A second call changes nothing. If an endpoint for traces is
/// configured, this must run inside a Tokio runtime.
pub fn init(config: &Config) -> Result<Telemetry, TraceError> {
    let exporter = Exporter::start(config)?;
    let spans = exporter.as_ref().map(|exporter| exporter.layer());
    let lines = lines(config);
    // An error means that a subscriber is installed already, for example by a test.
    let subscriber = tracing_subscriber::registry().with(lines).with(spans);
    if subscriber.try_init().is_ok()
        && let Some(exporter) = &exporter
    {
        exporter.install();
    }
    Ok(Telemetry { exporter })
}

/// Installs a subscriber that only writes log lines, for a process that has no spans.
pub(crate) fn init_lines(config: &Config) {
    let subscriber = tracing_subscriber::registry().with(lines(config));
    // An error means that a subscriber is installed already.
    let _ = subscriber.try_init();
}

/// The layer that writes log lines.
fn lines<S>(config: &Config) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
{
    let filter = filter(&config.log);
    match config.log.format {
        LogFormat::Text => fmt::layer()
            .with_writer(io::stderr)
            // Colours on a terminal, unless NO_COLOR is set.
            .with_ansi(console::colors_enabled_stderr())
            .with_filter(filter)
            .boxed(),
        LogFormat::Json => fmt::layer()
            .fmt_fields(JsonFields::new())
            .event_format(JsonLine::of(config))
            .with_writer(io::stderr)
            .with_filter(filter)
            .boxed(),
    }
}

/// Returns the configured filter for log lines. The filter is valid, because the configuration has been checked.
fn filter(log: &Log) -> EnvFilter {
    EnvFilter::try_new(&log.level).unwrap_or_else(|_| EnvFilter::new("info"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_log_filter_is_info_with_quieter_libraries() {
        let log = Config::default().log;
        let mut shown: Vec<_> = filter(&log)
            .to_string()
            .split(',')
            .map(str::to_owned)
            .collect();
        shown.sort();
        assert_eq!(
            shown,
            ["info", "openraft=error", "ractor=warn", "sled=warn"]
        );
    }
}
