//! Renews this node's lease.
//!
//! **Invariant:** a node asks for a renewal only after a successful write to its disk, and only if the disk is not
//! full. So a node whose disk hangs or is full loses its lease. A node rejoins the cluster only if it is registered
//! and not shutting down.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use libra_actors::lease::Renewal;
use libra_actors::ports::{LeasePort, RegistryPort, RenewError};
use libra_proto::types::NodeId;
use libra_raft::Handle;
use libra_service::clock::now_ms;
use libra_service::{NodeIdentity, RaftRegistry, ServerDirectory};
use libra_storage::Threads;
use libra_storage::peer::Peers;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::bootstrap;
use crate::leases::{NodeLeases, renew_at_leader};

/// Name of the file that is written before each renewal of the lease.
const FILE_NAME: &str = "lease";

/// Pause after a failed attempt to rejoin the cluster, if the reason is that the node is not registered.
const UNREGISTERED_PAUSE: Duration = Duration::from_secs(1);

/// A file in the data directory. A write to it shows that the disk works.
#[derive(Debug, Clone)]
struct LeaseFile {
    file: Arc<File>,
    /// Allows only one write at a time, because each write that hangs blocks a thread.
    write_permit: Arc<Semaphore>,
    threads: Threads,
}

impl LeaseFile {
    fn open(data_dir: &Path, threads: Threads) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        let options = options.create(true).truncate(false).write(true);
        let file = options.open(data_dir.join(FILE_NAME))?;
        Ok(Self {
            file: Arc::new(file),
            write_permit: Arc::new(Semaphore::new(1)),
            threads,
        })
    }

    async fn write(&self) -> io::Result<()> {
        let permit = Arc::clone(&self.write_permit).acquire_owned().await;
        let permit = permit.map_err(io::Error::other)?;
        let file = Arc::clone(&self.file);
        let write = move || {
            let _permit = permit;
            file.write_all_at(&now_ms().to_be_bytes(), 0)?;
            file.sync_data()
        };
        match self.threads {
            Threads::Own => {
                let written = tokio::task::spawn_blocking(write).await;
                written.map_err(io::Error::other)?
            }
            Threads::Callers => write(),
        }
    }
}

/// What [`RaftLease`] needs to renew the lease and to rejoin the cluster.
pub(crate) struct RenewalContext {
    pub(crate) handle: Handle,
    pub(crate) registry: RaftRegistry,
    pub(crate) peers: Peers,
    pub(crate) leases: NodeLeases,
    pub(crate) identity: NodeIdentity,
    pub(crate) servers: ServerDirectory,
    /// Maximum wait for the leader's answer to a renewal.
    pub(crate) timeout: Duration,
}

/// Renews this node's lease at the leader of the Raft group.
pub(crate) struct RaftLease {
    context: RenewalContext,
    file: LeaseFile,
}

impl RaftLease {
    /// Opens the file that is written before each renewal of the lease.
    pub(crate) fn open(
        context: RenewalContext,
        data_dir: &Path,
        threads: Threads,
    ) -> io::Result<Self> {
        let file = LeaseFile::open(data_dir, threads)?;
        Ok(Self { context, file })
    }
}

#[async_trait]
impl LeasePort for RaftLease {
    async fn renew(&self) -> Result<(), RenewError> {
        let context = &self.context;
        let written = self.file.write().await;
        written.map_err(|error| unanswered(format!("this node's disk: {error}")))?;
        if context.handle.is_disk_full() {
            return Err(unanswered("this node's disk is full".to_owned()));
        }
        let renewal = Renewal {
            node_id: context.registry.node_id(),
            boot_id: context.identity.boot_id(),
            unreachable: context.servers.down().collect(),
        };
        match context.handle.leader() {
            None => Err(unanswered("no leader is known".to_owned())),
            Some(leader) if leader == context.registry.node_id() => {
                context.leases.renew(renewal).await
            }
            Some(leader) => {
                let renewed = renew_at_leader(&context.peers, leader, renewal, context.timeout);
                let unreachable = renewed.await?;
                context.leases.set_unreachable(unreachable);
                Ok(())
            }
        }
    }

    async fn rejoin(&self) -> Result<(), RenewError> {
        let context = &self.context;
        tokio::select! {
            rejoined = context.rejoin() => rejoined,
            () = context.identity.leaving() => Err(shutting_down()),
        }
    }
}

impl RenewalContext {
    async fn rejoin(&self) -> Result<(), RenewError> {
        // An operator may have removed this node from the cluster, and this node may not have applied that yet. So it
        // first catches up with the leader.
        let caught_up = self.registry.read_index().await;
        caught_up.map_err(|error| unanswered(error.to_string()))?;
        if !self.is_registered() {
            // Waits, because an immediate retry would fail too.
            sleep(UNREGISTERED_PAUSE).await;
            return Err(unanswered(
                "this node is no longer registered: it is being removed from the cluster, or needs a restart"
                    .to_owned(),
            ));
        }
        if !self.identity.renew_boot() {
            return Err(shutting_down());
        }
        let registered = bootstrap::register_node(&self.registry, &self.identity).await;
        registered.map_err(|error| unanswered(error.to_string()))
    }

    fn is_registered(&self) -> bool {
        let NodeId(me) = self.registry.node_id();
        self.registry.nodes().iter().any(|node| node.node_id == me)
    }
}

fn shutting_down() -> RenewError {
    unanswered("this node is shutting down".to_owned())
}

fn unanswered(reason: String) -> RenewError {
    RenewError::Unanswered { reason }
}

#[cfg(test)]
#[path = "lease_tests.rs"]
mod tests;
