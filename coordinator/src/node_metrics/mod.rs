//! Metrics of a node: Raft, the cluster, the node's lease, calls to Spark, and the process.
//!
//! `deploy/METRICS.md` lists all metrics. A test compares that table with the metrics of a running node.
//!
//! **Invariant:** names contain the unit. The number of label values depends on the configuration (nodes, endpoints,
//! calls), never on input of clients. Reading the metrics waits for nothing but the registry's lock.

mod cluster;
mod gauges;
mod installation;
mod raft;
mod server_groups;
mod spark;

use std::sync::{Arc, OnceLock};

use libra_actors::lease::Lease;
use libra_raft::Handle;
use libra_service::BackgroundService;
use prometheus::Registry;

pub(crate) use spark::SparkMetrics;

/// The parts of a node that have metrics.
pub(crate) struct Sources {
    pub(crate) handle: Handle,
    pub(crate) service: BackgroundService,
    pub(crate) spark: Arc<SparkMetrics>,
    pub(crate) results: libra_storage::ResultMetrics,
    pub(crate) lease: LeaseSlot,
}

/// The node's lease. Empty until the actors run.
pub(crate) type LeaseSlot = Arc<OnceLock<Lease>>;

/// Registers the metrics of this module, of the calls to Spark and of the results.
pub(crate) fn register(metrics: &Registry, sources: Sources) -> Result<(), prometheus::Error> {
    let handle = sources.handle;
    metrics.register(Box::new(raft::RaftMetrics::new(handle.clone())?))?;
    let service = sources.service;
    let data_dir = service.options().config.node.data_dir.clone();
    metrics.register(Box::new(server_groups::ServerGroupMetrics::new(
        service.clone(),
    )?))?;
    let cluster = cluster::ClusterMetrics::new(handle, service, sources.lease)?;
    metrics.register(Box::new(cluster))?;
    metrics.register(Box::new(installation::InstallationMetrics::new(data_dir)?))?;
    #[cfg(target_os = "linux")]
    metrics.register(Box::new(
        prometheus::process_collector::ProcessCollector::for_self(),
    ))?;
    sources.spark.register(metrics)?;
    sources.results.register(metrics)
}
