//! The fields of a server group.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::IfMissing::Reset;
use super::schema::response_schema;
use super::{Field, FieldTable, Kind, typed};
use crate::registry::ServerGroupSettings;

const MAX_SERVERS: u64 = 1_000;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 3_600_000;

impl FieldTable for ServerGroupSettings {
    const FIELDS: &'static [Field<Self>] = &[
        Field {
            name: "min",
            label: "min",
            help: "Number of servers that run even without load",
            kind: Kind::Whole {
                min: 0,
                max: MAX_SERVERS,
            },
            if_missing: Reset,
            get: |group| json!(group.min),
            set: |group, value| group.min = typed(value),
        },
        Field {
            name: "max",
            label: "max",
            help: "Maximum number of servers. During a replacement there can be one more",
            kind: Kind::Whole {
                min: 1,
                max: MAX_SERVERS,
            },
            if_missing: Reset,
            get: |group| json!(group.max),
            set: |group, value| group.max = typed(value),
        },
        Field {
            name: "spare",
            label: "spare",
            help: "Number of warm servers beyond the need",
            kind: Kind::Whole {
                min: 0,
                max: MAX_SERVERS,
            },
            if_missing: Reset,
            get: |group| json!(group.spare),
            set: |group, value| group.spare = typed(value),
        },
        Field {
            name: "idleMinutes",
            label: "idle minutes",
            help: "How long the need must have been lower before a server is drained",
            kind: Kind::Duration,
            if_missing: Reset,
            get: |group| json!(group.idle_ms as f64 / MINUTE_MS as f64),
            set: |group, value| group.idle_ms = millis(value, MINUTE_MS),
        },
        Field {
            name: "maxAgeHours",
            label: "max age hours",
            help: "The age at which a server is replaced. 0 = never",
            kind: Kind::DurationOrZero,
            if_missing: Reset,
            get: |group| json!(group.max_age_ms as f64 / HOUR_MS as f64),
            set: |group, value| group.max_age_ms = millis(value, HOUR_MS),
        },
        Field {
            name: "slots",
            label: "slots",
            help: "Number of statements that run at once on each server. 0 = the setting `scheduler.slots`",
            kind: Kind::Whole {
                min: 0,
                max: 100_000,
            },
            if_missing: Reset,
            get: |group| json!(group.slots),
            set: |group, value| group.slots = typed(value),
        },
        Field {
            name: "exclusive",
            label: "exclusive",
            help: "Whether each session gets a server of its own. It cannot be changed later",
            kind: Kind::Flag,
            if_missing: Reset,
            get: |group| json!(group.exclusive),
            set: |group, value| group.exclusive = typed(value),
        },
        Field {
            name: "config",
            label: "config",
            help: "Spark settings, on top of `spark.launch.config`. Secrets are hidden. A value that is sent back \
                   as it was shown keeps its secret",
            kind: Kind::SparkConfig,
            if_missing: Reset,
            get: |group| json!(group.conf),
            set: |group, value| group.conf = typed(value),
        },
    ];

    fn with_defaults(&self) -> Self {
        Self::defaults()
    }
}

impl ServerGroupSettings {
    /// The settings of a group that names none.
    pub fn defaults() -> Self {
        Self {
            max: 4,
            idle_ms: 10 * MINUTE_MS,
            max_age_ms: 24 * HOUR_MS,
            ..Self::default()
        }
    }
}

fn millis(value: Value, unit_ms: u64) -> u64 {
    (typed::<f64>(value) * unit_ms as f64).round() as u64
}

impl Serialize for ServerGroupSettings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.values())
    }
}

impl ToSchema for ServerGroupSettings {}
impl PartialSchema for ServerGroupSettings {
    fn schema() -> RefOr<Schema> {
        response_schema::<Self>()
    }
}
