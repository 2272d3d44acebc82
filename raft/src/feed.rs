//! Publishes the changes of each applied log entry to subscribers.
//!
//! **Invariant:** publishing never waits. A subscriber that is too slow gets `Lagged`, and must read everything
//! again.

use std::sync::Arc;

use libra_proto::types::Change;
use parking_lot::Mutex;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;

/// A message of a [`ChangeFeed`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FeedEvent {
    /// The changes made by newly applied commands, in log order, and the log index of the last command. A subscriber
    /// that reads the registry after [`crate::Handle::subscribe`] may have seen some of these changes there already.
    Changes(Arc<[Change]>, u64),
    /// The subscriber has missed changes, so it must read everything again.
    Lagged,
    /// The node has stopped. This is the last message.
    Closed,
}

/// A subscription to the changes of the registry.
#[derive(Debug)]
pub struct ChangeFeed {
    receiver: Option<broadcast::Receiver<Arc<FeedEvent>>>,
}

impl ChangeFeed {
    /// Waits for the next message.
    pub async fn next(&mut self) -> FeedEvent {
        let Some(receiver) = &mut self.receiver else {
            return FeedEvent::Closed;
        };
        match receiver.recv().await {
            Ok(event) => FeedEvent::clone(&event),
            Err(RecvError::Lagged(_)) => FeedEvent::Lagged,
            Err(RecvError::Closed) => {
                self.receiver = None;
                FeedEvent::Closed
            }
        }
    }

    /// Waits until the registry has changed since the last call. Discards all pending changes, so the caller must then
    /// read the registry. Returns `false` once the node has stopped.
    pub async fn changed(&mut self) -> bool {
        let is_open = self.next().await != FeedEvent::Closed;
        if let Some(receiver) = &mut self.receiver {
            *receiver = receiver.resubscribe();
        }
        is_open
    }
}

/// Sends the changes of the registry to all subscribers.
#[derive(Debug)]
pub(crate) struct Publisher {
    /// `None` once the node has stopped.
    sender: Mutex<Option<broadcast::Sender<Arc<FeedEvent>>>>,
}

impl Publisher {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            sender: Mutex::new(Some(broadcast::Sender::new(capacity))),
        }
    }

    pub(crate) fn subscribe(&self) -> ChangeFeed {
        let sender = self.sender.lock();
        ChangeFeed {
            receiver: sender.as_ref().map(broadcast::Sender::subscribe),
        }
    }

    pub(crate) fn changes(&self, changes: Vec<Change>, index: u64) {
        if !changes.is_empty() {
            self.send(FeedEvent::Changes(changes.into(), index));
        }
    }

    /// Tells the subscribers that a snapshot has replaced the whole registry.
    pub(crate) fn replaced(&self) {
        self.send(FeedEvent::Lagged);
    }

    pub(crate) fn close(&self) {
        *self.sender.lock() = None;
    }

    fn send(&self, event: FeedEvent) {
        let sender = self.sender.lock();
        if let Some(sender) = sender.as_ref() {
            // The send fails if there are no subscribers.
            let _ = sender.send(Arc::new(event));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_subscriber_receives_changes_in_order_until_the_feed_closes() {
        let publisher = Publisher::new(4);
        let mut feed = publisher.subscribe();
        publisher.changes(vec![Change::Settings], 1);
        publisher.changes(vec![], 2);
        publisher.changes(vec![Change::Settings, Change::Settings], 3);
        publisher.close();
        assert_eq!(
            feed.next().await,
            FeedEvent::Changes([Change::Settings].into(), 1)
        );
        assert_eq!(
            feed.next().await,
            FeedEvent::Changes([Change::Settings, Change::Settings].into(), 3)
        );
        assert_eq!(feed.next().await, FeedEvent::Closed);
        assert_eq!(feed.next().await, FeedEvent::Closed);
        assert_eq!(publisher.subscribe().next().await, FeedEvent::Closed);
    }

    #[tokio::test]
    async fn a_slow_subscriber_resumes_after_one_lag_notification() {
        let publisher = Publisher::new(2);
        let mut feed = publisher.subscribe();
        for index in 1..=5 {
            publisher.changes(vec![Change::Settings], index);
        }
        assert_eq!(feed.next().await, FeedEvent::Lagged);
        assert_eq!(
            feed.next().await,
            FeedEvent::Changes([Change::Settings].into(), 4)
        );
    }

    #[tokio::test]
    async fn many_changes_coalesce_into_one_wakeup() {
        let publisher = Publisher::new(2);
        let mut feed = publisher.subscribe();
        for index in 1..=5 {
            publisher.changes(vec![Change::Settings], index);
        }
        assert!(feed.changed().await);
        publisher.changes(vec![Change::Tokens], 6);
        assert_eq!(
            feed.next().await,
            FeedEvent::Changes([Change::Tokens].into(), 6)
        );
        publisher.close();
        assert!(!feed.changed().await);
    }

    #[tokio::test]
    async fn subscribers_get_a_lag_notification_when_the_registry_is_replaced() {
        let publisher = Publisher::new(2);
        let mut feed = publisher.subscribe();
        publisher.replaced();
        assert_eq!(feed.next().await, FeedEvent::Lagged);
    }
}
