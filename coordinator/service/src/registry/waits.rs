//! Lets requests wait for changes of statements and sessions. All waiters of a node share one subscription to the
//! registry.
//!
//! **Invariant:** a request misses no change if it creates its waiter before it reads the registry. A dropped waiter
//! leaves nothing behind.

use std::collections::HashMap;
use std::sync::Arc;

use libra_proto::types::{BatchId, Change, JobId, SessionId};
use libra_raft::{ChangeFeed, FeedEvent};
use parking_lot::Mutex;
use tokio::sync::{broadcast, watch};

use crate::ServiceError;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Topic {
    Statement(JobId),
    Session(SessionId),
    Batch(BatchId),
}

#[derive(Debug, Default)]
struct State {
    /// Notified when any token has changed.
    tokens: watch::Sender<()>,
    /// Notified when a batch, a pool or another setting has changed.
    batches: watch::Sender<()>,
    topics: HashMap<Topic, watch::Sender<()>>,
    closed: bool,
}

/// All waiters of this node. Cheap to clone: all clones share the same state.
#[derive(Debug, Clone, Default)]
pub(crate) struct Waiters {
    state: Arc<Mutex<State>>,
}

/// Waits for changes of a statement, of a session, or of both.
#[derive(Debug)]
pub struct Waiter {
    waiters: Waiters,
    first: (Topic, watch::Receiver<()>),
    second: Option<(Topic, watch::Receiver<()>)>,
}

impl Waiters {
    /// Subscribes to changes of a statement, and of its session if given.
    pub(crate) fn waiter(&self, job: JobId, session: Option<&SessionId>) -> Waiter {
        let session = session.map(|id| Topic::Session(id.clone()));
        self.wait_for(Topic::Statement(job), session)
    }

    /// Subscribes to changes of a session.
    pub(crate) fn session_waiter(&self, session: &SessionId) -> Waiter {
        self.wait_for(Topic::Session(session.clone()), None)
    }

    /// Subscribes to changes of a batch.
    pub(crate) fn batch_waiter(&self, id: BatchId) -> Waiter {
        self.wait_for(Topic::Batch(id), None)
    }

    /// Subscribes to changes of tokens.
    pub(crate) fn tokens(&self) -> watch::Receiver<()> {
        self.state.lock().tokens.subscribe()
    }

    /// Subscribes to changes of all batches, and of the pools and settings that decide which batch runs next.
    pub(crate) fn batches(&self) -> watch::Receiver<()> {
        self.state.lock().batches.subscribe()
    }

    fn wait_for(&self, first: Topic, second: Option<Topic>) -> Waiter {
        let mut state = self.state.lock();
        let first = state.subscribe(first);
        let second = second.map(|topic| state.subscribe(topic));
        Waiter {
            waiters: self.clone(),
            first,
            second,
        }
    }

    /// Forwards changes to the waiters until the registry stops.
    pub(crate) async fn forward_changes(
        self,
        mut feed: ChangeFeed,
        mut live: broadcast::Receiver<JobId>,
    ) {
        let mut live_open = true;
        loop {
            tokio::select! {
                event = feed.next() => match event {
                    FeedEvent::Changes(changes, _) => self.notify(&changes),
                    FeedEvent::Lagged => self.state.lock().notify_all(),
                    FeedEvent::Closed => return self.state.lock().close(),
                },
                job = live.recv(), if live_open => match job {
                    Ok(job) => self.state.lock().notify(&Topic::Statement(job)),
                    Err(broadcast::error::RecvError::Lagged(_)) => self.state.lock().notify_all(),
                    Err(broadcast::error::RecvError::Closed) => live_open = false,
                },
            }
        }
    }

    fn notify(&self, changes: &[Change]) {
        let state = self.state.lock();
        for change in changes {
            match change {
                Change::Statement(job, _) => state.notify(&Topic::Statement(*job)),
                Change::Session(id) => state.notify(&Topic::Session(id.clone())),
                Change::Batch(id) => {
                    state.notify(&Topic::Batch(*id));
                    state.batches.send_replace(());
                }
                Change::Tokens => state.tokens.send_replace(()),
                Change::Settings => state.batches.send_replace(()),
                Change::Servers => {}
            }
        }
    }
}

