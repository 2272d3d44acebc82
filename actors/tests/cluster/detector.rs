//! Tests which nodes the failure detector declares down, when, and in which term.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use libra_actors::lease::{DetectorHandle, Liveness, Options, Refusal, Renewal, Setup};
use libra_actors::supervisor::Node;
use libra_proto::registry::NodeState;
use libra_proto::registry::command::Kind;
use libra_proto::types::NodeId;
use tokio::time::{Instant, sleep};

use crate::cluster::node::options;
use crate::cluster::registry::FakeRegistry;
use crate::cluster::renewer::{Leader, Port};

/// Lease length plus margin.
const LIMIT: Duration = Duration::from_millis(1_400);
const TICK: Duration = Duration::from_millis(50);

async fn node() -> (Arc<FakeRegistry>, Node) {
    let registry = FakeRegistry::new();
    registry.put_node(1, "a");
    registry.put_node(2, "b");
    let port = Port::new();
    port.set(Leader::Hangs);
    let lease = Setup {
        port,
        options: Options::default(),
    };
    let node = Node::start(options(&registry, Some(lease))).await.unwrap();
    (registry, node)
}

async fn begin_term(registry: &FakeRegistry, term: u64) {
    registry.lead(Some(term));
    sleep(Duration::from_millis(10)).await;
}

/// Node 1 renews its lease for this time.
async fn renewing(detector: &DetectorHandle, time: Duration) {
    let until = Instant::now() + time;
    while Instant::now() < until {
        renew(detector, 1, "a").unwrap();
        sleep(TICK).await;
    }
}

fn renew(detector: &DetectorHandle, node: u64, boot_id: &str) -> Result<(), Refusal> {
    let renewal = Renewal {
        node_id: NodeId(node),
        boot_id: boot_id.to_owned(),
        unreachable: BTreeSet::new(),
    };
    detector.renewed(renewal, Instant::now())
}

/// The nodes that were declared down: term, boot id and node id.
fn declared(registry: &FakeRegistry) -> Vec<(u64, String, u64)> {
    let journal = registry.journal().into_iter();
    let down = journal.filter_map(|proposal| match proposal.kind {
        Kind::NodeDown(down) => Some((proposal.term, down.boot_id, down.node_id)),
        _ => None,
    });
    down.collect()
}

#[tokio::test(start_paused = true)]
async fn a_follower_rejects_lease_renewals() {
    let (registry, node) = node().await;
    let detector = node.detector();
    sleep(LIMIT * 3).await;
    assert_eq!(renew(&detector, 1, "a"), Err(Refusal::NotLeading));
    assert_eq!(detector.observe(), None);
    assert_eq!(declared(&registry), []);
}

#[tokio::test(start_paused = true)]
async fn a_silent_node_is_declared_down_in_the_leaders_term() {
    let (registry, node) = node().await;
    let detector = node.detector();
    begin_term(&registry, 7).await;
    renewing(&detector, LIMIT - TICK).await;
    assert_eq!(declared(&registry), []);
    let states: Vec<Liveness> = detector
        .observe()
        .unwrap()
        .iter()
        .map(|n| n.state)
        .collect();
    assert_eq!(states, [Liveness::Up, Liveness::Suspect]);
    renewing(&detector, TICK * 3).await;
    assert_eq!(declared(&registry), [(7, "b".to_owned(), 2)]);
    assert_eq!(renew(&detector, 2, "b"), Err(Refusal::Expired));
}

#[tokio::test(start_paused = true)]
async fn a_proposal_to_declare_a_node_down_is_retried_until_committed() {
    let (registry, node) = node().await;
    let detector = node.detector();
    registry.set_unknown(true);
    begin_term(&registry, 7).await;
    renewing(&detector, LIMIT + Duration::from_secs(1)).await;
    let times = declared(&registry).len();
    assert!((2..=6).contains(&times), "{times}");
    registry.set_node_state(2, NodeState::Down);
    renewing(&detector, Duration::from_millis(300)).await;
    let times = declared(&registry).len();
    renewing(&detector, Duration::from_secs(1)).await;
    assert_eq!(declared(&registry).len(), times);
    assert_eq!(renew(&detector, 2, "b"), Err(Refusal::NotRegistered));
    // The node restarts.
    registry.put_node(2, "b2");
    assert_eq!(renew(&detector, 2, "b2"), Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_new_term_restarts_all_lease_timers() {
    let (registry, node) = node().await;
    let detector = node.detector();
    begin_term(&registry, 7).await;
    renewing(&detector, LIMIT - TICK * 2).await;
    begin_term(&registry, 8).await;
    renewing(&detector, LIMIT - TICK).await;
    assert_eq!(declared(&registry), []);
    renewing(&detector, TICK * 3).await;
    assert_eq!(declared(&registry), [(8, "b".to_owned(), 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_ended_is_declared_down_at_once() {
    let (registry, node) = node().await;
    let detector = node.detector();
    begin_term(&registry, 7).await;
    renew(&detector, 2, "b").unwrap();
    detector.ended(NodeId(2), "b".to_owned());
    // Far less than a lease.
    sleep(Duration::from_millis(10)).await;
    assert_eq!(declared(&registry), [(7, "b".to_owned(), 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_declares_a_node_down_if_it_crashed_before_the_election() {
    let (registry, node) = node().await;
    let detector = node.detector();
    detector.ended(NodeId(1), "an earlier start".to_owned());
    detector.ended(NodeId(2), "b".to_owned());
    begin_term(&registry, 7).await;
    assert_eq!(declared(&registry), [(7, "b".to_owned(), 2)]);
    assert_eq!(renew(&detector, 2, "b"), Err(Refusal::Expired));
    assert_eq!(renew(&detector, 1, "a"), Ok(()));
}

/// The decision that a node is down may be committed although no answer has arrived.
#[tokio::test(start_paused = true)]
async fn an_expired_lease_stays_expired_after_the_detector_crashes() {
    let (registry, node) = node().await;
    let detector = node.detector();
    registry.set_unknown(true);
    begin_term(&registry, 7).await;
    renewing(&detector, LIMIT + TICK).await;
    assert_eq!(renew(&detector, 2, "b"), Err(Refusal::Expired));
    registry.panic_the_detector();
    sleep(TICK * 2).await;
    assert_eq!(renew(&detector, 1, "a"), Ok(()));
    assert_eq!(renew(&detector, 2, "b"), Err(Refusal::Expired));
}
