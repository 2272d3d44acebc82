//! Notifies clients that show lists, such as the web console, of changes that the client's user may see.

use std::sync::Arc;

use libra_proto::types::{Change, JobId};
use libra_raft::{ChangeFeed, FeedEvent};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

use crate::{Caller, Core};

/// Listens for changes that one caller can see.
pub struct VisibleChanges {
    core: Arc<Core>,
    caller: Caller,
    feed: ChangeFeed,
    live: Receiver<JobId>,
}

impl Core {
    /// Starts to listen for changes that the caller can see.
    pub fn changes(self: &Arc<Self>, caller: Caller) -> VisibleChanges {
        VisibleChanges {
            feed: self.registry.handle.subscribe(),
            live: self.live.subscribe(),
            core: self.clone(),
            caller,
        }
    }
}

impl VisibleChanges {
    /// Waits until something has changed since the last call. `None` when this node shuts down.
    pub async fn next(&mut self) -> Option<()> {
        loop {
            let is_visible = tokio::select! {
                event = self.feed.next() => match event {
                    FeedEvent::Changes(changes, _) => changes.iter().any(|change| self.sees(change)),
                    FeedEvent::Lagged => true,
                    FeedEvent::Closed => return None,
                },
                job = self.live.recv() => match job {
                    Ok(job) => self.sees_statement(job),
                    Err(RecvError::Lagged(_)) => true,
                    Err(RecvError::Closed) => return None,
                },
                () = self.core.drained() => return None,
            };
            if is_visible {
                // The caller now reads the data again, and sees all changes until now. So the changes that are still
                // in the feed are skipped.
                *self = self.core.changes(self.caller.clone());
                return Some(());
            }
        }
    }

    fn sees(&self, change: &Change) -> bool {
        match change {
            Change::Statement(job, _) => self.sees_statement(*job),
            Change::Session(id) => self.core.view(|registry| {
                let session = registry.session(id);
                session.is_none_or(|session| self.caller.sees_session(session))
            }),
            Change::Tokens => self.caller.may_administer().is_ok(),
            Change::Batch(id) => self.core.view(|registry| {
                let batch = registry.batch(*id);
                batch.is_some_and(|batch| self.caller.sees(&batch.user))
            }),
            Change::Settings | Change::Servers => true,
        }
    }

    fn sees_statement(&self, job: JobId) -> bool {
        self.core.view(|registry| {
            let statement = registry.statement(job);
            statement.is_some_and(|statement| self.caller.sees(&statement.user))
        })
    }
}
