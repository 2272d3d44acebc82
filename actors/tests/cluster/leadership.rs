//! The leader's actors start with leadership, stop with it, and propose in their term only.

use std::sync::Arc;
use std::time::Duration;

use libra_actors::supervisor::Node;
use libra_proto::registry::command::Kind;
use tokio::time::sleep;

use crate::cluster::node::options;
use crate::cluster::registry::{FakeRegistry, STARTED_MS};

/// Longer than a few rounds of the reaper. The tokio clock of these tests is paused.
const ROUNDS: Duration = Duration::from_secs(2);

/// A node with a statement that stays overdue.
async fn node() -> (Arc<FakeRegistry>, Node) {
    let registry = FakeRegistry::new();
    registry.set_overdue(&[1]);
    let node = Node::start(options(&registry, None)).await.unwrap();
    (registry, node)
}

/// The terms of all proposals to end overdue statements, from the `nth` on.
fn terms(registry: &FakeRegistry, nth: usize) -> Vec<u64> {
    let journal = registry.journal().into_iter();
    let deadlines = journal.filter(|p| matches!(p.kind, Kind::TimeOut(_)));
    deadlines.map(|p| p.term).skip(nth).collect()
}

#[tokio::test(start_paused = true)]
async fn a_follower_proposes_no_command() {
    let (registry, _node) = node().await;
    sleep(ROUNDS).await;
    assert_eq!(terms(&registry, 0), [0; 0]);
    registry.lead(Some(3));
    sleep(ROUNDS).await;
    let in_the_third = terms(&registry, 0);
    assert!(in_the_third.len() > 3 && in_the_third.iter().all(|term| *term == 3));
    registry.lead(None);
    sleep(Duration::from_millis(1)).await;
    let before = terms(&registry, 0).len();
    sleep(ROUNDS).await;
    assert_eq!(terms(&registry, before), [0; 0]);
}

#[tokio::test(start_paused = true)]
async fn flapping_leadership_leaves_exactly_one_reaper_running() {
    let (registry, _node) = node().await;
    for term in 1..200 {
        registry.lead((term % 3 != 0).then_some(term));
        sleep(Duration::from_millis(term % 7)).await;
    }
    registry.lead(Some(500));
    sleep(ROUNDS).await;
    let before = terms(&registry, 0).len();
    sleep(ROUNDS).await;
    let now = terms(&registry, before);
    // One proposal every 200 ms: only one reaper runs.
    assert!((8..=12).contains(&now.len()), "{now:?}");
    assert!(now.iter().all(|term| *term == 500));
    let all = terms(&registry, 0);
    assert!(all.is_sorted(), "{all:?}");
}

/// Deadlines use the registry clock. So a node with a wrong clock finds them overdue at the same time as the
/// others.
#[tokio::test(start_paused = true)]
async fn deadlines_use_the_registry_clock_not_the_wall_clock() {
    const SKEW_MS: u64 = 600_000;
    for (clock_ms, wall_ms) in [
        (STARTED_MS, STARTED_MS + SKEW_MS),
        (STARTED_MS + SKEW_MS, STARTED_MS),
    ] {
        let registry = FakeRegistry::new();
        registry.set_clocks(clock_ms, wall_ms);
        let _node = Node::start(options(&registry, None)).await.unwrap();
        registry.lead(Some(3));
        sleep(ROUNDS).await;
        let asked = registry.asked_ms();
        // The tokio clock of this test is paused. The actors measure the real time.
        let late = asked.checked_sub(clock_ms);
        assert!(
            late.is_some_and(|ms| ms < SKEW_MS / 2),
            "{asked} for {clock_ms}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_reaper_removes_old_statements_as_fast_as_they_accumulate() {
    let (registry, _node) = node().await;
    registry.lead(Some(3));
    for _ in 0..4 {
        registry.set_old(1_500);
        sleep(ROUNDS).await;
        assert_eq!(registry.old(), 0);
    }
    // Deadlines were checked in the meantime, too.
    assert!(terms(&registry, 0).len() > 30);
}

/// Without an answer, the next sweep tries again. The reaper does not repeat the proposal at once.
#[tokio::test(start_paused = true)]
async fn the_reaper_retries_an_unanswered_proposal_only_at_the_next_sweep() {
    let (registry, _node) = node().await;
    registry.set_old(1_500);
    registry.set_unknown(true);
    registry.lead(Some(3));
    sleep(ROUNDS).await;
    let asked = registry.proposed(|kind| matches!(kind, Kind::Retire(_)).then_some(()));
    assert!((1..=3).contains(&asked.len()), "{}", asked.len());
}

#[tokio::test(start_paused = true)]
async fn a_crashed_reaper_is_restarted_in_the_same_term() {
    let (registry, _node) = node().await;
    registry.panic_times(2);
    registry.lead(Some(3));
    sleep(ROUNDS).await;
    let terms = terms(&registry, 0);
    assert!(terms.len() > 3 && terms.iter().all(|term| *term == 3));
}

#[tokio::test(start_paused = true)]
async fn a_node_stops_if_its_reaper_keeps_crashing() {
    let (registry, mut node) = node().await;
    registry.panic_times(usize::MAX);
    registry.lead(Some(3));
    let ended = tokio::time::timeout(Duration::from_secs(60), node.ended()).await;
    assert!(ended.is_ok());
}
