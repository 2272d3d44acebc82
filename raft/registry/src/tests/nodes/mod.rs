//! Nodes that are registered, down, draining or removed, and the owners of their sessions.

mod replicas;

use libra_proto::registry::command::Kind;
use libra_proto::registry::*;
use libra_proto::types::{Change, NodeId};

use super::bench::*;
use super::nodes_bench::*;

/// A registry with these nodes and six sessions, whose owners it has chosen itself.
fn spread(nodes: &[u64]) -> Bench {
    let mut bench = Bench::new(Mode::Isolated, 10);
    bench.change_settings(|it| it.max_sessions = 100);
    bench.register(nodes);
    for n in 1..=6 {
        bench.done(create_anywhere(&format!("s{n}"), SERVER));
    }
    bench
}

fn create_anywhere(session: &str, server: &str) -> Kind {
    Kind::CreateSession(CreateSession {
        owner_node: 0,
        server: server.to_owned(),
        ..create_session(session, &format!("spark-{session}"))
    })
}

fn owners(bench: &Bench) -> Vec<u64> {
    let sessions = (1..=6).map(|n| bench.session(&format!("s{n}")));
    sessions.map(|session| session.owner_node).collect()
}

fn epochs(bench: &Bench) -> Vec<u64> {
    let sessions = (1..=6).map(|n| bench.session(&format!("s{n}")));
    sessions.map(|session| session.epoch).collect()
}

fn node_state(bench: &Bench, id: u64) -> NodeState {
    bench.registry.node(NodeId(id)).unwrap().state()
}

fn told_of(bench: &Bench, session: &str) -> bool {
    bench.changes.contains(&Change::Session(sid(session)))
}

#[test]
fn new_sessions_are_placed_on_the_least_loaded_available_node() {
    let mut bench = spread(&[1, 2, 3]);
    assert_eq!(owners(&bench), [1, 2, 3, 1, 2, 3]);
    bench.done(drain(1, true));
    assert_eq!(owners(&bench), [2, 2, 3, 3, 2, 3]);
    assert_eq!(
        bench.registry.placement(SERVER, &[]),
        Some(NodeId(2)),
        "three each, the lowest id"
    );
    let unreachable = cut_off(&[2], SERVER);
    let placed = |server| bench.registry.placement(server, &unreachable);
    assert_eq!(placed(SERVER), Some(NodeId(3)));
    assert_eq!(placed("sc://other"), Some(NodeId(2)));
    let up: Vec<u64> = bench.registry.up_nodes().map(|node| node.node_id).collect();
    assert_eq!(up, [2, 3]);
    assert_eq!(bench.registry.session_load(NodeId(3)), 3);
}

#[test]
fn an_implicitly_created_session_is_placed_on_an_available_node() {
    let mut bench = spread(&[1, 2]);
    let submit = |id: &str| {
        Kind::Submit(Submit {
            create_if_missing: Some(Box::new(CreateSession {
                owner_node: 0,
                ..create_session(id, id)
            })),
            ..submit_to(id, "default", id)
        })
    };
    bench.done(submit("s7"));
    assert_eq!(bench.session("s7").owner_node, 1);
    bench.done(drain(1, true));
    bench.done(drain(2, true));
    bench.rejects(submit("s8"), RejectionCode::NoNode);
}

#[test]
fn an_explicitly_requested_owner_node_must_be_up() {
    let mut bench = Bench::new(Mode::Isolated, 3);
    bench.rejects(create_anywhere("x", SERVER), RejectionCode::NoNode);
    // Without registered nodes, any owner is accepted.
    bench.done(create("a", "spark-a"));
    bench.register(&[1, 2]);
    assert_eq!(bench.session("a").owner_node, 1);
    assert_eq!(bench.session("a").epoch, 1);
    let owned_by = |owner_node| {
        Kind::CreateSession(CreateSession {
            owner_node,
            ..create_session("b", "spark-b")
        })
    };
    bench.rejects(owned_by(3), RejectionCode::UnknownNode);
    bench.done(drain(2, true));
    bench.rejects(owned_by(2), RejectionCode::NoNode);
    bench.done(owned_by(1));
    assert_eq!(bench.session("b").owner_node, 1);
}

