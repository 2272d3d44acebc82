//! A node that was away catches up by the log or by a snapshot. A wiped one starts from nothing.

use std::path::Path;

use libra_proto::registry::{Command, Members, command};
use libra_raft::SnapshotPolicy;

use crate::cluster::support::{Group, named, pools, propose_all, put_pool, read_pools, until};

/// A group with short logs.
async fn snapshotting() -> Group {
    let mut group = Group::new(3);
    group.adjust = |options| {
        options.snapshot = SnapshotPolicy {
            entries: 10,
            log_bytes: u64::MAX,
        };
    };
    group.start_all().await;
    group
}

fn temporary_files(dir: &Path) -> Vec<String> {
    let files = std::fs::read_dir(dir.join("snapshots")).unwrap();
    let names = files.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(".tmp")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_node_installs_a_snapshot() {
    let mut group = snapshotting().await;
    let away = group.follower().await;
    let before = group.handle(away).status().last_log_index;
    group.kill(away).await;
    let leader = group.leader().await;
    let mut number = 0;
    while group.handle(leader).status().purged_index <= before {
        propose_all(&group.handle(leader), number..number + 10).await;
        number += 10;
        assert!(number < 1000, "{:?}", group.handle(leader).status());
    }
    group.start(away).await;
    let handle = group.handle(away);
    assert_eq!(read_pools(&handle).await, named(0..number));
    until("the snapshot to be counted", || {
        handle.status().snapshot_index > before
    })
    .await;
    until("nothing of the reception is left", || {
        temporary_files(&group.dir(away)).is_empty()
    })
    .await;
    // It continues with the log, and keeps its data.
    propose_all(&group.handle(away), number..number + 5).await;
    group.kill(away).await;
    group.start(away).await;
    assert_eq!(read_pools(&group.handle(away)).await, named(0..number + 5));
    group.agree().await;
    group.shutdown().await;
}

/// Creates a pool whose record has 15 kB.
fn put_large_pool(number: u64) -> Command {
    let mut command = put_pool(number);
    let Some(command::Kind::PutPool(put)) = &mut command.kind else {
        unreachable!()
    };
    put.pool.as_mut().unwrap().open_to = Some(Members {
        users: (0..250).map(|user| format!("u{user:057}")).collect(),
        groups: Vec::new(),
    });
    command
}

/// The transfer takes 3 s, which is six times the usual timeout of a ping.
async fn catch_up_on_a_slow_link(mut group: Group) {
    let away = group.follower().await;
    group.kill(away).await;
    let leader = group.handle(group.leader().await);
    for number in 0..50 {
        leader.propose(put_large_pool(number)).await.unwrap();
    }
    group.net.throttle(away);
    group.start(away).await;
    let handle = group.handle(away);
    until("the node to catch up", || pools(&handle) == named(0..50)).await;
    propose_all(&leader, 50..55).await;
    group.agree().await;
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_from_the_log_over_a_slow_link() {
    catch_up_on_a_slow_link(Group::formed(3).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_catches_up_from_a_snapshot_over_a_slow_link() {
    catch_up_on_a_slow_link(snapshotting().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_node_rejoins_as_a_new_member() {
    for (mut group, ids) in [
        (Group::formed(3).await, 1..=1),
        (snapshotting().await, 1..=2),
    ] {
        // This also holds for node 1, which forms groups.
        for wiped in ids {
            propose_all(&group.handle(3), wiped * 100..wiped * 100 + 40).await;
            let old = group.handle(wiped).status().store_uuid;
            group.kill(wiped).await;
            group.wipe(wiped);
            group.start(wiped).await;
            group.wait_formed([wiped]).await;
            let handle = group.handle(wiped);
            assert_ne!(handle.status().store_uuid, old);
            until("it has a vote, with its new store", || {
                let status = handle.status();
                let mut members = status.members.iter();
                members
                    .any(|m| m.node_id.0 == wiped && m.voter && m.store_uuid == status.store_uuid)
            })
            .await;
            assert_eq!(read_pools(&handle).await, pools(&group.handle(3)));
            assert_eq!(handle.status().members.len(), 3);
            group.agree().await;
        }
        group.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wiped_node_does_not_vote_until_it_is_readmitted() {
    let mut group = Group::formed(3).await;
    propose_all(&group.handle(3), 0..10).await;
    // One of three nodes is down and one is empty. The third must not get a quorum from the empty one.
    let gone = group.leader().await;
    let others: Vec<_> = (1..=3).filter(|id| *id != gone).collect();
    let (wiped, left) = (others[0], others[1]);
    group.kill(gone).await;
    group.kill(wiped).await;
    group.wipe(wiped);
    group.start(wiped).await;
    let waited = group
        .node(wiped)
        .node
        .formed(std::time::Duration::from_secs(4))
        .await;
    waited.unwrap_err();
    assert_eq!(*group.handle(left).leadership().borrow(), None);
    assert_eq!(group.handle(wiped).status().last_log_index, 0);
    // Once the other node is back there is a quorum, and the empty one is admitted.
    group.start(gone).await;
    group.wait_formed([gone, wiped]).await;
    assert_eq!(read_pools(&group.handle(wiped)).await, named(0..10));
    group.agree().await;
    group.shutdown().await;
}
