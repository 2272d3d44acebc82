//! Use case: how each Spark server is now.

use std::collections::BTreeMap;

use futures::future::join_all;
use libra_actors::spark::Cores;
use libra_proto::admin::Server;
use libra_raft::registry::Registry;

use crate::{Caller, ClusterService, ServiceError};

/// A Spark server, with its version and cores.
#[derive(Debug, Clone)]
pub struct SparkServer {
    pub server: Server,
    /// Spark's version. `None` if neither the plug-in nor a session has reported it.
    pub version: Option<String>,
    /// From the latest diagnostics. `None` if the plug-in has not reported the cores.
    pub cores: Option<Cores>,
}

/// What the plug-in of a server says about it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerReport {
    version: Option<String>,
    cores: Option<Cores>,
}

impl ClusterService {
    /// Returns the servers of all groups. Does not wait for Spark.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer, or there is no leader.
    pub async fn spark_servers(&self, caller: &Caller) -> Result<Vec<SparkServer>, ServiceError> {
        let groups = self.servers.server_groups(caller).await?;
        let reports = self.diagnostics_monitor.server_reports();
        let with_report = |server: Server| {
            self.core.view(|registry| {
                let name = registry.server(&server.id)?.name();
                let ServerReport { version, cores } =
                    reports.get(&name).cloned().unwrap_or_default();
                Some(SparkServer {
                    version: version.or_else(|| version_of_sessions(registry, &name)),
                    cores: cores.filter(|_| !server.unreachable),
                    server,
                })
            })
        };
        let servers = groups.into_iter().flat_map(|group| group.servers);
        Ok(servers.filter_map(with_report).collect())
    }

    /// Asks the plug-ins of all working servers. The keys are their names.
    pub(crate) async fn ask_servers(&self) -> BTreeMap<String, ServerReport> {
        let mut servers = self.servers.all_servers();
        servers.retain(|(name, _)| self.core.options().servers.is_up(name) != Some(false));
        let reports = servers.into_iter().map(|(name, client)| async move {
            let (version, cores) = tokio::join!(client.spark_version(), client.cores());
            (
                name,
                ServerReport {
                    version: version.ok().flatten(),
                    cores: cores.ok().flatten(),
                },
            )
        });
        join_all(reports).await.into_iter().collect()
    }
}

fn version_of_sessions(registry: &Registry, server: &str) -> Option<String> {
    let opened = registry
        .live_sessions_at(server)
        .filter_map(|it| it.incarnation.as_ref());
    opened
        .max_by_key(|it| it.opened_at_ms)
        .map(|it| it.spark_version.clone())
}
