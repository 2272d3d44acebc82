//! Metrics of the result store.
//!
//! **Invariant:** counting never fails and never waits, even if the metrics are not registered.

use prometheus::core::Collector;
use prometheus::{IntCounter, IntCounterVec, IntGauge, Opts, Registry};

/// The metrics of a result store. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ResultMetrics {
    /// Arrow bytes received from Spark.
    pub written: IntCounter,
    /// Bytes of result replicas that this node has received from other nodes.
    pub replicated: IntCounter,
    /// Bytes read for clients, by source.
    pub read: ReadCounters,
    /// Number of replicas that were given up while a result was written.
    pub abandoned: IntCounter,
    /// Number of attempts to replace a lost replica, by outcome.
    pub repaired: Repaired,
    /// Number of results with too few replicas in the leader's last check. 0 on other nodes.
    pub under_replicated: IntGauge,
    /// Size in bytes of all files in the store, as last measured.
    pub stored: IntGauge,
}

/// Counts the bytes read for clients, with one counter for each place from which they were read: this node's disk,
/// this node's memory, another node.
#[derive(Debug, Clone)]
pub struct ReadCounters {
    all: IntCounterVec,
    pub disk: IntCounter,
    pub memory: IntCounter,
    pub node: IntCounter,
}

/// Counts the attempts to replace lost replicas, with one counter for each outcome.
#[derive(Debug, Clone)]
pub struct Repaired {
    all: IntCounterVec,
    pub made: IntCounter,
    pub failed: IntCounter,
}

impl ResultMetrics {
    /// Creates the metrics.
    pub fn new() -> Result<Self, prometheus::Error> {
        let read = IntCounterVec::new(
            Opts::new(
                "libra_results_read_bytes_total",
                "Bytes of result files read for clients, by source: local disk, local memory or another node",
            ),
            &["from"],
        )?;
        let repaired = IntCounterVec::new(
            Opts::new(
                "libra_results_replicas_repaired_total",
                "Attempts by the leader to replace a lost replica of a result, by outcome",
            ),
            &["outcome"],
        )?;
        Ok(Self {
            written: IntCounter::new(
                "libra_results_written_bytes_total",
                "Arrow bytes that this node has received from Spark",
            )?,
            replicated: IntCounter::new(
                "libra_results_replicated_bytes_total",
                "Bytes of result replicas that this node has received from other nodes",
            )?,
            read: ReadCounters {
                disk: read.with_label_values(&["disk"]),
                memory: read.with_label_values(&["memory"]),
                node: read.with_label_values(&["node"]),
                all: read,
            },
            abandoned: IntCounter::new(
                "libra_results_replicas_abandoned_total",
                "Replicas of results that were abandoned because the other node failed or was too slow",
            )?,
            repaired: Repaired {
                made: repaired.with_label_values(&["made"]),
                failed: repaired.with_label_values(&["failed"]),
                all: repaired,
            },
            under_replicated: IntGauge::new(
                "libra_results_under_replicated",
                "Results with too few replicas in the leader's last check; 0 on other nodes",
            )?,
            stored: IntGauge::new(
                "libra_results_stored_bytes",
                "Bytes of the result files on this node's disk, measured every 30 s",
            )?,
        })
    }

    /// Registers the metrics.
    pub fn register(&self, registry: &Registry) -> Result<(), prometheus::Error> {
        let all: [Box<dyn Collector>; 7] = [
            Box::new(self.written.clone()),
            Box::new(self.replicated.clone()),
            Box::new(self.read.all.clone()),
            Box::new(self.abandoned.clone()),
            Box::new(self.repaired.all.clone()),
            Box::new(self.under_replicated.clone()),
            Box::new(self.stored.clone()),
        ];
        all.into_iter()
            .try_for_each(|collector| registry.register(collector))
    }
}
