//! Tests each finding: changes one fact of a healthy cluster and expects exactly the findings for it.

mod cluster;
mod issuer;
mod nodes;
mod outside;
mod server_groups;
mod spark;

use clap::ValueEnum;
use libra_proto::admin::{
    Build, ClusterStatusResponse, DiagnoseResponse, DiskDiagnosis, FsyncDiagnosis, LeaseDiagnosis,
    LockState, Node, NodeRole, NodeState, PluginState, RaftDiagnosis, Reachable, ServerDiagnosis,
    SettingDiagnosis, TableLock, Totals,
};
use libra_proto::registry::Sharing;

use super::{Check, Facts, Severity, evaluate, listed};
use crate::facts::{Clock, NodeFacts, Reply};

const GIB: u64 = 1 << 30;

fn diagnosis(node_id: u64) -> DiagnoseResponse {
    DiagnoseResponse {
        node_id,
        build: Some(Build {
            version: "0.1.0".to_owned(),
            feature_level: 3,
            ..Build::default()
        }),
        raft: Some(RaftDiagnosis {
            role: if node_id == 1 { "leader" } else { "follower" }.to_owned(),
            leader: 1,
            term: 7,
            formation: "member".to_owned(),
            ..RaftDiagnosis::default()
        }),
        disk: Some(DiskDiagnosis {
            data_dir: "/var/lib/libra".to_owned(),
            total_bytes: 100 * GIB,
            free_bytes: 50 * GIB,
            min_free_bytes: GIB,
            full: false,
            readers: Vec::new(),
        }),
        fsync: Some(FsyncDiagnosis {
            samples: 1_000,
            p50_us: 300,
            p99_us: 1_200,
            max_us: 9_000,
            total: 5_000,
        }),
        lease: Some(LeaseDiagnosis {
            needed: true,
            held: true,
            left_ms: 1_000,
            length_ms: 1_200,
        }),
        servers: vec![ServerDiagnosis {
            name: "sc://spark:15002".to_owned(),
            reachable: Reachable::Yes.into(),
            spark_versions: vec!["4.3.0".to_owned()],
            pool_interceptor: PluginState::Loaded.into(),
            remembers_operations: Some(true),
            ..ServerDiagnosis::default()
        }],
        settings: vec![SettingDiagnosis {
            key: "libra.session.mode".to_owned(),
            in_force: "SHARED".to_owned(),
            configured: "SHARED".to_owned(),
            differs: false,
        }],
        ready: true,
        ..DiagnoseResponse::default()
    }
}

fn node(node_id: u64) -> NodeFacts {
    let role = if node_id == 1 {
        NodeRole::Leader
    } else {
        NodeRole::Follower
    };
    let entry = Node {
        node_id,
        role: role.into(),
        state: NodeState::Up.into(),
        grpc: format!("host-{node_id}:9090"),
        voter: true,
        lag: Some(0),
        ..Node::default()
    };
    let clock = Clock {
        ahead_ms: 20,
        max_error_ms: 2,
    };
    let diagnosis = Box::new(diagnosis(node_id));
    let reply = Reply::Direct { diagnosis, clock };
    NodeFacts { entry, reply }
}

fn healthy(nodes: u64) -> Facts {
    Facts {
        cluster: ClusterStatusResponse {
            cluster_name: "prod".to_owned(),
            node_id: 1,
            leader: 1,
            term: 7,
            feature_level: 3,
            totals: Some(Totals {
                live_sessions: 3,
                max_sessions: 10,
                ..Totals::default()
            }),
            from_leader: true,
            ..ClusterStatusResponse::default()
        },
        nodes: (1..=nodes).map(node).collect(),
        ..Facts::default()
    }
}

/// The diagnosis of the last node, for changes.
fn last_diagnosis(facts: &mut Facts) -> &mut DiagnoseResponse {
    match &mut facts.nodes.last_mut().unwrap().reply {
        Reply::Direct { diagnosis, .. } | Reply::CutOff { diagnosis, .. } => diagnosis,
        Reply::Nothing { .. } | Reply::Unknown => panic!("it says something"),
    }
}

/// The last node's entry in the cluster status, for changes.
fn last_node(facts: &mut Facts) -> &mut Node {
    &mut facts.nodes.last_mut().unwrap().entry
}

fn make_unreachable(facts: &mut Facts, node: usize) {
    let reason = "Connection refused".to_owned();
    facts.nodes[node].reply = Reply::Nothing { reason };
}

fn server(facts: &mut Facts) -> &mut ServerDiagnosis {
    &mut last_diagnosis(facts).servers[0]
}

fn change_all(facts: &mut Facts, mut change: impl FnMut(&mut DiagnoseResponse)) {
    for node in &mut facts.nodes {
        if let Reply::Direct { diagnosis, .. } = &mut node.reply {
            change(diagnosis);
        }
    }
}

/// Expected findings: check, severity, node id, and a part of the description.
type Expected = &'static [(Check, Severity, Option<u64>, &'static str)];

#[track_caller]
fn assert_found(what: &str, facts: &Facts, expected: Expected) {
    let found = evaluate(facts);
    let short: Vec<_> = found
        .iter()
        .map(|it| (it.check, it.severity, it.node))
        .collect();
    let wanted: Vec<_> = expected.iter().map(|it| (it.0, it.1, it.2)).collect();
    assert_eq!(short, wanted, "{what}: {found:#?}");
    for (found, (_, _, _, part)) in found.iter().zip(expected) {
        assert!(found.what.contains(part), "{what}: {}", found.what);
        assert!(!found.next.is_empty(), "{what}: no next step");
        assert!(
            !found.what.ends_with('.') && !found.next.ends_with('.'),
            "{what}"
        );
    }
}

