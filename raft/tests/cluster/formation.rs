//! Exactly one group is formed, whatever the order and delay of the starts.

use std::time::Duration;

use libra_raft::{FormError, Formation};

use crate::cluster::support::{Cut, Group, LIMIT, named, put_pool, read_pools, until};

#[tokio::test(flavor = "multi_thread")]
async fn nodes_started_in_any_order_form_one_group() {
    for (order, pause_ms) in [
        ([1, 2, 3], 200),
        ([1, 3, 2], 20),
        ([2, 1, 3], 120),
        ([2, 3, 1], 250),
        ([3, 1, 2], 60),
        ([3, 2, 1], 0),
    ] {
        let mut group = Group::new(3);
        for id in order {
            group.start(id).await;
            // The nodes start at different times.
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
        group.wait_formed(order).await;
        group.handle(order[0]).propose(put_pool(1)).await.unwrap();
        for id in order {
            assert_eq!(read_pools(&group.handle(id)).await, named([1]), "{order:?}");
            let members = group.handle(id).status().members;
            let votes: Vec<_> = members.iter().map(|member| member.voter).collect();
            assert_eq!(votes, [true; 3], "{order:?}");
        }
        group.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_group_forms_until_every_peer_has_started() {
    let mut group = Group::new(3);
    group.start(1).await;
    group.start(3).await;
    let error = group.node(1).node.formed(Duration::from_secs(2)).await;
    match error.unwrap_err() {
        FormError::TimedOut { reason, .. } => assert!(reason.contains("node 2"), "{reason}"),
        error => panic!("{error}"),
    }
    assert_eq!(group.handle(1).status().last_log_index, 0);
    assert!(group.handle(1).status().members.is_empty());
    group.start(2).await;
    group.wait_formed([1, 2, 3]).await;
    group.agree().await;
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_group_forms_once_an_unreachable_node_becomes_reachable() {
    let mut group = Group::new(3);
    group.net.isolate(1, Cut::BlackHole);
    for id in [1, 2, 3] {
        group.start(id).await;
    }
    until("node 3 waits for node 1", || {
        matches!(group.node(3).formation(), Formation::Waiting { reason } if reason.contains("node 1"))
    })
    .await;
    group.net.heal();
    group.wait_formed([1, 2, 3]).await;
    group.agree().await;
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_restart_keeps_the_existing_membership_and_data() {
    let mut group = Group::formed(3).await;
    group.handle(2).propose(put_pool(1)).await.unwrap();
    let stores: Vec<_> = group.handle(1).status().members;
    for round in 0..2 {
        // First in order, then with node 1, which forms groups, in the middle.
        for id in [3, 2, 1] {
            group.kill(id).await;
        }
        for id in if round == 0 { [1, 2, 3] } else { [3, 1, 2] } {
            group.start(id).await;
            group.wait_formed([id]).await;
        }
        assert_eq!(read_pools(&group.handle(1)).await, named([1]));
        let members = group.handle(1).status().members;
        let uuids = |members: &[libra_raft::Member]| -> Vec<String> {
            members.iter().map(|m| m.store_uuid.clone()).collect()
        };
        assert_eq!(uuids(&members), uuids(&stores));
        group.agree().await;
    }
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_group_grows_when_restarted_with_peers() {
    let mut group = Group::new(3);
    let mut alone = group.options(1);
    alone.peers.clear();
    group.start_with(alone).await.unwrap();
    group.wait_formed([1]).await;
    group.handle(1).propose(put_pool(7)).await.unwrap();
    group.kill(1).await;

    for id in [2, 3, 1] {
        group.start(id).await;
    }
    group.wait_formed([1, 2, 3]).await;
    let handle = group.handle(3);
    assert_eq!(read_pools(&handle).await, named([7]));
    until("all have a vote and an address", || {
        let members = group.handle(1).status().members;
        members.len() == 3 && members.iter().all(|m| m.voter && !m.address.is_empty())
    })
    .await;
    group.agree().await;
    group.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn two_single_node_clusters_refuse_to_merge() {
    let mut group = Group::new(2);
    for id in [1, 2] {
        let mut alone = group.options(id);
        alone.peers.clear();
        group.start_with(alone).await.unwrap();
        group.handle(id).propose(put_pool(id)).await.unwrap();
        group.kill(id).await;
    }
    group.start(1).await;
    group.start(2).await;
    let error = group.node(2).node.formed(LIMIT).await.unwrap_err();
    assert!(error.to_string().contains("separate clusters"), "{error}");
    until("the other one learns of it too", || {
        matches!(group.node(1).formation(), Formation::Refused { .. })
    })
    .await;
    group.shutdown().await;
}
