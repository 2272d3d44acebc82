//! The fields of a pool.

use std::num::NonZeroU64;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::IfMissing::{Keep, Refuse, Reset};
use super::schema::response_schema;
use super::{Field, FieldTable, Kind, typed};
use crate::registry::{PoolRecord, SchedulingMode};
use crate::types::stored_group;

const MAX: u64 = 1_000_000;
const MAX_CORE_SECONDS: u64 = 1_000_000_000_000;
/// Up to this value, a JSON number stays exact when a program reads it as floating point.
const MAX_BYTES: u64 = 1 << 53;

impl FieldTable for PoolRecord {
    const FIELDS: &'static [Field<Self>] = &[
        Field {
            name: "weight",
            label: "Weight",
            help: "The pool's share of the statement slots, relative to the other pools",
            kind: Kind::Whole { min: 1, max: MAX },
            if_missing: Refuse,
            get: |pool| json!(pool.weight),
            set: |pool, value| pool.weight = typed(value),
        },
        Field {
            name: "minShare",
            label: "Minimum share",
            help: "Slots that the pool gets first, before any other pool exceeds its minimum share",
            kind: Kind::Whole { min: 0, max: MAX },
            if_missing: Refuse,
            get: |pool| json!(pool.min_share),
            set: |pool, value| pool.min_share = typed(value),
        },
        Field {
            name: "schedulingMode",
            label: "Order inside the pool",
            help: "FIFO starts statements in order of acceptance. With FAIR, users take turns",
            kind: Kind::Choice(&["FIFO", "FAIR"]),
            if_missing: Refuse,
            get: |pool| json!(pool.scheduling_mode()),
            set: |pool, value| pool.set_scheduling_mode(typed(value)),
        },
        Field {
            name: "maxRunning",
            label: "Most statements at once",
            help: "Maximum number of running statements. Further statements wait",
            kind: Kind::Limit { max: MAX },
            if_missing: Reset,
            get: |pool| limit(pool.max_running),
            set: |pool, value| pool.max_running = typed(value),
        },
        Field {
            name: "maxQueueSeconds",
            label: "Longest queue time (seconds)",
            help: "A statement that is queued for longer fails, and has not run",
            kind: Kind::Limit { max: MAX },
            if_missing: Reset,
            get: |pool| limit(pool.max_queue_seconds),
            set: |pool, value| pool.max_queue_seconds = typed(value),
        },
        Field {
            name: "maxRunSeconds",
            label: "Longest run time (seconds)",
            help: "A statement that runs longer fails. Queue time and streaming queries do not count",
            kind: Kind::Limit { max: MAX },
            if_missing: Reset,
            get: |pool| limit(pool.max_run_seconds),
            set: |pool, value| pool.max_run_seconds = typed(value),
        },
        Field {
            name: "maxReadBytes",
            label: "Most bytes read",
            help: "A statement that reads more fails. Needs Libra's plug-in in Spark",
            kind: Kind::ByteLimit { max: MAX_BYTES },
            if_missing: Reset,
            get: |pool| limit(pool.max_read_bytes),
            set: |pool, value| pool.max_read_bytes = typed(value),
        },
        Field {
            name: "maxScanBytes",
            label: "Largest scan (bytes)",
            help: "A statement that would scan more of a table fails before its first task. Needs Libra's plug-in \
                in Spark",
            kind: Kind::ByteLimit { max: MAX_BYTES },
            if_missing: Reset,
            get: |pool| limit(pool.max_scan_bytes),
            set: |pool, value| pool.max_scan_bytes = typed(value),
        },
        Field {
            name: "maxScanPartitions",
            label: "Largest scan (partitions)",
            help: "A statement that would scan more partitions of a table fails before its first task. Needs \
                Libra's plug-in in Spark",
            kind: Kind::Limit { max: MAX },
            if_missing: Reset,
            get: |pool| limit(pool.max_scan_partitions),
            set: |pool, value| pool.max_scan_partitions = typed(value),
        },
        Field {
            name: "maxCoreSecondsPerDay",
            label: "Daily budget (core seconds)",
            help: "Core time that the pool may use in a day (UTC). After that, new statements and batches are \
                refused. Needs Libra's plug-in in Spark",
            kind: Kind::Limit {
                max: MAX_CORE_SECONDS,
            },
            if_missing: Reset,
            get: |pool| limit(pool.max_core_seconds_per_day),
            set: |pool, value| pool.max_core_seconds_per_day = typed(value),
        },
        Field {
            name: "maxStalenessSeconds",
            label: "Oldest cached result (seconds)",
            help: "Maximum age of a cached result. Such a result may not reflect writes in progress or writes \
                made outside Libra",
            kind: Kind::Limit { max: MAX },
            if_missing: Reset,
            get: |pool| limit(pool.max_staleness_seconds),
            set: |pool, value| pool.max_staleness_seconds = typed(value),
        },
        Field {
            name: "reservedSlots",
            label: "Reserved slots",
            help: "Slots reserved for this pool on each Spark server. The pool `interactive` has 1 by default",
            kind: Kind::Whole { min: 0, max: MAX },
            if_missing: Reset,
            get: |pool| json!(pool.reserved_slots),
            set: |pool, value| pool.reserved_slots = typed(value),
        },
        Field {
            name: "reservedCores",
            label: "Reserved cores",
            help: "Cores reserved for this pool on each Spark server. The pool `interactive` has 1 by default. \
                   Needs Libra's plug-in in Spark",
            kind: Kind::Whole { min: 0, max: MAX },
            if_missing: Reset,
            get: |pool| json!(pool.reserved_cores),
            set: |pool, value| pool.reserved_cores = typed(value),
        },
        Field {
            name: "preemptAfterSeconds",
            label: "Take cores after (seconds)",
            help: "How long the pool waits for cores before tasks of other pools are killed",
            kind: Kind::Delay,
            if_missing: Reset,
            get: |pool| json!(pool.preempt_after_seconds()),
            set: |pool, value| {
                pool.preempt_after_ms = value.as_f64().map(|it| (it * 1e3).round() as u32)
            },
        },
        Field {
            name: "serverGroup",
            label: "Server group",
            help: "The server group in which the pool's statements run",
            kind: Kind::ServerGroup,
            if_missing: Keep,
            get: |pool| json!(pool.group()),
            set: |pool, value| pool.server_group = stored_group(&typed::<String>(value)),
        },
        Field {
            name: "users",
            label: "Users who may use it",
            help: "The users who may use the pool. If no user and no group is listed, the pool is open to all",
            kind: Kind::Names,
            if_missing: Keep,
            get: |pool| json!(pool.open_to.clone().unwrap_or_default().users),
            set: |pool, value| pool.open_to.get_or_insert_default().users = typed(value),
        },
        Field {
            name: "groups",
            label: "Groups that may use it",
            help: "The groups whose members may use the pool",
            kind: Kind::Names,
            if_missing: Keep,
            get: |pool| json!(pool.open_to.clone().unwrap_or_default().groups),
            set: |pool, value| pool.open_to.get_or_insert_default().groups = typed(value),
        },
        Field {
            name: "defaultForUsers",
            label: "Default pool of these users",
            help: "The users whose statements run in this pool unless they select another pool",
            kind: Kind::Names,
            if_missing: Keep,
            get: |pool| json!(pool.default_for.clone().unwrap_or_default().users),
            set: |pool, value| pool.default_for.get_or_insert_default().users = typed(value),
        },
        Field {
            name: "defaultForGroups",
            label: "Default pool of these groups",
            help: "The groups whose members use this pool by default. A pool that lists the user by name \
                takes precedence",
            kind: Kind::Names,
            if_missing: Keep,
            get: |pool| json!(pool.default_for.clone().unwrap_or_default().groups),
            set: |pool, value| pool.default_for.get_or_insert_default().groups = typed(value),
        },
        Field {
            name: "config",
            label: "Spark settings",
            help: "Spark settings for the sessions and batches of the users whose default pool this is. Secrets \
                are hidden. To keep a secret, send its masked value back unchanged",
            kind: Kind::SparkConfig,
            if_missing: Keep,
            get: |pool| json!(pool.conf),
            set: |pool, value| pool.conf = typed(value),
        },
        Field {
            name: "locked",
            label: "Locked Spark settings",
            help: "The Spark settings that the users whose default pool this is cannot change: keys, or prefixes \
                that end with `*`",
            kind: Kind::Names,
            if_missing: Keep,
            get: |pool| json!(pool.locked),
            set: |pool, value| pool.locked = typed(value),
        },
    ];

    fn with_defaults(&self) -> Self {
        Self::named(&self.name)
    }
}