#[test]
fn a_healthy_cluster_has_no_findings() {
    for nodes in [3, 5] {
        assert_found("healthy", &healthy(nodes), &[]);
    }
}

/// A test case: its name, the change of a healthy cluster with three nodes, and all expected findings.
type Row = (&'static str, fn(&mut Facts), Expected);

fn set_last_clock(facts: &mut Facts, ahead_ms: i64, max_error_ms: i64) {
    if let Reply::Direct { clock, .. } = &mut facts.nodes[2].reply {
        *clock = Clock {
            ahead_ms,
            max_error_ms,
        };
    }
}

fn rows() -> impl Iterator<Item = &'static Row> {
    [
        cluster::ROWS,
        nodes::ROWS,
        outside::ROWS,
        server_groups::ROWS,
        spark::ROWS,
    ]
    .into_iter()
    .flatten()
}

#[test]
fn each_fault_produces_exactly_its_expected_findings() {
    for (what, change, expected) in rows() {
        let mut facts = healthy(3);
        change(&mut facts);
        assert_found(what, &facts, expected);
    }
}

#[test]
fn every_check_has_a_test_case() {
    // The module `issuer` has the cases of that check.
    for check in Check::value_variants()
        .iter()
        .filter(|it| **it != Check::Issuer)
    {
        let named = rows().flat_map(|(_, _, expected)| *expected);
        assert!(named.map(|row| row.0).any(|it| it == *check), "{check:?}");
    }
}

#[test]
fn findings_are_sorted_by_descending_severity() {
    let mut facts = healthy(4);
    make_unreachable(&mut facts, 3);
    let severities: Vec<_> = evaluate(&facts).iter().map(|it| it.severity).collect();
    assert!(severities.is_sorted_by(|a, b| a >= b), "{severities:?}");
}

#[test]
fn the_advice_for_a_stuck_lock_depends_on_its_owner() {
    for (owner, location, advice) in [
        ("sc://spark:15002", "", "restart that Spark server"),
        (
            "default-4",
            "host 10.0.0.7",
            "make sure that its process has ended (host 10.0.0.7)",
        ),
        (
            "batch-3",
            "",
            "make sure that its process has ended, and run",
        ),
    ] {
        let mut facts = healthy(3);
        facts.locks.push(TableLock {
            owner: owner.to_owned(),
            owner_location: location.to_owned(),
            owner_is_silent: true,
            state: LockState::Granted.into(),
            ..TableLock::default()
        });
        let next = evaluate(&facts).remove(0).next;
        assert!(next.starts_with(advice), "{next}");
    }
}

#[test]
fn a_writer_that_blocks_the_cache_is_reported_with_advice() {
    for (lost_with, advice) in [
        ("", "maxStalenessSeconds"),
        ("etl-1", "locks release etl-1"),
    ] {
        let mut facts = healthy(3);
        facts.cache_blockers.push(libra_proto::admin::CacheBlocker {
            writer: "job-3".to_owned(),
            lost_with: lost_with.to_owned(),
        });
        let found = evaluate(&facts).remove(0);
        assert!(
            found.what.starts_with("job-3") && found.next.contains(advice),
            "{found:?}"
        );
    }
}

#[test]
fn a_list_is_joined_with_commas_and_a_final_conjunction() {
    assert_eq!(listed([1, 2, 3]), "1, 2 and 3");
}

#[test]
fn settings_drift_is_reported_with_the_command_that_fixes_it() {
    let mut facts = healthy(3);
    let setting = |key: &str, in_force: &str, configured: &str| SettingDiagnosis {
        key: key.to_owned(),
        in_force: in_force.to_owned(),
        configured: configured.to_owned(),
        differs: true,
    };
    last_diagnosis(&mut facts).settings = vec![
        setting("libra.session.max-sessions", "10", "50"),
        setting("spark.config.spark.scheduler.mode", "FAIR", "FIFO"),
    ];
    let found = evaluate(&facts);
    let command = "libra admin settings set session.max-sessions 50 spark.scheduler.mode FIFO;";
    assert_eq!(found.len(), 1, "{found:?}");
    assert!(found[0].next.contains(command), "{}", found[0].next);
}

#[test]
fn a_shared_default_session_is_reported_if_authorization_is_on() {
    let problem: Expected = &[(
        Check::Settings,
        Severity::Problem,
        None,
        "authorization is on",
    )];
    for (level, authorization, expected) in [
        (Sharing::Shared, "on", problem),
        (Sharing::Shared, "off", &[]),
        (Sharing::PerUser, "on", &[]),
        (Sharing::PerSession, "on", &[]),
    ] {
        let mut facts = healthy(3);
        server_groups::add_default(&mut facts, level);
        change_all(&mut facts, |diagnosis| {
            diagnosis.settings = vec![SettingDiagnosis {
                key: "libra.authorization".to_owned(),
                in_force: authorization.to_owned(),
                ..SettingDiagnosis::default()
            }];
        });
        assert_found(&format!("{level:?} {authorization}"), &facts, expected);
    }
}
