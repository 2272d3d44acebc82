//! A scheduler without the other actors of a node, for tests and benchmarks.

use std::sync::Arc;
use std::time::Duration;

use ractor::{Actor, ActorRef};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;

use crate::error::StartError;
use crate::leader::LeaderHandle;
use crate::ports::RegistryPort;
use crate::restart::RestartPolicy;

use super::{Arguments, Message, Scheduler};

/// A running scheduler without the other actors of a node.
#[derive(Debug)]
pub struct StandaloneScheduler {
    scheduler: ActorRef<Message>,
    instance: TaskTracker,
}

impl StandaloneScheduler {
    /// Starts a scheduler. `registry` is the registry of one node. The scheduler runs in the term in which this node
    /// leads now.
    pub async fn start(
        registry: Arc<dyn RegistryPort>,
        policy: RestartPolicy,
    ) -> Result<Self, StartError> {
        let term = registry.leadership().borrow().unwrap_or_default();
        let instance = TaskTracker::new();
        let leader = LeaderHandle::new(registry, term, &instance);
        let spawned = Actor::spawn(None, Scheduler, Arguments { leader, policy }).await;
        let (scheduler, _) = spawned.map_err(|error| StartError {
            cause: error.to_string(),
        })?;
        instance.close();
        Ok(Self {
            scheduler,
            instance,
        })
    }

    /// Crashes the actor of this pool, if it runs.
    pub fn crash_pool(&self, server: &str, pool: &str) {
        self.crash(server, Some(pool));
    }

    /// Crashes the arbiter of this server, if it runs, together with its pool actors.
    pub fn crash_arbiter(&self, server: &str) {
        self.crash(server, None);
    }

    fn crash(&self, server: &str, pool: Option<&str>) {
        // A scheduler that has ended has nothing to crash.
        let _ = self.scheduler.cast(Message::Crash {
            server: server.to_owned(),
            pool: pool.map(str::to_owned),
        });
    }

    /// Whether the scheduler still runs. It ends when its actors crash too often, or when the registry stops.
    pub fn runs(&self) -> bool {
        !matches!(
            self.scheduler.get_status(),
            ractor::ActorStatus::Stopping | ractor::ActorStatus::Stopped
        )
    }

    /// Stops the scheduler, and waits at most `limit` until all its tasks have finished.
    pub async fn stop(self, limit: Duration) {
        self.scheduler.stop(None);
        if timeout(limit, self.instance.wait()).await.is_err() {
            tracing::warn!("the scheduler did not stop in time");
        }
    }
}