impl State {
    fn subscribe(&mut self, topic: Topic) -> (Topic, watch::Receiver<()>) {
        if self.closed {
            // A receiver without a sender: its first wait fails.
            return (topic, watch::channel(()).1);
        }
        let sender = self.topics.entry(topic.clone()).or_default();
        let receiver = sender.subscribe();
        (topic, receiver)
    }

    fn notify(&self, topic: &Topic) {
        if let Some(sender) = self.topics.get(topic) {
            sender.send_replace(());
        }
    }

    fn notify_all(&self) {
        for sender in self.topics.values().chain([&self.tokens, &self.batches]) {
            sender.send_replace(());
        }
    }

    fn close(&mut self) {
        self.closed = true;
        self.topics.clear();
    }

    fn unsubscribe(&mut self, topic: &Topic) {
        let empty = |sender: &watch::Sender<()>| sender.receiver_count() == 0;
        if self.topics.get(topic).is_some_and(empty) {
            self.topics.remove(topic);
        }
    }
}

impl Waiter {
    /// Waits for the next change since the last call.
    ///
    /// # Errors
    /// When the registry has stopped.
    ///
    /// # Cancel safety
    /// Nothing is lost when the future is dropped.
    pub async fn changed(&mut self) -> Result<(), ServiceError> {
        let first = self.first.1.changed();
        let changed = match &mut self.second {
            None => first.await,
            Some((_, second)) => tokio::select! {
                changed = first => changed,
                changed = second.changed() => changed,
            },
        };
        changed.map_err(|_| ServiceError::no_leader(false))
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        // Replaces both receivers, which drops them. This must happen first, because `unsubscribe` counts the
        // remaining receivers.
        let closed = watch::channel(()).1;
        self.first.1 = closed.clone();
        let second = self.second.take().map(|(topic, _)| topic);
        let mut state = self.waiters.state.lock();
        state.unsubscribe(&self.first.0);
        if let Some(topic) = second {
            state.unsubscribe(&topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JOB: JobId = JobId(7);

    fn session() -> SessionId {
        "s".parse().unwrap()
    }

    fn touched() -> [Change; 1] {
        [Change::Statement(JOB, session())]
    }

    #[tokio::test]
    async fn a_waiter_sees_a_change_made_before_it_starts_waiting() {
        let waiters = Waiters::default();
        let mut waiter = waiters.waiter(JOB, None);
        waiters.notify(&touched());
        assert_eq!(waiter.changed().await, Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_wakes_only_the_affected_waiters() {
        let waiters = Waiters::default();
        let mut other = waiters.waiter(JobId(8), None);
        let mut of_session = waiters.waiter(JobId(9), Some(&session()));
        waiters.notify(&touched());
        waiters.notify(&[Change::Session(session())]);
        assert_eq!(of_session.changed().await, Ok(()));
        let second = std::time::Duration::from_secs(1);
        assert!(tokio::time::timeout(second, other.changed()).await.is_err());
    }

    #[tokio::test]
    async fn waiters_get_an_error_after_shutdown() {
        let waiters = Waiters::default();
        let mut waiter = waiters.waiter(JOB, None);
        waiters.state.lock().notify_all();
        assert_eq!(waiter.changed().await, Ok(()));
        waiters.state.lock().close();
        assert_eq!(waiter.changed().await, Err(ServiceError::no_leader(false)));
        let mut late = waiters.waiter(JOB, None);
        assert_eq!(late.changed().await, Err(ServiceError::no_leader(false)));
    }

    #[test]
    fn dropping_the_last_waiter_removes_its_topic() {
        let waiters = Waiters::default();
        let first = waiters.waiter(JOB, Some(&session()));
        let second = waiters.waiter(JOB, None);
        drop(first);
        assert_eq!(waiters.state.lock().topics.len(), 1);
        drop(second);
        assert!(waiters.state.lock().topics.is_empty());
    }
}