#[test]
fn sessions_of_a_down_node_spread_evenly_over_the_remaining_nodes() {
    let mut bench = spread(&[1, 2, 3]);
    bench.open("t1", "spark-t1");
    bench.now = 5_000;
    assert!(bench.changed(down(1, "boot-1")));
    assert_eq!(owners(&bench), [2, 2, 3, 3, 2, 3]);
    assert_eq!(epochs(&bench), [2, 1, 1, 2, 1, 1]);
    assert!(told_of(&bench, "s1") && told_of(&bench, "s4") && told_of(&bench, "t1"));
    assert!(!told_of(&bench, "s2"));
    assert!(bench.changes.contains(&Change::Settings));
    let moved = bench.session("t1").clone();
    assert_eq!((moved.state(), moved.epoch), (SessionState::Open, 2));
    assert!(moved.incarnation.is_some(), "its Spark session goes on");
    assert_eq!(bench.session("s1").state(), SessionState::Starting);
    assert_eq!(bench.session("s1").spark_session_id, "spark-s1");
    let node = bench.registry.node(NodeId(1)).unwrap();
    assert_eq!(
        (node.state(), node.state_since_ms),
        (NodeState::Down, 5_000)
    );
    assert!(!bench.changed(down(1, "boot-1")), "once is enough");
    // Commands of the old owner have an old epoch.
    bench.rejects(open("s1", 1, "spark-s1"), RejectionCode::StaleEpoch);
    bench.done(open("s1", 2, "spark-s1"));
}

#[test]
fn failover_prefers_nodes_that_can_reach_the_spark_server() {
    let mut bench = spread(&[1, 2, 3]);
    bench.done(create_anywhere("z-far", "sc://far"));
    assert_eq!(bench.session("z-far").owner_node, 1);
    let down = |node_id: u64, unreachable| {
        Kind::NodeDown(NodeDown {
            node_id,
            boot_id: format!("boot-{node_id}"),
            unreachable,
        })
    };
    bench.done(down(1, cut_off(&[3], SERVER)));
    assert_eq!(owners(&bench), [2, 2, 3, 2, 2, 3]);
    assert_eq!(bench.session("z-far").owner_node, 3, "another server");
    bench.done(down(2, cut_off(&[3, 9], SERVER)));
    assert_eq!(owners(&bench), [3; 6], "nobody reaches it: as if all did");
}

#[test]
fn changing_a_node_state_is_rejected_if_the_boot_id_is_stale() {
    let mut bench = spread(&[1, 2]);
    bench.done(register(1, "boot-1b"));
    bench.rejects(down(1, "boot-1"), RejectionCode::StaleBoot);
    let drain_at = |boot: &str| {
        Kind::DrainNode(DrainNode {
            node_id: 1,
            boot_id: boot.to_owned(),
            draining: true,
            unreachable: Vec::new(),
        })
    };
    bench.rejects(drain_at("boot-1"), RejectionCode::StaleBoot);
    assert_eq!(owners(&bench), [1, 2, 1, 2, 1, 2]);
    assert!(bench.changed(drain_at("boot-1b")));
    assert_eq!(owners(&bench), [2; 6]);
    bench.rejects(down(9, "boot-9"), RejectionCode::UnknownNode);
    bench.rejects(drain(9, true), RejectionCode::UnknownNode);
}

#[test]
fn a_node_does_not_regain_its_sessions_after_rejoining() {
    let mut bench = spread(&[1, 2]);
    bench.done(down(1, "boot-1"));
    bench.now = 7_000;
    bench.done(register(1, "boot-1b"));
    assert_eq!(node_state(&bench, 1), NodeState::Up);
    assert_eq!(
        bench.registry.node(NodeId(1)).unwrap().state_since_ms,
        7_000
    );
    assert_eq!(owners(&bench), [2; 6]);
    bench.done(create_anywhere("s7", SERVER));
    assert_eq!(bench.session("s7").owner_node, 1, "it has room");
    // The process was only paused, and registers again.
    bench.done(down(1, "boot-1b"));
    assert_eq!(bench.session("s7").owner_node, 2);
    assert!(bench.changed(register(1, "boot-1b")));
    assert_eq!(node_state(&bench, 1), NodeState::Up);
    assert!(!bench.changed(register(1, "boot-1b")));
}

#[test]
fn failover_is_deferred_until_a_node_is_up() {
    let mut bench = spread(&[1, 2]);
    bench.done(down(1, "boot-1"));
    bench.done(down(2, "boot-2"));
    assert_eq!(owners(&bench), [2; 6]);
    assert_eq!(
        epochs(&bench),
        [2, 1, 2, 1, 2, 1],
        "the second fall moved none"
    );
    bench.rejects(create_anywhere("s7", SERVER), RejectionCode::NoNode);
    bench.rejects(move_to("s1", 2, 0), RejectionCode::NoNode);

    let mut own = Bench {
        registry: bench.registry.clone(),
        ..Bench::default()
    };
    own.done(register(2, "boot-2b"));
    assert_eq!(
        owners(&own),
        [2; 6],
        "the owner itself: they are still its own"
    );
    assert_eq!(epochs(&own), [3, 2, 3, 2, 3, 2]);

    bench.done(register(3, "boot-3"));
    assert_eq!(owners(&bench), [3; 6]);
    assert_eq!(epochs(&bench), [3, 2, 3, 2, 3, 2]);
    assert!(told_of(&bench, "s6"));
    bench.done(register(2, "boot-2b"));
    assert_eq!(owners(&bench), [3; 6]);
}

