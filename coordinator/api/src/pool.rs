//! API types of pools.

use std::borrow::Cow;
use std::cmp::Reverse;

use libra_proto::fields::FieldTable;
use libra_proto::registry::PoolRecord;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value, json};

use crate::Timestamp;

/// A pool: a group of statements that shares Spark's slots with other pools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    /// The pool's name.
    #[schema(example = "high-priority")]
    pub name: String,
    /// Only administrators and viewers see the lists of users and groups, and `config`.
    #[serde(
        flatten,
        serialize_with = "write_settings",
        deserialize_with = "read_settings"
    )]
    #[schema(inline)]
    pub settings: PoolRecord,
    /// `active` or `paused`. A paused pool accepts statements, but starts none.
    #[schema(value_type = String, example = "active")]
    pub state: Cow<'static, str>,
    /// Number of queued statements in the pool.
    pub queued: u64,
    /// Number of running statements in the pool.
    pub running: u64,
    /// Number of running statements whose tasks all wait for cores; missing if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waiting_for_core: Option<u64>,
    /// The cores that each user's running statements hold, the most first. An ordinary user sees only their own entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_cores: Vec<UserCores>,
    /// Start time of the running statement that started first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_since: Option<Timestamp>,
    /// The core time that counts against `maxCoreSecondsPerDay` today (UTC). Missing if the pool has no budget, and for
    /// users who may not use the pool.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub core_seconds_today: Option<f64>,
}

/// What one user runs in a pool, on all Spark servers together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct UserCores {
    /// The user's name.
    #[schema(example = "ann")]
    pub user: String,
    /// Number of running statements.
    pub statements: u64,
    /// Number of their running tasks, as of the last second. It needs Libra's plug-in in Spark. The tasks of a statement
    /// under a policy count only for administrators.
    pub cores: u64,
}

/// All pools, sorted by name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PoolList {
    /// The pools.
    pub pools: Vec<Pool>,
}

impl Pool {
    /// Converts a pool's registry record. `queued` and `running` say how many of its statements are queued and
    /// running. The optional fields stay `None`.
    pub fn of(record: &PoolRecord, queued: u64, running: u64) -> Self {
        Self {
            name: record.name.clone(),
            settings: record.clone(),
            state: if record.paused { "paused" } else { "active" }.into(),
            queued,
            running,
            running_since: None,
            waiting_for_core: None,
            user_cores: Vec::new(),
            core_seconds_today: None,
        }
    }
}

/// Leaves out the settings without a value.
fn write_settings<S: Serializer>(pool: &PoolRecord, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(
        pool.values()
            .filter(|(_, it)| !it.is_null() && *it != json!([]) && *it != json!({})),
    )
}

/// Ignores the settings that only a newer server knows.
fn read_settings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PoolRecord, D::Error> {
    let mut pool = PoolRecord::default();
    for (name, value) in Map::<String, Value>::deserialize(deserializer)? {
        if let Some(field) = PoolRecord::field(&name) {
            (field.set)(&mut pool, value);
        }
    }
    Ok(pool)
}

/// Maximum number of pools that [`running_summary`] lists by name.
const MAX_LISTED_POOLS: usize = 5;

/// Summarizes the running statements: `10 run: 6 of pool etl, 4 of reports; the longest for 12 min`. The summary
/// contains only numbers and pool names, so every user may see it. `None` if no statement runs.
pub fn running_summary(pools: &[Pool], now_ms: u64) -> Option<String> {
    let mut busy: Vec<&Pool> = pools.iter().filter(|pool| pool.running > 0).collect();
    busy.sort_by_key(|pool| (Reverse(pool.running), &pool.name));
    let sum = |pools: &[&Pool]| pools.iter().map(|pool| pool.running).sum::<u64>();
    let (first, all) = (*busy.first()?, sum(&busy));
    let which = match (all, busy.len()) {
        (1, _) => format!("1 runs, of pool {}", first.name),
        (_, 1) => format!("{all} run, all of pool {}", first.name),
        _ => {
            let (named, rest) = busy.split_at(busy.len().min(MAX_LISTED_POOLS));
            let mut parts = vec![format!("{} of pool {}", first.running, first.name)];
            parts.extend(
                named[1..]
                    .iter()
                    .map(|pool| format!("{} of {}", pool.running, pool.name)),
            );
            if !rest.is_empty() {
                parts.push(format!("{} of others", sum(rest)));
            }
            format!("{all} run: {}", parts.join(", "))
        }
    };
    let longest = busy.iter().filter_map(|pool| pool.running_since).min();
    let time = longest.map(|since| in_words(now_ms.saturating_sub(since.millis())));
    Some(match time {
        None => which,
        Some(time) if all == 1 => format!("{which}, for {time}"),
        Some(time) => format!("{which}; the longest for {time}"),
    })
}

/// Formats a duration in its largest unit, such as `12 min`.
fn in_words(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ 0..60 => format!("{seconds} s"),
        seconds @ 60..3_600 => format!("{} min", seconds / 60),
        seconds @ 3_600..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(name: &str, running: u64, since_ms: u64) -> Pool {
        let record = PoolRecord {
            name: name.to_owned(),
            ..PoolRecord::default()
        };
        Pool {
            running_since: Timestamp::if_set(since_ms),
            ..Pool::of(&record, 3, running)
        }
    }

    #[test]
    fn the_running_summary_counts_statements_per_pool() {
        let now_ms = 1_000_000;
        let reports = pool("reports", 4, now_ms - 59_999);
        let etl = pool("etl", 6, now_ms - 12 * 60_000);
        let idle = pool("default", 0, 0);
        let one = pool("etl", 1, now_ms - 5_000);
        let several = [reports, etl.clone(), idle.clone()];
        for (pools, expected) in [
            (
                &several[..],
                Some("10 run: 6 of pool etl, 4 of reports; the longest for 12 min"),
            ),
            (
                &[etl],
                Some("6 run, all of pool etl; the longest for 12 min"),
            ),
            (&[one], Some("1 runs, of pool etl, for 5 s")),
            (&[idle], None),
            (&[], None),
        ] {
            assert_eq!(running_summary(pools, now_ms).as_deref(), expected);
        }
        let many: Vec<Pool> = (1..=9).map(|n| pool(&format!("p{n}"), n, 0)).collect();
        assert_eq!(
            running_summary(&many, now_ms).as_deref(),
            Some("45 run: 9 of pool p9, 8 of p8, 7 of p7, 6 of p6, 5 of p5, 10 of others")
        );
    }

    #[test]
    fn a_duration_is_formatted_in_a_single_unit() {
        let words = [0, 3_600_000, 172_799_999, 172_800_000].map(in_words);
        assert_eq!(words, ["0 s", "1 h", "47 h", "2 days"]);
    }
}
