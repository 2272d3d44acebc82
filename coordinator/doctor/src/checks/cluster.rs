//! Checks of the whole cluster: quorum, leader, clocks, versions, limits.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{NodeState, Totals};

use super::{Check, Facts, Findings, LOCAL_TOKEN_CHECK, Severity, listed};
use crate::facts::{NodeFacts, Reply};

/// Warn if clocks differ by more than this, in ms: times in logs are then hard to compare.
const CLOCKS_WARN_MS: i64 = 500;
/// Clock difference in ms above which the cluster no longer cleans up idle sessions and old statements.
const CLOCKS_STOP_MS: i64 = 5_000;
/// Warn if at least this much of a limit is used, in percent.
const LIMIT_WARN_PERCENT: u64 = 90;
const REPLACE_NODE: &str = "restart the missing node; if it is lost, replace it: libra admin nodes remove ID; \
    libra admin nodes add ID HOST:PORT; libra admin nodes promote ID";

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    quorum(facts, findings);
    leader(facts, findings);
    clocks(facts, findings);
    versions(facts, findings);
    limits(facts.cluster.totals.unwrap_or_default(), findings);
}

/// Whether the node can vote, according to its diagnosis.
fn works(node: &NodeFacts) -> bool {
    match node
        .diagnosis()
        .and_then(|diagnosis| diagnosis.raft.as_ref())
    {
        Some(raft) => raft.failure.is_empty() && raft.role != "stopped",
        None => matches!(node.reply, Reply::Unknown),
    }
}

fn quorum(facts: &Facts, findings: &mut Findings) {
    let voters: Vec<&NodeFacts> = facts.nodes.iter().filter(|node| node.entry.voter).collect();
    let (all, working) = (
        voters.len(),
        voters.iter().filter(|node| works(node)).count(),
    );
    let majority = all / 2 + 1;
    let missing = listed(
        voters
            .iter()
            .filter(|node| !works(node))
            .map(|node| node.id()),
    );
    let mut add = |severity, what: String, next: &str| {
        findings.add(Check::Quorum, severity, None, what, next);
    };
    if working < majority {
        add(
            Severity::Problem,
            format!(
                "only {working} of {all} voters work, but {majority} are needed: the cluster \
                 accepts no requests; missing: node {missing}"
            ),
            "restart the missing nodes with their own data directories; no stored data is lost. If their disks are \
             gone for good, see deploy/docs/disaster-recovery.md",
        );
    } else if all > 1 && working == majority && working < all {
        add(
            Severity::Problem,
            format!(
                "{working} of {all} voters work: one more failure stops the cluster; missing: node \
                 {missing}"
            ),
            REPLACE_NODE,
        );
    } else if working < all {
        add(
            Severity::Warning,
            format!("{working} of {all} voters work; missing: node {missing}"),
            REPLACE_NODE,
        );
    }
    if all == 1 {
        add(
            Severity::Note,
            "the cluster has one voter: while that node is down, the cluster is unavailable"
                .to_owned(),
            "add two more nodes if the cluster must survive the loss of a node. For each: \
             libra admin nodes add ID HOST:PORT; libra admin nodes promote ID",
        );
    } else if all.is_multiple_of(2) && all > 0 {
        add(
            Severity::Warning,
            format!(
                "there are {all} voters, an even number: {} voters would tolerate the same number of failures",
                all - 1
            ),
            "add a voter, or remove one: see libra admin nodes --help",
        );
    }
}

fn leader(facts: &Facts, findings: &mut Findings) {
    let cluster = &facts.cluster;
    if cluster.leader == 0 {
        findings.add(
            Check::Leader,
            Severity::Problem,
            None,
            "there is no leader: the cluster accepts no requests",
            "an election needs a majority of voters: see the quorum check. If there is a majority, \
             wait a moment, then read the nodes' logs",
        );
    }
    if cluster.checks_tokens_locally {
        findings.add(
            Check::Leader,
            Severity::Note,
            Some(cluster.node_id),
            format!("tokens are {LOCAL_TOKEN_CHECK}"),
            "no action needed: until there is a leader, tokens only give access to health, metrics, status and doctor",
        );
    }
    let named: BTreeMap<u64, BTreeSet<u64>> = facts
        .diagnosed()
        .filter_map(|(node, diagnosis)| Some((diagnosis.raft.as_ref()?.leader, node.id())))
        .fold(BTreeMap::new(), |mut named, (leader, node)| {
            named.entry(leader).or_default().insert(node);
            named
        });
    if cluster.leader != 0 && (named.len() > 1 || named.keys().any(|it| *it != cluster.leader)) {
        let views = named.iter().map(|(leader, nodes)| match leader {
            0 => format!("none according to node {}", listed(nodes)),
            leader => format!("node {leader} according to node {}", listed(nodes)),
        });
        let views: Vec<String> = views.collect();
        findings.add(
            Check::Leader,
            Severity::Warning,
            None,
            format!("nodes disagree about the leader: {}", views.join(", ")),
            "an election may be in progress: check again. If this does not change, the nodes that disagree \
             cannot reach the leader's gRPC address",
        );
    }
}

