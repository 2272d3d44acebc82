//! Options of the service.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::session::Plugins;
use libra_api::HadoopTokens;
use libra_config::Config;
use libra_identity::issuer::IssuerKeys;
use libra_proto::types::NodeId;

use crate::NodeIdentity;
use crate::{NodeWatch, ServerDirectory};

/// What the service needs to know about its node.
#[derive(Debug, Clone)]
pub struct ServiceOptions {
    pub node_id: NodeId,
    /// Name of the cluster (`libra.cluster.name`).
    pub cluster_name: String,
    pub servers: ServerDirectory,
    /// Monitors the other nodes.
    pub watch: Option<Arc<dyn NodeWatch>>,
    /// Configuration file of this node. The cluster's settings take precedence.
    pub config: Arc<Config>,
    /// A request waits at most this long for a leader, counted from its arrival.
    pub leader_wait: Duration,
    pub process: ProcessInfo,
    /// `None` unless servers and batches run as their users.
    pub token_source: Option<Arc<dyn TokenSource>>,
    /// `None` unless this node issues tokens for catalogs.
    pub issuer_keys: Option<Arc<IssuerKeys>>,
}

/// Gets delegation tokens from Hadoop.
#[async_trait::async_trait]
pub trait TokenSource: std::fmt::Debug + Send + Sync {
    /// Returns fresh tokens of a user; `None` after a failure, which the source logs.
    async fn tokens_of(&self, user: &str) -> Option<HadoopTokens>;
}

/// Facts about this process, for operators.
#[derive(Debug, Clone)]
pub struct ProcessInfo {
    pub identity: NodeIdentity,
    /// State of Libra's plug-in for Spark on each server.
    pub plugins: Plugins,
}

impl ServiceOptions {
    /// Options with default values.
    pub fn new(node_id: NodeId, cluster_name: impl Into<String>, servers: ServerDirectory) -> Self {
        Self {
            node_id,
            cluster_name: cluster_name.into(),
            servers,
            watch: None,
            token_source: None,
            issuer_keys: None,
            config: Arc::default(),
            leader_wait: Duration::from_secs(2),
            process: ProcessInfo {
                identity: NodeIdentity::new(BTreeMap::new(), String::new()),
                plugins: Plugins::default(),
            },
        }
    }
}
