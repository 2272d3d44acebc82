//! Cases for the whole cluster.

use super::{Facts, Row, change_all, healthy, last_diagnosis, set_last_clock};
use crate::checks::Check::*;
use crate::checks::Severity::{Note, Problem, Warning};

fn fill_history(facts: &mut Facts, days: u64) {
    const DAY_MS: u64 = 86_400_000;
    let diagnosis = last_diagnosis(facts);
    diagnosis.wall_clock_ms = 100 * DAY_MS;
    diagnosis.full_history = Some(libra_proto::admin::FullHistory {
        statements: 1_000_000,
        oldest_ms: (100 - days) * DAY_MS,
        wanted_since_ms: 70 * DAY_MS,
    });
}

pub(super) const ROWS: &[Row] = &[
    (
        "four voters",
        |facts| *facts = healthy(4),
        &[(Quorum, Warning, None, "there are 4 voters")],
    ),
    (
        "one node",
        |facts| *facts = healthy(1),
        &[(Quorum, Note, None, "the cluster has one voter")],
    ),
    (
        "nobody leads",
        |facts| {
            facts.cluster.leader = 0;
            change_all(facts, |diagnosis| {
                diagnosis.raft.as_mut().unwrap().leader = 0
            });
        },
        &[(Leader, Problem, None, "there is no leader")],
    ),
    (
        "a node names another leader",
        |facts| last_diagnosis(facts).raft.as_mut().unwrap().leader = 2,
        &[(
            Leader,
            Warning,
            None,
            "node 1 according to node 1 and 2, node 2 according to node 3",
        )],
    ),
    (
        "a node names none",
        |facts| last_diagnosis(facts).raft.as_mut().unwrap().leader = 0,
        &[(
            Leader,
            Warning,
            None,
            "none according to node 3, node 1 according to node 1 and 2",
        )],
    ),
    (
        "a clock is ahead",
        |facts| set_last_clock(facts, 1_020, 2),
        &[(
            Clocks,
            Warning,
            None,
            "the clock of node 3 is 1000 ms ahead of that of node 1",
        )],
    ),
    (
        "a clock is far behind",
        |facts| set_last_clock(facts, -6_000, 2),
        &[(
            Clocks,
            Problem,
            None,
            "of node 2 is 6020 ms ahead of that of node 3",
        )],
    ),
    (
        "a slow call proves nothing",
        |facts| set_last_clock(facts, 1_020, 700),
        &[],
    ),
    (
        "a node has another version",
        |facts| last_diagnosis(facts).build.as_mut().unwrap().version = "0.2.0".to_owned(),
        &[(
            Versions,
            Warning,
            None,
            "0.1.0 (feature level 3) on node 1 and 2 and 0.2.0 (feature level 3) on node 3",
        )],
    ),
    (
        "a node is too old",
        |facts| last_diagnosis(facts).build.as_mut().unwrap().feature_level = 2,
        &[
            (
                Versions,
                Problem,
                Some(3),
                "does not support feature level 3",
            ),
            (Versions, Warning, None, "nodes run different versions"),
        ],
    ),
    (
        "a node runs a build for tests",
        |facts| last_diagnosis(facts).build.as_mut().unwrap().for_tests = true,
        &[(Versions, Warning, None, "runs on node 3")],
    ),
    (
        "sessions are nearly used up",
        |facts| facts.cluster.totals.as_mut().unwrap().live_sessions = 9,
        &[(
            Limits,
            Warning,
            None,
            "9 of 10 sessions are in use: once all are in use",
        )],
    ),
    (
        "the history is too short",
        |facts| fill_history(facts, 2),
        &[(Limits, Warning, None, "keeps only 2.0 of its 30 days")],
    ),
    (
        "the history is full, but long enough",
        |facts| fill_history(facts, 29),
        &[],
    ),
    (
        "sessions are used up",
        |facts| facts.cluster.totals.as_mut().unwrap().live_sessions = 10,
        &[(
            Limits,
            Problem,
            None,
            "10 of 10 sessions are in use: new sessions are refused",
        )],
    ),
    (
        "clients of SHARED mode use up their own limit",
        |facts| {
            let totals = facts.cluster.totals.as_mut().unwrap();
            (totals.live_sessions, totals.max_sessions, totals.shared) = (1_001, 1_001, true);
        },
        &[(Limits, Problem, None, "1001 of 1001 sessions are in use")],
    ),
    (
        "the one shared session is no limit",
        |facts| {
            let totals = facts.cluster.totals.as_mut().unwrap();
            (totals.live_sessions, totals.max_sessions) = (1, 1);
        },
        &[],
    ),
];
