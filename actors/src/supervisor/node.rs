//! Starts and stops the actors of a node. `coordinator` calls this module.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ractor::{Actor, ActorRef};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::error::StartError;
use crate::lease::{DetectorHandle, Lease};
use crate::ports::{Feed, RegistryPort};

use super::options::NodeOptions;
use super::root::{self, Message, Root};

/// The actors of this node. Start them only after the registry on this node has caught up with the leader. Otherwise,
/// the actors could send a statement to Spark again, because they do not know yet that it was already sent.
pub struct Node {
    root: ActorRef<Message>,
    ended: JoinHandle<()>,
    registry: Arc<dyn RegistryPort>,
    detector: DetectorHandle,
    lease: Lease,
}

/// Result of [`Node::drain`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drained {
    /// Number of sessions that this node still owns.
    pub left: usize,
}

/// The root supervisor has stopped, on request or because an actor crashed too often.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stopped;

impl Node {
    /// Starts the root supervisor and everything under it.
    pub fn start(options: NodeOptions) -> BoxFuture<'static, Result<Self, StartError>> {
        // Boxed, because an `async fn` is compiled in each crate that awaits it, and this one contains all actors.
        Box::pin(Self::spawn_root(options))
    }

    async fn spawn_root(options: NodeOptions) -> Result<Self, StartError> {
        let registry = Arc::clone(&options.registry);
        let detector = DetectorHandle::new(Arc::clone(&registry));
        let lease = match &options.lease {
            Some(setup) => Lease::new(setup.options.length),
            None => Lease::perpetual(),
        };
        let arguments = root::Arguments {
            options,
            detector: detector.clone(),
            lease: lease.clone(),
        };
        let spawned = Actor::spawn(None, Root, arguments).await;
        let (root, ended) = spawned.map_err(|error| StartError {
            cause: error.to_string(),
        })?;
        Ok(Self {
            root,
            ended,
            registry,
            detector,
            lease,
        })
    }

    /// Handle to this node's failure detector, which is active while this node leads.
    pub fn detector(&self) -> DetectorHandle {
        self.detector.clone()
    }

    pub fn lease(&self) -> Lease {
        self.lease.clone()
    }

    /// Stops taking sessions, and waits until this node owns none, but at most for `limit`. The registry moves
    /// the sessions to other nodes once `DrainNode` is committed; the caller must propose this command. Sessions
    /// that are not moved keep running.
    ///
    /// # Cancel safety
    /// May be dropped and called again. After the first call, this node takes no more sessions.
    pub async fn drain(&self, limit: Duration) -> Drained {
        let mut feed = self.registry.subscribe();
        let emptied = async {
            let (acknowledgement, is_acknowledged) = oneshot::channel();
            // The root actor acknowledges by dropping `acknowledgement`. An error can be ignored: it means
            // that the root actor has stopped, and then this node takes no new sessions anyway.
            let _ = self.root.cast(Message::Drain(acknowledgement));
            let _ = is_acknowledged.await;
            while !self.registry.owned_sessions().is_empty() {
                if feed.next().await == Feed::Closed {
                    return;
                }
            }
        };
        // A timeout is no error: the sessions that are left are counted below.
        let _ = timeout(limit, emptied).await;
        let left = self.registry.owned_sessions().len();
        Drained { left }
    }

    /// Waits until the root supervisor has ended: after [`Node::stop`], or because one of its actors crashed too
    /// often. After such crashes, the process should restart.
    pub async fn ended(&mut self) -> Stopped {
        // A panic counts as an end, too.
        let _ = (&mut self.ended).await;
        Stopped
    }

    /// Stops all actors, and waits for them at most `limit`. Statements continue in Spark.
    pub async fn stop(self, limit: Duration) {
        if self.root.stop_and_wait(None, Some(limit)).await.is_err() {
            tracing::warn!("timed out stopping the actors");
        }
    }
}
