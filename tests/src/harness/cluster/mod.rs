//! Several coordinators that form one cluster: real processes with their own ports and data
//! directories, in front of one Spark.
//!
//! Node ids begin at 1. [`Links`] work only if the cluster is [`ClusterBuilder::proxied`].
//!
//! **Invariant:** nodes keep their ports and data over kills and restarts, and every wait has a
//! limit.

mod builder;
mod membership;
mod watch;

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use anyhow::{Context, Result};

pub use builder::ClusterBuilder;

use super::api::Api;
use super::libra::Libra;
use super::process::Signal;
use super::proxy::Links;
use builder::Ports;

/// Time limit for a node to be ready on a busy machine.
const READY_WITHIN: Duration = Duration::from_secs(60);

/// The processes of one cluster. Dropping it kills them, and prints the end of their logs.
#[derive(Debug)]
pub struct Cluster {
    // Dropped first: nodes must end before the proxies between them.
    nodes: BTreeMap<u64, Libra>,
    links: Links,
    builder: ClusterBuilder,
    addresses: BTreeMap<u64, Ports>,
}

impl Cluster {
    /// Three nodes in SHARED mode on this Spark server.
    #[must_use]
    pub fn on(spark: &str) -> ClusterBuilder {
        ClusterBuilder::on(spark)
    }

    /// All nodes, running or not.
    #[must_use]
    pub fn ids(&self) -> Vec<u64> {
        self.nodes.keys().copied().collect()
    }

    /// Ids of the running nodes.
    #[must_use]
    pub fn running(&self) -> Vec<u64> {
        let running = self.nodes.iter().filter(|(_, node)| node.pid().is_some());
        running.map(|(id, _)| *id).collect()
    }

    /// Ids of the running nodes except this one.
    #[must_use]
    pub fn others(&self, id: u64) -> Vec<u64> {
        let others = self.running().into_iter();
        others.filter(|other| *other != id).collect()
    }

    /// The client of a node's REST API.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn api(&self, id: u64) -> Result<&Api> {
        Ok(&self.node(id)?.api)
    }

    /// The clients of all nodes, running or not, in order.
    #[must_use]
    pub fn apis(&self) -> Vec<Api> {
        self.nodes.values().map(|node| node.api.clone()).collect()
    }

    /// Controls the network between the nodes.
    #[must_use]
    pub fn links(&self) -> &Links {
        &self.links
    }

    /// One node.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn node(&self, id: u64) -> Result<&Libra> {
        let node = self.nodes.get(&id);
        node.with_context(|| format!("there is no node {id}"))
    }

    /// One node, mutable.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn node_mut(&mut self, id: u64) -> Result<&mut Libra> {
        let node = self.nodes.get_mut(&id);
        node.with_context(|| format!("there is no node {id}"))
    }

    fn ports(&self, id: u64) -> Result<Ports> {
        let ports = self.addresses.get(&id).copied();
        ports.with_context(|| format!("there is no node {id}"))
    }

    /// Starts a node without waiting until it is ready.
    ///
    /// # Errors
    /// If it is running already.
    pub fn spawn(&mut self, id: u64) -> Result<()> {
        let node = self.node_mut(id)?;
        node.spawn()?;
        let pid = node.pid();
        self.links.is_process(id, pid);
        Ok(())
    }

    /// Starts all nodes that are not running, without waiting until they are ready.
    ///
    /// # Errors
    /// If one cannot be started.
    pub fn start_all(&mut self) -> Result<()> {
        for id in self.ids() {
            if self.node(id)?.pid().is_none() {
                self.spawn(id)?;
            }
        }
        Ok(())
    }

    /// Waits until every running node is ready.
    ///
    /// # Errors
    /// If one ends, or is not ready within a minute. The error holds its log.
    pub async fn wait_ready(&mut self) -> Result<()> {
        for id in self.running() {
            self.node_mut(id)?.until_ready(READY_WITHIN).await?;
        }
        Ok(())
    }

    /// Kills a coordinator with SIGKILL, but not its watchdog. The watchdog reports the crash and
    /// restarts it.
    ///
    /// # Errors
    /// If it is not running.
    pub fn crash(&self, id: u64) -> Result<()> {
        self.node(id)?.signal(Signal::KILL)
    }

    /// Waits until a crashed node is ready again. Starts it if its watchdog has given up after several
    /// crashes in a short time.
    ///
    /// # Errors
    /// If it is not ready within a minute. The error holds its log.
    pub async fn until_recovered(&mut self, id: u64) -> Result<()> {
        if self.node_mut(id)?.exited()?.is_some() {
            self.spawn(id)?;
        }
        self.node_mut(id)?.until_ready(READY_WITHIN).await
    }

    /// Kills a node with SIGKILL, watchdog and coordinator together, and waits until it is gone.
    ///
    /// # Errors
    /// If it is not running.
    pub fn kill9(&mut self, id: u64) -> Result<()> {
        self.node_mut(id)?.kill()?;
        self.links.is_process(id, None);
        Ok(())
    }

    /// Ends a node with SIGTERM and waits for its exit.
    ///
    /// # Errors
    /// If it is not running, or has not ended in time.
    pub async fn terminate(&mut self, id: u64) -> Result<ExitStatus> {
        let status = self.node_mut(id)?.stop().await?;
        self.links.is_process(id, None);
        Ok(status)
    }

    /// Restarts a node and waits until it is ready. Kills it first if it is running.
    ///
    /// # Errors
    /// If it is not ready within a minute. The error holds its log.
    pub async fn restart(&mut self, id: u64) -> Result<()> {
        if self.node(id)?.pid().is_some() {
            self.kill9(id)?;
        }
        self.spawn(id)?;
        self.node_mut(id)?.until_ready(READY_WITHIN).await
    }

    /// Kills a node if it is running, and deletes its data.
    ///
    /// # Errors
    /// If a file cannot be removed.
    pub fn wipe(&mut self, id: u64) -> Result<()> {
        if self.node(id)?.pid().is_some() {
            self.kill9(id)?;
        }
        self.node_mut(id)?.wipe()
    }

    /// Kills a node if it is running, and removes it from this list for good.
    ///
    /// # Errors
    /// If there is no such node.
    pub fn forget(&mut self, id: u64) -> Result<()> {
        if self.node(id)?.pid().is_some() {
            self.kill9(id)?;
        }
        self.nodes.remove(&id);
        self.addresses.remove(&id);
        Ok(())
    }

    /// Suspends a node with SIGSTOP. It keeps its memory and connections.
    ///
    /// # Errors
    /// If it is not running.
    pub fn suspend(&self, id: u64) -> Result<()> {
        self.node(id)?.signal(Signal::STOP)
    }

    /// Resumes a suspended node.
    ///
    /// # Errors
    /// If it is not running.
    pub fn resume(&self, id: u64) -> Result<()> {
        self.node(id)?.signal(Signal::CONT)
    }
}
