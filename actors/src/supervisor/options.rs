//! Options of a node's actors.

use std::sync::Arc;

use crate::lease;
use crate::ports::{ProgressReporter, RegistryPort, ResultStorePort};
use crate::restart::RestartPolicy;
use crate::session::{self, FindServer};
use crate::spark::ClientOptions;

/// Options of a node's actors.
pub struct NodeOptions {
    pub registry: Arc<dyn RegistryPort>,
    pub results: Arc<dyn ResultStorePort>,
    pub live: Arc<dyn ProgressReporter>,
    pub find_server: FindServer,
    /// Options of the connections to Spark servers.
    pub client: ClientOptions,
    pub conf: session::DefaultConf,
    /// Rules for restarting crashed actors.
    pub restart: RestartPolicy,
    /// Lease configuration. `None` in a single-node cluster, which needs no leases. All nodes of a cluster must use
    /// leases, or no node may, because a leader without this configuration does not renew the other nodes' leases.
    pub lease: Option<lease::Setup>,
}
