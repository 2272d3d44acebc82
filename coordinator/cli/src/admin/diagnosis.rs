//! Output of `libra admin nodes show`: a node's report about itself.

use chrono::{DateTime, Utc};
use libra_proto::admin::{DiagnoseResponse, ServerDiagnosis, SettingDiagnosis};

use crate::output::{Cell, Fields, Page, Printable, Tone, age, bytes, json_name, state};

impl Printable for DiagnoseResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        Page::default()
            .facts(facts(self, now))
            .grid("no Spark servers", self.servers.iter().map(server_row))
            .grid("no settings", self.settings.iter().map(setting_row))
    }
}

fn facts(node: &DiagnoseResponse, now: DateTime<Utc>) -> Fields {
    let build = node.build.clone().unwrap_or_default();
    let raft = node.raft.clone().unwrap_or_default();
    let disk = node.disk.clone().unwrap_or_default();
    let fsync = node.fsync.unwrap_or_default();
    let lease = node.lease.unwrap_or_default();
    let ready = match node.not_ready_reason.as_str() {
        _ if node.ready => Cell::text("yes").toned(Tone::Good),
        "" => Cell::text("no").toned(Tone::Bad),
        reason => Cell::text(format!("no: {reason}")).toned(Tone::Bad),
    };
    let leader = match raft.leader {
        0 => "no leader".to_owned(),
        leader => format!("leader node {leader}"),
    };
    let log = format!(
        "{} last, {} durable, {} applied, {} in the snapshot; {} kept",
        raft.last_log_index,
        raft.durable_index,
        raft.applied_index,
        raft.snapshot_index,
        bytes(raft.log_bytes)
    );
    let (free, total) = (bytes(disk.free_bytes), bytes(disk.total_bytes));
    let sync = match fsync.samples {
        0 => "none measured yet".to_owned(),
        samples => format!(
            "p50 {}, p99 {}, longest {} of the newest {samples}",
            micros(fsync.p50_us),
            micros(fsync.p99_us),
            micros(fsync.max_us)
        ),
    };
    let lease = match (lease.needed, lease.held) {
        (false, _) => Cell::text("not needed in a cluster of one"),
        (true, true) => Cell::text(format!("{} of {} ms left", lease.left_ms, lease.length_ms)),
        (true, false) => Cell::text("not held").toned(Tone::Bad),
    };
    let version = format!("{} {}", build.version, build.platform);
    let role = format!("{}, {leader}, term {}", raft.role, raft.term);
    let mut facts = vec![
        ("node", Cell::text(node.node_id)),
        ("ready", ready),
        ("version", Cell::text(version)),
        ("up for", Cell::text(age(node.started_at_ms, now))),
        ("raft", Cell::text(role)),
        ("formation", Cell::text(&raft.formation)),
        ("log", Cell::text(log)),
        (
            "disk",
            Cell::text(format!("{free} of {total} free, {}", disk.data_dir)),
        ),
        ("sync", Cell::text(sync)),
        ("lease", lease),
    ];
    if !raft.failure.is_empty() {
        facts.push(("failure", Cell::text(&raft.failure).toned(Tone::Bad)));
    }
    let down = node.components.iter().filter(|component| !component.up);
    facts.extend(down.map(|component| ("down", Cell::text(&component.name).toned(Tone::Bad))));
    facts
}

fn server_row(server: &ServerDiagnosis) -> Fields {
    vec![
        ("SPARK", Cell::key(&server.name)),
        ("REACHED", state(server.reachable())),
        ("VERSION", Cell::text(server.spark_versions.join(", "))),
        (
            "POOL PLUGIN",
            Cell::key(json_name(server.pool_interceptor())),
        ),
        ("SESSIONS", Cell::number(server.sessions)),
        ("RUNNING", Cell::number(server.running)),
    ]
}

fn setting_row(setting: &SettingDiagnosis) -> Fields {
    let tone = if setting.differs {
        Tone::Warn
    } else {
        Tone::Plain
    };
    vec![
        ("SETTING", Cell::key(&setting.key)),
        ("IN FORCE", Cell::text(&setting.in_force)),
        (
            "CONFIGURED HERE",
            Cell::text(&setting.configured).toned(tone),
        ),
    ]
}

/// Formats microseconds: `300 µs`, `1.2 ms`.
fn micros(micros: u64) -> String {
    if micros < 1_000 {
        format!("{micros} µs")
    } else {
        format!("{}.{} ms", micros / 1_000, micros % 1_000 / 100)
    }
}
