//! Methods that the services use themselves, and offer to background tasks but not to ports.

use std::sync::Arc;

use libra_actors::spark::SparkOperation;
use libra_config::cluster_settings::EffectiveConfig;
use libra_proto::types::DEFAULT_GROUP;
use libra_raft::registry::Registry;

use crate::{BackgroundService, MeasuredUsage, ServiceError};

impl BackgroundService {
    /// Reads this node's copy of the registry, without asking the leader.
    pub fn view<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        self.core.view(read)
    }

    /// The configuration that is in force, for parts of the node that follow its changes.
    pub fn effective_config(&self) -> &EffectiveConfig {
        self.core.effective_config()
    }

    /// Whether the cluster has an administrator, or has had one.
    pub fn has_had_admin(&self) -> bool {
        self.auth.has_had_admin()
    }

    /// The REST URLs of all nodes, beginning with that of the node `first`.
    pub fn rest_urls(&self, first: u64) -> Vec<String> {
        self.servers.rest_urls(Some(first))
    }

    /// Chooses the server for a new session of the group `default`. Fails if no server can take one.
    pub fn next_server(&self) -> Result<String, ServiceError> {
        self.servers.next_server(DEFAULT_GROUP)
    }

    /// The plug-in's latest report about an operation.
    pub fn spark_operation(&self, server: &str, id: &str) -> Option<Arc<SparkOperation>> {
        self.servers.spark_operation(server, id)
    }

    /// What an operation has consumed so far.
    pub fn measured_usage(&self, server: &str, operation_id: &str) -> Option<MeasuredUsage> {
        self.statements.measured_usage(server, operation_id)
    }
}
