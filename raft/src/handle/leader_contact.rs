//! Records when this node last received a message from the leader.
//!
//! openraft keeps naming a silent node as the leader until another node is elected. This node sends no requests to a
//! silent leader, because the responses may never come.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The time of the leader's last message to this node.
#[derive(Debug, Default)]
pub(crate) struct LeaderContact(Mutex<Option<Instant>>);

impl LeaderContact {
    /// Records a message from the leader.
    pub(crate) fn record(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Whether the leader's last message is at most `max_age` old.
    pub(crate) fn is_recent(&self, max_age: Duration) -> bool {
        self.0.lock().is_some_and(|at| at.elapsed() <= max_age)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn leader_contact_expires_after_the_given_interval() {
        let contact = LeaderContact::default();
        let second = Duration::from_secs(1);
        assert!(!contact.is_recent(second));
        contact.record();
        assert!(contact.is_recent(second));
        tokio::time::advance(second).await;
        assert!(contact.is_recent(second));
        tokio::time::advance(Duration::from_millis(2)).await;
        assert!(!contact.is_recent(second));
        contact.record();
        assert!(contact.is_recent(second));
    }
}
