//! The options of each part of a coordinator, from the configuration.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::lease;
use libra_config::Config;
use libra_rest::HttpOptions;
use libra_service::{ProcessInfo, ServerDirectory, ServiceOptions};
use libra_storage::{Limits, StoreOptions, Threads};

use super::RunError;
use crate::adapters::{RaftLease, RenewalContext};
use crate::leases::NodeLeases;

/// Returns the directory in which the registry is stored.
pub(super) fn raft_dir(config: &Config) -> PathBuf {
    config.node.data_dir.join(crate::data_directory::RAFT)
}

pub(super) fn raft(config: &Config, advertise: String) -> libra_raft::Options {
    let mut options = libra_raft::Options::new(
        config.cluster.name.clone(),
        config.node.id,
        raft_dir(config),
    );
    let peers = config.cluster.peers.iter();
    options.peers = peers
        .map(|(id, address)| (*id, address.to_string()))
        .collect();
    options.advertise = advertise;
    options.requires_secret = config.users_log_in();
    options.heartbeat = config.cluster.heartbeat;
    options.election_min = config.cluster.election_min;
    options.election_max = config.cluster.election_max;
    options
}

/// Options of this node's lease. `None` for a node without peers, which needs no lease.
pub(super) fn lease(
    config: &Config,
    context: RenewalContext,
    threads: Threads,
) -> Result<Option<lease::Setup>, RunError> {
    if config.cluster.peers.is_empty() {
        return Ok(None);
    }
    let lease = RaftLease::open(context, &config.node.data_dir, threads);
    let lease = lease.map_err(RunError::Lease)?;
    Ok(Some(lease::Setup {
        port: Arc::new(lease),
        options: lease::Options::for_length(config.cluster.lease),
    }))
}

pub(super) fn results(config: &Config, store_uuid: String) -> StoreOptions {
    StoreOptions {
        dir: config.node.data_dir.join("results"),
        node_id: config.node.id,
        store_uuid,
        limits: Limits {
            max_rows: config.results.row_limit(),
            max_bytes: config.results.max_bytes,
        },
        inline_bytes: usize::try_from(config.results.inline_bytes).unwrap_or(0),
    }
}

pub(super) fn service(
    config: &Config,
    servers: ServerDirectory,
    leases: &NodeLeases,
    process: ProcessInfo,
) -> ServiceOptions {
    let mut options = ServiceOptions::new(config.node.id, config.cluster.name.clone(), servers);
    options.watch = Some(Arc::new(leases.clone()));
    options.config = Arc::new(config.clone());
    options.process = process;
    options.leader_wait =
        election_time(config).clamp(options.leader_wait, libra_middleware::LEADER_WAIT);
    options
}

/// How long the cluster can be without a leader: the old leader's lease, an election timeout, and one more after a
/// split vote.
fn election_time(config: &Config) -> Duration {
    config.cluster.election_max.saturating_mul(3)
}

pub(super) fn http(config: &Config) -> HttpOptions {
    HttpOptions {
        header_bytes: config.limits.header_bytes,
        request_deadline: config.limits.request_timeout,
        stalled_reader: config.limits.stalled_reader,
        cors_origins: config.http.cors_origins.clone(),
        ..HttpOptions::default()
    }
}
