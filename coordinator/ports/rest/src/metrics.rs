//! The metrics of the REST server, and of this node's sessions and statements.
//!
//! **Invariant:** labels have a limited number of values (route templates, methods, statuses), and never ids. The
//! Prometheus registry belongs to this object and is not the global one.

use std::sync::Arc;
use std::time::Duration;

use http::Method;
use libra_service::NodeLoad;
use prometheus::{HistogramOpts, HistogramVec, IntGauge, Registry};

/// The node's metrics.
#[derive(Debug, Clone)]
pub struct Metrics {
    registry: Registry,
    // None if the metrics could not be registered. The node works without them.
    inner: Option<Arc<Inner>>,
}

#[derive(Debug)]
struct Inner {
    sessions_active: IntGauge,
    sessions_max: IntGauge,
    jobs_concurrent: IntGauge,
    jobs_queued: IntGauge,
    http_requests: HistogramVec,
    http_active: IntGauge,
    http_streams: IntGauge,
}

// Upper limits of the histogram's buckets, in seconds: from requests that need no wait to long polls.
const BUCKETS: [f64; 12] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 15.0, 60.0,
];

impl Default for Metrics {
    fn default() -> Self {
        Self::new(Registry::new())
    }
}

impl Metrics {
    /// Creates the metrics, and adds them to a registry that other parts of the node can share.
    pub fn new(registry: Registry) -> Self {
        let inner = Inner::new(&registry).inspect_err(|error| {
            tracing::error!(%error, "metrics of the REST server could not be registered");
        });
        Self {
            registry,
            inner: inner.ok().map(Arc::new),
        }
    }

    /// The Prometheus registry with all metrics of the node, including those that other components have added.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Counts an active request, until the guard is dropped.
    pub(crate) fn count_active_request(&self) -> GaugeGuard {
        GaugeGuard::of(self.inner.as_ref().map(|inner| &inner.http_active))
    }

    /// Counts an open stream until the guard is dropped.
    pub(crate) fn count_open_stream(&self) -> GaugeGuard {
        GaugeGuard::of(self.inner.as_ref().map(|inner| &inner.http_streams))
    }

    pub(crate) fn record_request(
        &self,
        method: &Method,
        route: &str,
        status: u16,
        elapsed: Duration,
    ) {
        if let Some(inner) = &self.inner {
            let labels = [method_label(method), route, &status.to_string()];
            let requests = inner.http_requests.with_label_values(&labels);
            requests.observe(elapsed.as_secs_f64());
        }
    }

    /// Updates the gauges of sessions and statements.
    pub fn refresh(&self, load: NodeLoad) {
        let Some(inner) = &self.inner else {
            return;
        };
        let set = |gauge: &IntGauge, value: u64| gauge.set(value.try_into().unwrap_or(i64::MAX));
        set(&inner.sessions_active, load.sessions);
        set(&inner.sessions_max, load.max_sessions);
        set(&inner.jobs_concurrent, load.running);
        set(&inner.jobs_queued, load.queued);
    }
}

impl Inner {
    fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let requests = HistogramOpts::new(
            "http_server_requests_seconds",
            "Duration of HTTP requests by method, route and status",
        )
        .buckets(BUCKETS.to_vec());
        let requests = HistogramVec::new(requests, &["method", "uri", "status"])?;
        registry.register(Box::new(requests.clone()))?;
        let gauge = |name: &str, help: &str| -> Result<IntGauge, prometheus::Error> {
            let gauge = IntGauge::new(name, help)?;
            registry.register(Box::new(gauge.clone()))?;
            Ok(gauge)
        };
        let max_sessions = "Maximum number of live sessions in the cluster";
        Ok(Self {
            sessions_active: gauge("libra_sessions_active", "Live sessions of this node")?,
            sessions_max: gauge("libra_sessions_max", max_sessions)?,
            jobs_concurrent: gauge("libra_jobs_concurrent", "Running statements of this node")?,
            jobs_queued: gauge("libra_jobs_queued", "Queued statements of this node")?,
            http_requests: requests,
            http_active: gauge("http_server_requests_active", "HTTP requests in progress")?,
            http_streams: gauge("libra_http_streams", "Open event streams and downloads")?,
        })
    }
}

/// Increments a gauge, and decrements it when dropped.
#[derive(Debug)]
pub struct GaugeGuard(Option<IntGauge>);

impl GaugeGuard {
    fn of(gauge: Option<&IntGauge>) -> Self {
        gauge.inspect(|gauge| gauge.inc());
        Self(gauge.cloned())
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        if let Some(gauge) = &self.0 {
            gauge.dec();
        }
    }
}

/// The label of a method. Clients can send any method, but the number of labels must be limited.
pub(crate) fn method_label(method: &Method) -> &'static str {
    let known = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
    known
        .into_iter()
        .find(|it| *it == method.as_str())
        .unwrap_or("OTHER")
}
