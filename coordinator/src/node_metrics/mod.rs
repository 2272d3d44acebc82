//! Metrics of a node: Raft, the cluster, the node's lease, calls to Spark, and the process.
//!
//! `deploy/METRICS.md` lists all metrics. A test compares that table with the metrics of a running node.
//!
//! **Invariant:** names contain the unit. The number of label values depends on the configuration (nodes, servers,
//! calls), never on input of clients. Only the names of streams come from users, and have a limit.
//! Reading the metrics waits for nothing but the registry's lock.

mod cluster;
mod installation;
mod lineage;
mod pools;
mod raft;
mod ranger;
mod scrape;
mod server_groups;
mod spark;
mod streams;

use std::sync::{Arc, OnceLock};

use libra_actors::lease::Lease;
use libra_raft::Handle;
use libra_service::BackgroundService;
use parking_lot::Mutex;
use prometheus::Registry;
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;

use scrape::Scrape;
pub(crate) use spark::SparkMetrics;

/// The parts of a node that have metrics.
pub(crate) struct Sources {
    pub(crate) handle: Handle,
    pub(crate) service: BackgroundService,
    pub(crate) spark: Arc<SparkMetrics>,
    pub(crate) results: libra_storage::ResultMetrics,
    pub(crate) lease: LeaseSlot,
    pub(crate) stream_labels: Mutex<streams::Labels>,
}

/// The node's lease. Empty until the actors run.
pub(crate) type LeaseSlot = Arc<OnceLock<Lease>>;

/// Registers the metrics of this module, of the calls to Spark and of the results.
pub(crate) fn register(metrics: &Registry, sources: Sources) -> Result<(), prometheus::Error> {
    #[cfg(target_os = "linux")]
    metrics.register(Box::new(
        prometheus::process_collector::ProcessCollector::for_self(),
    ))?;
    sources.spark.register(metrics)?;
    sources.results.register(metrics)?;
    metrics.register(Box::new(sources))
}

impl Collector for Sources {
    /// Empty, because the metric names are known only during a scrape. Prometheus' registry accepts only one such
    /// collector.
    fn desc(&self) -> Vec<&Desc> {
        Vec::new()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut scrape = Scrape::default();
        raft::collect(&mut scrape, &self.handle);
        cluster::collect(&mut scrape, &self.service);
        cluster::collect_lease(&mut scrape, self.lease.get());
        pools::collect(&mut scrape, &self.service);
        lineage::collect(&mut scrape, &self.service);
        ranger::collect(&mut scrape, &self.service);
        server_groups::collect(&mut scrape, &self.service);
        streams::collect(&mut scrape, &self.service, &mut self.stream_labels.lock());
        installation::collect(&mut scrape, &self.service.options().config.node.data_dir);
        scrape.0
    }
}
