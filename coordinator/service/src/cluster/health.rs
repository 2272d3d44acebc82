//! Health of the node and its components.

use std::collections::BTreeMap;

use libra_proto::registry::NodeState;
use libra_proto::types::{NodeId, SessionId};
use libra_raft::registry::{Registry, SHARED_SESSION};
use serde_json::Value;

use crate::{Caller, Service};

/// Health of one component of the node.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ComponentHealth {
    pub up: bool,
    /// Further values that `/actuator/health` shows.
    pub details: BTreeMap<String, Value>,
}

impl ComponentHealth {
    /// Adds a value that `/actuator/health` shows.
    pub fn with(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.details.insert(name.to_owned(), value.into());
        self
    }
}

/// A component that `/actuator/health` shows.
pub trait HealthProbe: Send + Sync + 'static {
    /// Name of the component in the response (`spark`, `disk`).
    fn name(&self) -> &'static str;
    /// Returns the health without waiting. Slow checks run in the background.
    fn check(&self) -> ComponentHealth;
}

/// Health of all components, by name.
#[derive(Debug, Clone, PartialEq)]
pub struct Health {
    pub components: BTreeMap<&'static str, ComponentHealth>,
}

impl Health {
    /// Whether all components are up.
    pub fn up(&self) -> bool {
        self.components.values().all(|component| component.up)
    }
}

impl Service {
    /// Health of the node's components, without waiting.
    pub fn health(&self) -> Health {
        let mut components = BTreeMap::from([("raft", self.raft_health())]);
        for probe in &self.inner.probes {
            components.insert(probe.name(), probe.check());
        }
        Health { components }
    }

    /// Whether load balancers should send requests to this node. A ready node reaches a leader, is up to date, is
    /// registered, is not drained, and accepts statements. Spark's state does not matter. The error says why the node
    /// is not ready.
    pub async fn ready(&self, caller: &Caller) -> Result<(), &'static str> {
        if self.refuse_while_draining().is_err() {
            return Err("the node is shutting down");
        }
        let node_id = self.options().node_id;
        let read = self.catch_up(caller).await;
        read.map_err(|_| "no leader answers")?;
        self.view(|registry| match registry.settings() {
            // An unregistered node cannot get sessions, and operators cannot address it.
            _ if registry.node(node_id).is_none() => Err("the node is not registered"),
            _ if is_draining(registry, node_id) => Err("the node is drained"),
            None => Err("the registry has no settings yet"),
            // Statements would be refused, because their pool does not exist.
            Some(_) if registry.pools().next().is_none() => Err("the pools are not created yet"),
            Some(_) if lacks_first_session(registry) => {
                Err("the shared session is not created yet")
            }
            Some(_) => Ok(()),
        })
    }
}

fn is_draining(registry: &Registry, node_id: NodeId) -> bool {
    let node = registry.node(node_id);
    node.is_some_and(|node| node.state() == NodeState::Draining)
}

/// Whether a new cluster still has to create its shared session. A later change of `session.default` must not make all
/// nodes unready.
fn lacks_first_session(registry: &Registry) -> bool {
    let id = SHARED_SESSION.parse::<SessionId>();
    registry.has_shared_session()
        && !registry.has_accepted_statements()
        && id.is_ok_and(|id| registry.session(&id).is_none())
}
