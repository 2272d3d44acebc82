//! Metrics of pools, and a log line for each state of a statement.
//!
//! Counters and histograms cover the statements of this node's sessions. `node_metrics` has the gauges of pools.
//!
//! **Invariant:** events from before the start of this process are not counted. The counters of a pool exist until the
//! pool is deleted.

mod lines;

use std::time::Duration;

use libra_proto::events::event::Kind;
use libra_proto::registry::{StatementRecord, StatementState};
use libra_proto::types::ErrorClass;
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, Opts, Registry};

/// Upper limits of the buckets for queue and run times, in seconds. They go up to two hours, because nightly jobs may
/// queue for hours.
const BUCKETS: [f64; 12] = [
    0.01, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0, 15.0, 60.0, 300.0, 1800.0, 7200.0,
];

/// The single label for all errors from Spark. Spark has too many error classes for one label per class.
const SPARK_ERROR: &str = "SPARK";

/// The counters and histograms of all pools.
#[derive(Clone)]
pub(crate) struct PoolMetrics {
    submitted: IntCounterVec,
    started: IntCounterVec,
    ended: IntCounterVec,
    failed: IntCounterVec,
    cache_lookups: IntCounterVec,
    queue_time: HistogramVec,
    run_time: HistogramVec,
}

impl PoolMetrics {
    /// Creates and registers the metrics.
    pub(crate) fn new(metrics: &Registry) -> Result<Self, prometheus::Error> {
        let counter = |name: &str, help: &str, labels: &[&str]| {
            let counter = IntCounterVec::new(Opts::new(name, help), labels)?;
            metrics.register(Box::new(counter.clone()))?;
            Ok::<_, prometheus::Error>(counter)
        };
        let histogram = |name: &str, help: &str| {
            let options = HistogramOpts::new(name, help).buckets(BUCKETS.to_vec());
            let histogram = HistogramVec::new(options, &["pool"])?;
            metrics.register(Box::new(histogram.clone()))?;
            Ok::<_, prometheus::Error>(histogram)
        };
        let failed = counter(
            "libra_statements_failed_total",
            "Statements that failed, by Libra's error class; SPARK for all errors of Spark",
            &["error_class"],
        )?;
        for class in ErrorClass::ALL {
            let _ = failed.with_label_values(&[class.name()]);
        }
        let _ = failed.with_label_values(&[SPARK_ERROR]);
        let cache_lookups = counter(
            "libra_result_cache_lookups_total",
            "Queries that succeeded with the result cache on, by outcome: coordinator-hit (without Spark), hit (in Spark), \
             miss or refused (not cacheable)",
            &["outcome"],
        )?;
        for outcome in ["coordinator-hit", "hit", "miss", "refused"] {
            let _ = cache_lookups.with_label_values(&[outcome]);
        }
        Ok(Self {
            submitted: counter(
                "libra_pool_submitted_total",
                "Statements accepted, by pool",
                &["pool"],
            )?,
            started: counter(
                "libra_pool_started_total",
                "Statements started, by pool",
                &["pool"],
            )?,
            ended: counter(
                "libra_pool_ended_total",
                "Statements ended, by pool and state",
                &["pool", "state"],
            )?,
            failed,
            cache_lookups,
            queue_time: histogram(
                "libra_pool_queue_time_seconds",
                "Time from acceptance to start, by pool",
            )?,
            run_time: histogram(
                "libra_pool_run_time_seconds",
                "Time from start to end, by pool",
            )?,
        })
    }

    /// Counts and logs an event of a statement.
    pub(crate) fn record(
        &self,
        kind: &Kind,
        statement: &StatementRecord,
        epoch: u64,
        log_index: u64,
    ) {
        self.count(kind, statement);
        lines::log(kind, statement, epoch, log_index);
    }

    /// Removes the metrics of a deleted pool.
    pub(crate) fn remove_pool(&self, pool: &str) {
        // An error means that the metric has no values for this pool.
        for counter in [&self.submitted, &self.started] {
            let _ = counter.remove_label_values(&[pool]);
        }
        let ended = [
            StatementState::Succeeded,
            StatementState::Failed,
            StatementState::Cancelled,
        ];
        for state in ended {
            let _ = self.ended.remove_label_values(&[pool, state.label()]);
        }
        for histogram in [&self.queue_time, &self.run_time] {
            let _ = histogram.remove_label_values(&[pool]);
        }
    }

    fn count(&self, kind: &Kind, statement: &StatementRecord) {
        let pool = statement.pool.as_str();
        match kind {
            Kind::StatementAccepted(_) => self.submitted.with_label_values(&[pool]).inc(),
            Kind::StatementStarted(it) => {
                self.started.with_label_values(&[pool]).inc();
                let queue_time = self.queue_time.with_label_values(&[pool]);
                queue_time.observe(seconds(it.queue_time_ms));
            }
            Kind::StatementEnded(it) => {
                let labels = [pool, statement.state().label()];
                self.ended.with_label_values(&labels).inc();
                if statement.started_at_ms != 0 {
                    let run_time = self.run_time.with_label_values(&[pool]);
                    run_time.observe(seconds(it.execution_time_ms));
                }
                if statement.cache.is_some() && statement.state() == StatementState::Succeeded {
                    let outcome = match (statement.cache_source(), statement.cache_refusal()) {
                        _ if statement.is_coordinator_hit() => "coordinator-hit",
                        (Some(_), _) => "hit",
                        (None, None) => "miss",
                        (None, Some(_)) => "refused",
                    };
                    self.cache_lookups.with_label_values(&[outcome]).inc();
                }
                if let Some(error) = &statement.error {
                    let class = ErrorClass::of_name(&error.error_class);
                    let class = class.map_or(SPARK_ERROR, ErrorClass::name);
                    self.failed.with_label_values(&[class]).inc();
                }
            }
            _ => {}
        }
    }
}

fn seconds(millis: u64) -> f64 {
    Duration::from_millis(millis).as_secs_f64()
}
