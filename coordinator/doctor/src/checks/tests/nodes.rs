//! Cases for a single node.

use libra_proto::admin::{ComponentDiagnosis, NodeRole, NodeState};

use super::{GIB, Row, diagnosis, healthy, last_diagnosis, last_node, make_unreachable, node};
use crate::checks::Check::*;
use crate::checks::Severity::{Note, Problem, Warning};
use crate::facts::Reply;

pub(super) const ROWS: &[Row] = &[
    (
        "a node is dead",
        |facts| {
            make_unreachable(facts, 2);
            last_node(facts).set_state(NodeState::Down);
        },
        &[
            (
                Nodes,
                Problem,
                Some(3),
                "neither this machine nor the other nodes",
            ),
            (
                Quorum,
                Problem,
                None,
                "2 of 3 voters work: one more failure",
            ),
        ],
    ),
    (
        "most nodes are dead",
        |facts| {
            make_unreachable(facts, 2);
            make_unreachable(facts, 1);
        },
        &[
            (Nodes, Problem, Some(2), "can reach it"),
            (Nodes, Problem, Some(3), "can reach it"),
            (
                Quorum,
                Problem,
                None,
                "only 1 of 3 voters work, but 2 are needed",
            ),
        ],
    ),
    (
        "a node is reached by the command only",
        |facts| {
            facts.nodes[2].reply = Reply::CutOff {
                diagnosis: Box::new(diagnosis(3)),
                reason: "Connection refused".to_owned(),
            };
        },
        &[(
            Nodes,
            Note,
            Some(3),
            "the contacted node cannot reach it at host-3:9090",
        )],
    ),
    (
        "a node was added and never started",
        |facts| {
            make_unreachable(facts, 2);
            let node = last_node(facts);
            node.set_state(NodeState::Unregistered);
            node.voter = false;
        },
        &[
            (Nodes, Warning, Some(3), "has never contacted the cluster"),
            (Quorum, Warning, None, "there are 2 voters"),
        ],
    ),
    (
        "a node that was removed is remembered",
        |facts| {
            facts.nodes.push(node(4));
            make_unreachable(facts, 3);
            let node = last_node(facts);
            node.set_role(NodeRole::None);
            node.voter = false;
        },
        &[(Nodes, Note, Some(4), "is not a member of the cluster")],
    ),
    (
        "a node answers and is down",
        |facts| last_node(facts).set_state(NodeState::Down),
        &[(
            Nodes,
            Problem,
            Some(3),
            "it answers, but its lease has expired",
        )],
    ),
    (
        "a node is suspect",
        |facts| last_node(facts).set_state(NodeState::Suspect),
        &[(Nodes, Warning, Some(3), "has not heard from it")],
    ),
    (
        "a node is draining, which is why it is not ready",
        |facts| {
            last_node(facts).set_state(NodeState::Draining);
            last_diagnosis(facts).ready = false;
        },
        &[(Nodes, Note, Some(3), "it is draining")],
    ),
    (
        "a learner could vote",
        |facts| {
            facts.nodes.push(node(4));
            let node = last_node(facts);
            node.set_role(NodeRole::Learner);
            node.voter = false;
        },
        &[(Nodes, Note, Some(4), "but is not a voting member")],
    ),
    (
        "a node is not ready and says why",
        |facts| {
            last_diagnosis(facts).ready = false;
            last_diagnosis(facts).not_ready_reason = "no read index".to_owned();
        },
        &[(Nodes, Problem, Some(3), "it is not ready: no read index")],
    ),
    (
        "a node is not ready and a component of it is down",
        |facts| {
            last_diagnosis(facts).ready = false;
            last_diagnosis(facts).components = vec![ComponentDiagnosis {
                name: "disk".to_owned(),
                ..ComponentDiagnosis::default()
            }];
        },
        &[(
            Nodes,
            Problem,
            Some(3),
            "it is not ready: failed components: disk",
        )],
    ),
    (
        "a node's log has stopped",
        |facts| last_diagnosis(facts).raft.as_mut().unwrap().failure = "fsync failed".to_owned(),
        &[
            (Nodes, Problem, Some(3), "has stopped: fsync failed"),
            (Quorum, Problem, None, "2 of 3 voters work"),
        ],
    ),
    (
        "a node is refused by the group",
        |facts| {
            last_diagnosis(facts).raft.as_mut().unwrap().formation =
                "removed from its group".to_owned()
        },
        &[(
            Nodes,
            Problem,
            Some(3),
            "not a member of the cluster: removed from its group",
        )],
    ),
    (
        "two of five are dead",
        |facts| {
            *facts = healthy(5);
            make_unreachable(facts, 4);
            make_unreachable(facts, 3);
        },
        &[
            (Nodes, Problem, Some(4), "can reach it"),
            (Nodes, Problem, Some(5), "can reach it"),
            (Quorum, Problem, None, "3 of 5 voters work: one more"),
        ],
    ),
    (
        "one of five is dead",
        |facts| {
            *facts = healthy(5);
            make_unreachable(facts, 4);
        },
        &[
            (Nodes, Problem, Some(5), "can reach it"),
            (Quorum, Warning, None, "4 of 5 voters work; missing: node 5"),
        ],
    ),
    (
        "a node lags",
        |facts| last_node(facts).lag = Some(1_001),
        &[(Lag, Warning, Some(3), "it is 1001 log entries behind")],
    ),
    (
        "a node lags far",
        |facts| last_node(facts).lag = Some(10_001),
        &[(Lag, Problem, Some(3), "it is 10001 log entries behind")],
    ),
    (
        "a node has no lease",
        |facts| last_diagnosis(facts).lease.as_mut().unwrap().held = false,
        &[(Leases, Problem, Some(3), "it holds no lease")],
    ),
    (
        "Spark runs as the user who runs Libra",
        |facts| {
            last_diagnosis(facts).disk.as_mut().unwrap().readers =
                vec!["sc://127.0.0.1:15002".to_owned()]
        },
        &[(
            Disk,
            Note,
            Some(3),
            "SQL statements on sc://127.0.0.1:15002 can read /var/lib/libra",
        )],
    ),
    (
        "a disk is full",
        |facts| last_diagnosis(facts).disk.as_mut().unwrap().full = true,
        &[(
            Disk,
            Problem,
            Some(3),
            "its disk is full: 51200 MiB of 102400 MiB",
        )],
    ),
    (
        "a disk has less than it must",
        |facts| last_diagnosis(facts).disk.as_mut().unwrap().free_bytes = GIB - 1,
        &[(Disk, Problem, Some(3), "its disk is full")],
    ),
    (
        "a disk is nearly full",
        |facts| last_diagnosis(facts).disk.as_mut().unwrap().free_bytes = 9 * GIB,
        &[(
            Disk,
            Warning,
            Some(3),
            "nearly full: 9216 MiB of 102400 MiB",
        )],
    ),
    (
        "a disk is near what it must have",
        |facts| {
            let disk = last_diagnosis(facts).disk.as_mut().unwrap();
            (disk.free_bytes, disk.min_free_bytes) = (50 * GIB, 26 * GIB);
        },
        &[(
            Disk,
            Warning,
            Some(3),
            "below 26624 MiB it accepts no requests",
        )],
    ),
    (
        "a disk is slow",
        |facts| last_diagnosis(facts).fsync.as_mut().unwrap().p99_us = 120_000,
        &[(
            Fsync,
            Warning,
            Some(3),
            "took longer than 120 ms; the slowest took 9 ms",
        )],
    ),
    (
        "a disk is very slow",
        |facts| last_diagnosis(facts).fsync.as_mut().unwrap().p99_us = 400_000,
        &[(Fsync, Problem, Some(3), "took longer than 400 ms")],
    ),
    (
        "a disk that nothing was measured of",
        |facts| last_diagnosis(facts).fsync.as_mut().unwrap().samples = 0,
        &[],
    ),
    (
        "one slow write among 13 of a new cluster",
        |facts| {
            let fsync = last_diagnosis(facts).fsync.as_mut().unwrap();
            (fsync.samples, fsync.p99_us, fsync.max_us) = (13, 400_000, 400_000);
        },
        &[],
    ),
    (
        "half of the first writes are slow",
        |facts| {
            let fsync = last_diagnosis(facts).fsync.as_mut().unwrap();
            (fsync.samples, fsync.p50_us, fsync.p99_us) = (25, 120_000, 400_000);
        },
        &[(Fsync, Warning, Some(3), "half took longer than 120 ms")],
    ),
    (
        "a large disk that is more than nine tenths full",
        |facts| {
            let disk = last_diagnosis(facts).disk.as_mut().unwrap();
            (disk.free_bytes, disk.total_bytes) = (50 * GIB, 1_000 * GIB);
        },
        &[],
    ),
];