impl PoolRecord {
    /// A new pool with the default of each setting.
    pub fn named(name: &str) -> Self {
        let reservation = u32::from(name == "interactive");
        Self {
            name: name.to_owned(),
            weight: 1,
            scheduling_mode: SchedulingMode::Fair.into(),
            reserved_slots: reservation,
            reserved_cores: reservation,
            ..Self::default()
        }
    }

    /// The fields that an allocation file can set. Lists of names, such as a pool's members, are not among them.
    pub fn allocation_fields() -> impl Iterator<Item = &'static Field<Self>> {
        Self::text_fields().filter(|it| it.kind != Kind::Names)
    }

    /// Whether the pool has Spark settings or locks.
    pub fn has_spark_settings(&self) -> bool {
        !self.conf.is_empty() || !self.locked.is_empty()
    }

    /// Whether a pattern in `locked` matches the key. Ignores surrounding spaces, as Hadoop does, and case, as catalogs
    /// do.
    pub fn locks(&self, key: &str) -> bool {
        let key = key.trim().to_lowercase();
        let mut patterns = self.locked.iter().map(|it| it.to_lowercase());
        patterns.any(|pattern| match pattern.strip_suffix('*') {
            Some(prefix) => key.starts_with(prefix),
            None => key == pattern,
        })
    }
}

/// Converts a stored limit to JSON: 0, which means "no limit", becomes null.
fn limit(stored: impl Into<u64>) -> Value {
    json!(NonZeroU64::new(stored.into()))
}

/// The form for `libra admin` and the audit log.
impl Serialize for PoolRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let own = [("name", json!(self.name)), ("paused", json!(self.paused))];
        serializer.collect_map(own.into_iter().chain(self.values()))
    }
}

impl ToSchema for PoolRecord {}
impl PartialSchema for PoolRecord {
    fn schema() -> RefOr<Schema> {
        response_schema::<Self>()
    }
}
