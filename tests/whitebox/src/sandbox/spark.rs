//! Simulates sessions and Spark: ends every running statement of the registry after a fixed time.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::ports::{ChangeFeed, Feed, RegistryPort};
use libra_proto::types::{Change, JobId, SessionId};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::registry::MemoryRegistry;
use super::requests::finish;

/// Runs statements of equal length. Stops when dropped.
pub struct PretendSpark {
    _tasks: JoinSet<()>,
}

impl PretendSpark {
    /// Starts the simulation. Each statement ends `length` after its start.
    #[must_use]
    pub fn start(registry: &Arc<MemoryRegistry>, length: Duration) -> Self {
        let mut tasks = JoinSet::new();
        let feed = registry.subscribe();
        tasks.spawn(run(Arc::clone(registry), feed, length));
        Self { _tasks: tasks }
    }
}

async fn run(registry: Arc<MemoryRegistry>, mut feed: Box<dyn ChangeFeed>, length: Duration) {
    let mut started: BTreeSet<JobId> = BTreeSet::new();
    let mut running = JoinSet::new();
    let mut changes = Feed::Lagged;
    loop {
        let sessions: BTreeSet<SessionId> = match changes {
            Feed::Changes(changes) => changes.iter().filter_map(session_of).collect(),
            Feed::Lagged => registry.owned_sessions().into_iter().collect(),
            Feed::Closed => return,
        };
        for view in sessions.iter().filter_map(|id| registry.session(id)) {
            for statement in view.running {
                if started.insert(JobId(statement.job)) {
                    let registry = Arc::clone(&registry);
                    running.spawn(async move {
                        sleep(length).await;
                        registry.apply(finish(statement.job, true, false));
                    });
                }
            }
        }
        changes = tokio::select! {
            changes = feed.next() => changes,
            Some(_) = running.join_next() => Feed::Changes([].into()),
        };
    }
}

fn session_of(change: &Change) -> Option<SessionId> {
    match change {
        Change::Statement(_, id) | Change::Session(id) => Some(id.clone()),
        Change::Settings | Change::Tokens | Change::Servers | Change::Batch(_) => None,
    }
}
