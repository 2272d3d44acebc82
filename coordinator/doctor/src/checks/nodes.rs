//! Checks of a single node: reachability, log, lease and disk.

use libra_proto::admin::{DiagnoseResponse, NodeRole, NodeState};

use super::cluster::is_down;
use super::{Check, Findings, Severity, listed};
use crate::facts::{NodeFacts, Reply};

/// Warn if a node is more than this many log entries behind the leader: it would need a while to take over.
const LAG_WARN: u64 = 1_000;
/// If a node is more than this many log entries behind, the leader sends it a snapshot instead of entries.
const LAG_BAD: u64 = 10_000;
/// Warn if less than this percentage of the disk is free.
const FREE_SPACE_WARN_PERCENT: u64 = 10;
/// Never warn if at least this many bytes are free, whatever the size of the disk.
const FREE_SPACE_ENOUGH_BYTES: u64 = 10 << 30;
/// Minimum number of measured syncs for a check of the 99th percentile.
const MIN_SYNCS_FOR_P99: u64 = 200;
/// Minimum number of measured syncs for a check of the median.
const MIN_SYNCS_FOR_P50: u64 = 20;
/// Warn if syncs to disk take longer than this, in µs: every statement waits for a sync.
const SYNC_WARN_US: u64 = 100_000;
/// Sync time in µs above which elections may start. The shortest election timeout is 300 ms.
const SYNC_BAD_US: u64 = 300_000;

pub(super) fn check(node: &NodeFacts, findings: &mut Findings) {
    reachability(node, findings);
    membership(node, findings);
    if let Some(diagnosis) = node.diagnosis() {
        readiness(node, diagnosis, findings);
        raft(node, diagnosis, findings);
        lease(node, diagnosis, findings);
        disk(node, diagnosis, findings);
        fsync(node, diagnosis, findings);
    }
    lag(node, findings);
}

fn reachability(node: &NodeFacts, findings: &mut Findings) {
    let (id, grpc) = (Some(node.id()), &node.entry.grpc);
    match &node.reply {
        Reply::Direct { .. } | Reply::Unknown => {}
        Reply::CutOff { reason, .. } => findings.add(
            Check::Nodes,
            Severity::Note,
            id,
            format!("the contacted node cannot reach it at {grpc} ({reason}), but this machine can"),
"check again; if this does not change, check the network and the certificates between the nodes",
        ),
        Reply::Nothing { reason } if node.entry.state() == NodeState::Unregistered => findings.add(
            Check::Nodes,
            Severity::Warning,
            id,
            format!("it was added, but has never contacted the cluster ({grpc}: {reason})"),
            "start it with the other nodes' addresses in libra.cluster.peers, or remove it: libra \
             admin nodes remove",
        ),
        Reply::Nothing { reason } if node.entry.role() == NodeRole::None => findings.add(
            Check::Nodes,
            Severity::Note,
            id,
            format!(
                "it is registered, but is not a member of the cluster and does not answer ({grpc}: \
                 {reason})"
            ),
            "remove it: libra admin nodes remove",
        ),
        Reply::Nothing { reason } => findings.add(
            Check::Nodes,
            Severity::Problem,
            id,
            format!("neither this machine nor the other nodes can reach it ({grpc}: {reason})"),
            "restart it with its own data directory, or read its log. Other nodes take over its sessions if the \
             cluster has a leader",
        ),
    }
}

fn membership(node: &NodeFacts, findings: &mut Findings) {
    let id = Some(node.id());
    match node.entry.state() {
        // If the node does not answer, `reachability` has already added a finding.
        NodeState::Down if node.diagnosis().is_some() => findings.add(
            Check::Nodes,
            Severity::Problem,
            id,
            "it answers, but its lease has expired: the leader does not hear from it, and other \
             nodes run its sessions",
            "see the disk and lease checks; if both pass, the cause is that the node cannot reach the leader's gRPC \
             address",
        ),
        NodeState::Suspect => findings.add(
            Check::Nodes,
            Severity::Warning,
            id,
            "the leader has not heard from it for a while",
            "check again; if this does not change, it is overloaded or cannot reach the leader",
        ),
        NodeState::Draining => findings.add(
            Check::Nodes,
            Severity::Note,
            id,
            "it is draining: it accepts no sessions",
            format!(
                "to let it accept sessions again: libra admin nodes undrain {}",
                node.id()
            ),
        ),
        NodeState::Down | NodeState::Up | NodeState::Unregistered | NodeState::Unspecified => {}
    }
    let caught_up = node.entry.lag.is_some_and(|lag| lag <= LAG_WARN);
    if node.entry.role() == NodeRole::Learner && caught_up {
        findings.add(
            Check::Nodes,
            Severity::Note,
            id,
            "it has caught up with the leader, but is not a voting member",
            format!(
                "make it a voting member: libra admin nodes promote {}",
                node.id()
            ),
        );
    }
}

fn readiness(node: &NodeFacts, diagnosis: &DiagnoseResponse, findings: &mut Findings) {
    let draining = node.entry.state() == NodeState::Draining;
    if diagnosis.ready || draining {
        return;
    }
    let down = diagnosis
        .components
        .iter()
        .filter(|component| !component.up);
    let down: Vec<&str> = down.map(|component| component.name.as_str()).collect();
    let reason = match (diagnosis.not_ready_reason.as_str(), down.as_slice()) {
        ("", []) => String::new(),
        ("", down) => format!(": failed components: {}", down.join(", ")),
        (reason, _) => format!(": {reason}"),
    };
    findings.add(
        Check::Nodes,
        Severity::Problem,
        Some(node.id()),
        format!("it is not ready{reason}"),
        "it accepts no requests until it is ready; other findings or its log may say why",
    );
}

