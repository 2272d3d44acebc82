//! A leader that crashes or is cut off is replaced, and no acknowledged command is lost.

use std::time::{Duration, Instant};

use futures::future::join_all;
use libra_proto::types::NodeId;

use crate::cluster::support::{Cut, Group, Load, put_pool, read_pools};

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commands_survive_killing_the_leader() {
    let mut group = Group::formed(3).await;
    for _ in 0..2 {
        let killed = group.leader().await;
        let others: Vec<_> = (1..=3).filter(|id| *id != killed).collect();
        let handles: Vec<_> = others.iter().map(|id| group.handle(*id)).collect();
        let load = Load::start(&handles);
        load.progress(20).await;
        group.kill(killed).await;
        load.progress(50).await;
        let report = load.finish().await;
        assert_eq!(report.refused, 0, "{report:?}");
        // Each writer has one pending command when the leader crashes.
        assert!(report.unknown <= 4, "{} unknown", report.unknown);
        group.start(killed).await;
        group.wait_formed([killed]).await;
        for id in 1..=3 {
            let kept = read_pools(&group.handle(id)).await;
            assert!(report.acknowledged.is_subset(&kept), "node {id}");
        }
        group.agree().await;
    }
    group.shutdown().await;
}

/// A group whose leader was just killed, the id of that leader, and the other ids. By themselves the others
/// hold an election after 10 s at the earliest.
async fn group_without_its_leader() -> (Group, u64, Vec<u64>) {
    let mut group = Group::new(3);
    group.adjust = |options| {
        options.election_min = Duration::from_secs(10);
        options.election_max = Duration::from_secs(20);
    };
    group.start_all().await;
    // With equal logs, either survivor can win.
    group.agree().await;
    let killed = group.leader().await;
    let others = (1..=3).filter(|id| *id != killed).collect();
    group.kill(killed).await;
    (group, killed, others)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_known_to_be_dead_is_replaced_at_once() {
    let (group, killed, others) = group_without_its_leader().await;
    let died = Instant::now();
    // Both get the report, one of them twice.
    for id in others.iter().chain(&others[..1]) {
        group.handle(*id).replace_leader(NodeId(killed)).await;
    }
    group.until_another_leads(killed).await;
    assert!(died.elapsed() < Duration::from_secs(10));
    let leader = group.handle(group.leader().await);
    assert_eq!(leader.predecessor(), None, "its silence was not waited for");
    leader.propose(put_pool(1)).await.unwrap();
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_split_vote_is_quickly_followed_by_another_election() {
    let (group, killed, others) = group_without_its_leader().await;
    let died = Instant::now();
    // They cannot reach each other, so each votes for itself.
    group.net.isolate(others[0], Cut::BlackHole);
    let handles: Vec<_> = others.iter().map(|id| group.handle(*id)).collect();
    let replace = handles.iter().map(|it| it.replace_leader(NodeId(killed)));
    join_all(replace).await;
    group.net.heal();
    group.until_another_leads(killed).await;
    assert!(died.elapsed() < Duration::from_secs(10));
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn falsely_reporting_the_leader_dead_loses_no_acknowledged_command() {
    let group = Group::formed(3).await;
    let handles = [1, 2, 3].map(|id| group.handle(id));
    let load = Load::start(&handles);
    for _ in 0..3 {
        load.progress(10).await;
        let living = NodeId(group.leader().await);
        for handle in &handles {
            handle.replace_leader(living).await;
        }
    }
    load.progress(10).await;
    let report = load.finish().await;
    assert!(
        report
            .acknowledged
            .is_subset(&read_pools(&handles[0]).await)
    );
    group.agree().await;
    group.shutdown().await;
}