fn clocks(facts: &Facts, findings: &mut Findings) {
    let clocks = facts
        .nodes
        .iter()
        .filter_map(|node| Some((node.id(), node.clock()?)));
    let clocks: Vec<_> = clocks.collect();
    let first = clocks.iter().min_by_key(|(_, clock)| clock.ahead_ms);
    let last = clocks.iter().max_by_key(|(_, clock)| clock.ahead_ms);
    let (Some((slow, behind)), Some((fast, ahead))) = (first, last) else {
        return;
    };
    let apart = ahead.ahead_ms - behind.ahead_ms;
    // The measured difference, minus the maximum errors of both measurements.
    let proven = apart - ahead.max_error_ms - behind.max_error_ms;
    if proven <= CLOCKS_WARN_MS {
        return;
    }
    let (severity, what) = if proven > CLOCKS_STOP_MS {
        (
            Severity::Problem,
            "idle sessions and old statements are not cleaned up until the clocks agree",
        )
    } else {
        (
            Severity::Warning,
            "timestamps in logs and responses cannot be compared between nodes",
        )
    };
    findings.add(
        Check::Clocks,
        severity,
        None,
        format!("the clock of node {fast} is {apart} ms ahead of that of node {slow}: {what}"),
        "synchronize the clocks of all nodes (chrony, systemd-timesyncd)",
    );
}

fn versions(facts: &Facts, findings: &mut Findings) {
    let mut versions: BTreeMap<(&str, u32), BTreeSet<u64>> = BTreeMap::new();
    let mut for_tests = Vec::new();
    for (node, diagnosis) in facts.diagnosed() {
        let Some(build) = &diagnosis.build else {
            continue;
        };
        let nodes = versions.entry((build.version.as_str(), build.feature_level));
        nodes.or_default().insert(node.id());
        if build.for_tests {
            for_tests.push(node.id());
        }
    }
    if !for_tests.is_empty() {
        findings.add(
            Check::Versions,
            Severity::Warning,
            None,
            format!(
                "a test build, which may skip safety checks, runs on node {}",
                listed(for_tests)
            ),
            "this is expected with `cargo dev`; in production, install a release build",
        );
    }
    if versions.len() > 1 {
        let list = versions.iter().map(|((version, level), nodes)| {
            format!(
                "{version} (feature level {level}) on node {}",
                listed(nodes)
            )
        });
        findings.add(
            Check::Versions,
            Severity::Warning,
            None,
            format!("nodes run different versions: {}", listed(list)),
            "finish the update: new features work only when all nodes run the new version",
        );
    }
    // A node raises the feature level when it starts. So the level stays low if the last old node was removed, not
    // updated.
    let lowest = facts.nodes.iter().map(|it| it.entry.feature_level).min();
    if let Some(level) = lowest.filter(|it| *it > facts.cluster.feature_level) {
        findings.add(
            Check::Versions,
            Severity::Note,
            None,
            format!("all nodes support feature level {level}, but the cluster does not use it yet"),
            "restart one node to switch the new features on",
        );
    }
    let behind = facts.diagnosed().filter_map(|(node, diagnosis)| {
        let level = diagnosis.build.as_ref()?.feature_level;
        (level < facts.cluster.feature_level).then_some(node.id())
    });
    for node in behind {
        findings.add(
            Check::Versions,
            Severity::Problem,
            Some(node),
            format!(
                "its version does not support feature level {}, which the cluster uses",
                facts.cluster.feature_level
            ),
            "update this node: it cannot follow the leader",
        );
    }
}

fn limits(totals: Totals, findings: &mut Findings) {
    let (live, max) = totals.limited_sessions();
    // A limit of one session is reached whenever somebody works. That needs no warning.
    if max > 1 && live.saturating_mul(100) >= max.saturating_mul(LIMIT_WARN_PERCENT) {
        let setting = totals.session_setting();
        let (severity, what) = if live >= max {
            (
                Severity::Problem,
                "new sessions are refused with 429, unless an idle client can make room",
            )
        } else {
            (
                Severity::Warning,
                "once all are in use, new sessions are refused with 429",
            )
        };
        findings.add(
            Check::Limits,
            severity,
            None,
            format!("{live} of {max} sessions are in use: {what}"),
            format!(
                "raise the limit: libra admin settings set {setting} {}; or close \
                 unused sessions: libra admin sessions list, then libra admin sessions close",
                max.saturating_mul(2)
            ),
        );
    }
}

/// Whether the cluster considers the node as down.
pub(super) fn is_down(node: &NodeFacts) -> bool {
    node.entry.state() == NodeState::Down
}
