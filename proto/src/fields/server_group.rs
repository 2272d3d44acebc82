//! The fields of a server group.

use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use super::IfMissing::{Keep, Reset};
use super::schema::response_schema;
use super::{Field, FieldTable, Kind, typed};
use crate::registry::{ServerGroupSettings, Sharing};

const MAX_SERVERS: u64 = ServerGroupSettings::MAX_SERVERS as u64;
const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 3_600_000;

impl FieldTable for ServerGroupSettings {
    const FIELDS: &'static [Field<Self>] = &[
        Field {
            name: "source",
            label: "source",
            help: "Where the servers come from: you run them at fixed addresses, or Libra launches them",
            kind: Kind::Choice(&["addresses", "launcher"]),
            if_missing: Keep,
            get: |group| json!(group.source()),
            set: |group, value| group.has_addresses = value == "addresses",
        },
        Field {
            name: "sharing",
            label: "sharing",
            help: "Whether users share sessions and servers. auto = the sharing level of the group `default`, \
             but never with a separate server per user or session",
            kind: Kind::Choice(Sharing::LABELS),
            if_missing: Keep,
            get: |group| json!(group.sharing().label()),
            set: |group, value| {
                let number = Sharing::LABELS.iter().position(|it| value == *it);
                group.sharing = number.unwrap_or_default() as i32;
            },
        },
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
            help: "Number of idle servers that are kept ready for new load",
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
            help: "How long a server must be unneeded before it is drained",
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
            name: "config",
            label: "config",
            help: "Spark settings, on top of `spark.launch.config`. Secrets are hidden. To keep a secret, \
                send its masked value back unchanged",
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
    /// The highest value of `max`.
    pub const MAX_SERVERS: u32 = 1_000;

    /// The word for the source of the servers.
    pub fn source(&self) -> &'static str {
        if self.has_addresses {
            "addresses"
        } else {
            "launcher"
        }
    }

    /// A copy in which all settings that apply only to launched servers are reset to their defaults.
    #[must_use]
    pub fn without_launch_settings(&self) -> Self {
        Self {
            has_addresses: self.has_addresses,
            sharing: self.sharing,
            slots: self.slots,
            ..Self::defaults()
        }
    }

    /// The fields to show to people: those with one line of text that apply to the group's source.
    pub fn shown_fields(&self) -> impl Iterator<Item = &'static Field<Self>> {
        Self::text_fields().filter(|it| !self.has_addresses || !Self::needs_launcher(it.name))
    }

    /// Whether only launched servers have the field with this name.
    pub fn needs_launcher(name: &str) -> bool {
        !matches!(name, "source" | "sharing" | "slots")
    }

    /// The default settings of a server group.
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
