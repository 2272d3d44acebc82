//! Tests of the lease renewer: a node holds its lease while the leader renews it, and rejoins the cluster if the
//! leader refuses.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use libra_actors::lease::{Options, Setup};
use libra_actors::ports::{LeasePort, RenewError};
use libra_actors::supervisor::Node;
use tokio::time::{Instant, sleep};

use crate::cluster::node::options;
use crate::cluster::registry::FakeRegistry;

/// How the leader answers.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Leader {
    Renews,
    RenewsAfter(Duration),
    Hangs,
    Refuses,
    Panics,
}

pub(crate) struct Port {
    leader: Mutex<Leader>,
    rejoined: AtomicUsize,
    /// Whether the leader renews again after the node has rejoined.
    forgiving: AtomicBool,
}

impl Port {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self {
            leader: Mutex::new(Leader::Renews),
            rejoined: AtomicUsize::new(0),
            forgiving: AtomicBool::new(true),
        })
    }

    pub(crate) fn set(&self, leader: Leader) {
        *self.leader.lock().unwrap() = leader;
    }

    fn leader(&self) -> Leader {
        *self.leader.lock().unwrap()
    }
}

#[async_trait]
impl LeasePort for Port {
    async fn renew(&self) -> Result<(), RenewError> {
        match self.leader() {
            Leader::Renews => Ok(()),
            Leader::RenewsAfter(after) => {
                sleep(after).await;
                Ok(())
            }
            Leader::Hangs => std::future::pending().await,
            Leader::Refuses => Err(RenewError::Refused {
                reason: "as the test wants it".to_owned(),
            }),
            Leader::Panics => panic!("as the test wants it"),
        }
    }

    async fn rejoin(&self) -> Result<(), RenewError> {
        self.rejoined.fetch_add(1, Ordering::SeqCst);
        if self.forgiving.load(Ordering::SeqCst) {
            self.set(Leader::Renews);
        }
        Ok(())
    }
}

async fn node() -> (Arc<Port>, Node) {
    let port = Port::new();
    let setup = Setup {
        port: Arc::clone(&port) as _,
        options: Options::default(),
    };
    let node = Node::start(options(&FakeRegistry::new(), Some(setup)));
    let node = node.await.unwrap();
    sleep(Duration::from_millis(1)).await;
    (port, node)
}

/// Silences the leader, and measures how long the lease lasts.
async fn ms_until_expiry(port: &Port, node: &Node) -> u128 {
    port.set(Leader::Hangs);
    let silent = Instant::now();
    while node.lease().period().is_some() {
        sleep(Duration::from_millis(1)).await;
    }
    silent.elapsed().as_millis()
}

#[tokio::test(start_paused = true)]
async fn a_lease_expires_after_its_renewals_stop() {
    let (port, node) = node().await;
    let lease = node.lease();
    let period = lease.period();
    assert!(period.is_some());
    for _ in 0..100 {
        sleep(Duration::from_millis(100)).await;
        assert_eq!(lease.period(), period);
    }
    let left_ms = ms_until_expiry(&port, &node).await;
    // The last renewal was up to 240 ms earlier.
    assert!((950..=1_201).contains(&left_ms), "{left_ms}");
    port.set(Leader::Renews);
    let again = lease.until_held().await;
    assert_ne!(Some(again), period, "another spell");
}

/// A lease starts when the renewal was sent: after an answer that took 0.5 s, 0.7 s are left.
#[tokio::test(start_paused = true)]
async fn a_lease_does_not_last_longer_if_renewals_are_answered_slowly() {
    let (port, node) = node().await;
    port.set(Leader::RenewsAfter(Duration::from_millis(500)));
    let lease = node.lease();
    sleep(Duration::from_secs(3)).await;
    assert!(lease.period().is_some());
    // Pending renewals are still answered. The last of them was sent before now.
    let left_ms = ms_until_expiry(&port, &node).await;
    assert!(left_ms <= 1_201, "{left_ms}");
}

/// A renewal times out after half the lease length.
#[tokio::test(start_paused = true)]
async fn a_reply_after_the_renewal_timeout_does_not_renew_the_lease() {
    let (port, node) = node().await;
    port.set(Leader::RenewsAfter(Duration::from_millis(610)));
    sleep(Duration::from_secs(3)).await;
    assert_eq!(node.lease().period(), None);
}

#[tokio::test(start_paused = true)]
async fn a_hanging_renewal_does_not_block_the_next_renewal() {
    let (port, node) = node().await;
    let period = node.lease().period();
    for _ in 0..10 {
        port.set(Leader::Hangs);
        sleep(Duration::from_millis(400)).await;
        port.set(Leader::Renews);
        sleep(Duration::from_millis(900)).await;
    }
    assert_eq!(node.lease().period(), period);
}

#[tokio::test(start_paused = true)]
async fn a_node_rejoins_once_after_its_renewal_is_rejected() {
    let (port, node) = node().await;
    let period = node.lease().period();
    port.set(Leader::Refuses);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(port.rejoined.load(Ordering::SeqCst), 1);
    assert!(node.lease().period().is_some());
    assert_ne!(node.lease().period(), period);
}

#[tokio::test(start_paused = true)]
async fn a_node_holds_no_lease_while_its_renewals_are_rejected() {
    let (port, node) = node().await;
    port.forgiving.store(false, Ordering::SeqCst);
    port.set(Leader::Refuses);
    sleep(Duration::from_millis(300)).await;
    for _ in 0..50 {
        assert_eq!(node.lease().period(), None);
        sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_renewer_recovers_after_renewals_panic() {
    let (port, node) = node().await;
    port.set(Leader::Panics);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(node.lease().period(), None);
    port.set(Leader::Renews);
    sleep(Duration::from_secs(1)).await;
    assert!(node.lease().period().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_single_node_holds_its_lease_without_renewals() {
    let node = Node::start(options(&FakeRegistry::new(), None))
        .await
        .unwrap();
    sleep(Duration::from_secs(60)).await;
    assert!(node.lease().period().is_some());
}