#[test]
fn a_draining_node_hands_off_all_its_sessions() {
    let mut bench = spread(&[1, 2, 3]);
    assert!(bench.changed(drain(1, true)));
    assert_eq!(owners(&bench), [2, 2, 3, 3, 2, 3]);
    assert!(!bench.changed(drain(1, true)));
    // It registers again, and keeps draining.
    assert!(!bench.changed(register(1, "boot-1")));
    assert_eq!(node_state(&bench, 1), NodeState::Draining);
    assert!(bench.changed(drain(1, false)));
    assert_eq!(node_state(&bench, 1), NodeState::Up);
    assert_eq!(
        owners(&bench),
        [2, 2, 3, 3, 2, 3],
        "nothing comes back by itself"
    );
    assert!(!bench.changed(drain(1, false)));
    bench.done(drain(1, true));
    bench.done(register(1, "boot-1b"));
    assert_eq!(node_state(&bench, 1), NodeState::Up, "restarted");
    bench.done(down(1, "boot-1b"));
    assert!(!bench.changed(drain(1, true)));
    assert!(!bench.changed(drain(1, false)));
    assert_eq!(
        node_state(&bench, 1),
        NodeState::Down,
        "only its own word brings it back"
    );
}

#[test]
fn the_last_node_to_drain_keeps_its_sessions_until_another_is_up() {
    let mut bench = spread(&[1, 2]);
    bench.done(drain(1, true));
    bench.done(drain(2, true));
    assert_eq!(owners(&bench), [2; 6]);
    bench.done(drain(1, false));
    assert_eq!(owners(&bench), [1; 6]);
}

#[test]
fn a_node_loses_its_sessions_when_it_is_removed() {
    let mut bench = spread(&[1, 2]);
    assert!(bench.changed(remove(1)));
    assert_eq!(bench.registry.node(NodeId(1)), None);
    assert_eq!(owners(&bench), [2; 6]);
    assert!(!bench.changed(remove(1)));
    assert_eq!(bench.changes, []);
    bench.now = 9_000;
    bench.done(register(1, "boot-1"));
    assert_eq!(
        bench.registry.node(NodeId(1)).unwrap().registered_at_ms,
        9_000
    );
    bench.done(remove(1));
    bench.done(remove(2));
    assert_eq!(owners(&bench), [2; 6], "there is nobody to take them");
    bench.done(register(4, "boot-4"));
    assert_eq!(owners(&bench), [4; 6]);
}

#[test]
fn a_node_registration_is_timestamped_by_the_registry_clock() {
    let mut bench = spread(&[1, 2]);
    let reported = NodeRecord {
        state: NodeState::Down.into(),
        state_since_ms: 3,
        registered_at_ms: 3,
        ..node(3, "boot-3")
    };
    bench.now = 4_000;
    assert!(bench.changed(register_as(reported.clone())));
    bench.now = 5_000;
    assert!(!bench.changed(register_as(reported)), "the same boot id");
    let known = bench.registry.node(NodeId(3)).unwrap();
    assert_eq!(known.state(), NodeState::Up);
    assert_eq!(
        (known.registered_at_ms, known.state_since_ms),
        (4_000, 4_000)
    );

    assert!(bench.changed(register(3, "boot-3b")));
    assert_eq!(
        bench.registry.node(NodeId(3)).unwrap().registered_at_ms,
        5_000
    );
    bench.rejects(register_as(NodeRecord::default()), RejectionCode::Malformed);
}

fn starts(id: u64, boot: &str) -> Kind {
    register_as(NodeRecord {
        crash_secret_hash: vec![7; 32],
        ..node(id, boot)
    })
}

#[test]
fn restarting_a_node_increments_the_epochs_of_its_sessions() {
    let mut bench = spread(&[1, 2, 3]);
    let hash = |bench: &Bench| {
        let node = bench.registry.node(NodeId(1)).unwrap();
        node.crash_secret_hash.len()
    };
    let before = epochs(&bench);
    assert_eq!(hash(&bench), 0);
    bench.done(starts(1, "second"));
    assert_eq!(hash(&bench), 32);
    let owners = owners(&bench);
    let begun = owners.iter().zip(before);
    let begun: Vec<u64> = begun
        .map(|(owner, epoch)| epoch + u64::from(*owner == 1))
        .collect();
    assert_eq!(epochs(&bench), begun);
}