fn raft(node: &NodeFacts, diagnosis: &DiagnoseResponse, findings: &mut Findings) {
    let Some(raft) = &diagnosis.raft else { return };
    let id = Some(node.id());
    if !raft.failure.is_empty() {
        findings.add(
            Check::Nodes,
            Severity::Problem,
            id,
            format!("its Raft log has stopped: {}", raft.failure),
            "restart it; if it rejects its data directory at startup, its log explains how to rejoin the cluster",
        );
    } else if raft.formation != "member" && !raft.formation.is_empty() {
        findings.add(
            Check::Nodes,
            Severity::Problem,
            id,
            format!("it is not a member of the cluster: {}", raft.formation),
            "check libra.cluster.name and libra.cluster.peers on that node; a node that was \
             removed or wiped rejoins with an empty data directory: libra admin nodes add ID HOST:PORT; \
             libra admin nodes promote ID",
        );
    }
}

fn lag(node: &NodeFacts, findings: &mut Findings) {
    let Some(lag) = node.entry.lag.filter(|lag| *lag > LAG_WARN) else {
        return;
    };
    if is_down(node) || matches!(node.reply, Reply::Nothing { .. }) {
        return;
    }
    let severity = if lag > LAG_BAD {
        Severity::Problem
    } else {
        Severity::Warning
    };
    findings.add(
        Check::Lag,
        severity,
        Some(node.id()),
        format!("it is {lag} log entries behind the leader"),
        "check again: if the number grows, its disk or network is too slow; if it shrinks, the \
         node is catching up",
    );
}

fn lease(node: &NodeFacts, diagnosis: &DiagnoseResponse, findings: &mut Findings) {
    let Some(lease) = &diagnosis.lease else {
        return;
    };
    // A node that is not `Up` either needs no lease or already has another finding.
    if lease.needed && !lease.held && node.entry.state() == NodeState::Up {
        findings.add(
            Check::Leases,
            Severity::Problem,
            Some(node.id()),
            "it holds no lease from the leader, so it cannot run its sessions",
            "it gets a new lease when its disk accepts writes and it can reach the leader: see the \
             disk, fsync and leader checks",
        );
    }
}

fn disk(node: &NodeFacts, diagnosis: &DiagnoseResponse, findings: &mut Findings) {
    let Some(disk) = &diagnosis.disk else { return };
    if !disk.readers.is_empty() {
        findings.add(
            Check::Disk,
            Severity::Note,
            Some(node.id()),
            format!(
                "SQL statements on {} can read {}, including results and tokens: Spark runs as the same operating \
                 system user as Libra",
                listed(&disk.readers),
                disk.data_dir
            ),
            "run Spark under a separate operating system user: see security.md",
        );
    }
    let (free, total, least) = (disk.free_bytes, disk.total_bytes, disk.min_free_bytes);
    let mib = |bytes: u64| bytes >> 20;
    let free_space = format!(
        "{} MiB of {} MiB are free at {}",
        mib(free),
        mib(total),
        disk.data_dir
    );
    if disk.full || free < least {
        findings.add(
            Check::Disk,
            Severity::Problem,
            Some(node.id()),
            format!("its disk is full: {free_space}; it accepts no requests and owns no sessions"),
            "free some disk space; the node then recovers by itself",
        );
    } else if free < least.saturating_mul(2)
        || (free < FREE_SPACE_ENOUGH_BYTES
            && free.saturating_mul(100) < total.saturating_mul(FREE_SPACE_WARN_PERCENT))
    {
        findings.add(
            Check::Disk,
            Severity::Warning,
            Some(node.id()),
            format!(
                "its disk is nearly full: {free_space}; below {} MiB it accepts no requests",
                mib(least)
            ),
            "free some disk space, or keep results for a shorter time \
             (libra.results.retention-minutes)",
        );
    }
}

fn fsync(node: &NodeFacts, diagnosis: &DiagnoseResponse, findings: &mut Findings) {
    let Some(fsync) = &diagnosis.fsync else {
        return;
    };
    // A single slow sync in a new cluster, which has written little, says nothing about the disk.
    let (slow_us, how_many) = if fsync.samples >= MIN_SYNCS_FOR_P99 {
        (fsync.p99_us, "one in a hundred")
    } else if fsync.samples >= MIN_SYNCS_FOR_P50 {
        (fsync.p50_us, "half")
    } else {
        return;
    };
    let severity = match slow_us {
        slow_us if slow_us > SYNC_BAD_US => Severity::Problem,
        slow_us if slow_us > SYNC_WARN_US => Severity::Warning,
        _ => return,
    };
    findings.add(
        Check::Fsync,
        severity,
        Some(node.id()),
        format!(
            "its disk is slow: of the last {} syncs, {how_many} took longer than {} ms; the slowest took {} ms",
            fsync.samples,
            slow_us / 1_000,
            fsync.max_us / 1_000
        ),
        "put libra.node.data-dir on a separate disk with a power-protected write cache; syncs of \
         300 ms or more can cause leader elections",
    );
}
