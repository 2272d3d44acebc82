//! API types of pools.

use std::borrow::Cow;
use std::cmp::Reverse;

use libra_proto::admin::SchedulingMode;
use libra_proto::registry::{self, PoolRecord};
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// A pool: a group of statements that shares Spark's slots with other pools.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pool {
    /// The pool's name.
    #[schema(example = "high-priority")]
    pub name: String,
    /// The pool's share of the slots, relative to the weights of the other pools.
    #[schema(example = 3)]
    pub weight: u32,
    /// Number of slots that the pool gets before any other pool gets more than its own `minShare`.
    #[schema(example = 4)]
    pub min_share: u32,
    /// Order in which the pool's statements start. `FIFO`: in order of acceptance. `FAIR`: users take turns.
    #[schema(value_type = String, example = "FAIR")]
    pub scheduling_mode: SchedulingMode,
    /// Maximum number of statements of this pool that run at the same time; missing if there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_running: Option<u32>,
    /// Maximum run time of each statement, in seconds; missing if there is no limit. A statement that runs longer fails
    /// with `LIBRA_LIMIT_EXCEEDED`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_run_seconds: Option<u32>,
    /// Maximum number of bytes that each statement may read; missing if there is no limit. A statement that reads more
    /// fails with `LIBRA_LIMIT_EXCEEDED`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_read_bytes: Option<u64>,
    /// Number of slots of each Spark server that no other pool takes.
    #[serde(default)]
    pub reserved_slots: u32,
    /// Number of cores of each Spark server that no other pool takes.
    #[serde(default)]
    pub reserved_cores: u32,
    /// How long the pool waits for cores before tasks of other pools are killed; missing if they never are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preempt_after_seconds: Option<f64>,
    /// The server group in which the pool's statements run.
    #[schema(example = "default")]
    #[serde(default)]
    pub server_group: String,
    /// The users who may use the pool. If no user and no group is listed, everybody may. Only administrators and
    /// viewers see the lists of users and groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
    /// The groups whose members may use the pool.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<String>,
    /// The users whose statements run in this pool if they select none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_for_users: Vec<String>,
    /// The groups whose members' statements run in this pool if they select none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_for_groups: Vec<String>,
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
    /// Start time of the running statement that started first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_since: Option<Timestamp>,
}

/// All pools, sorted by name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PoolList {
    /// The pools.
    pub pools: Vec<Pool>,
}

impl Pool {
    /// Converts a pool's registry record. `queued` and `running` say how many of its statements are queued and
    /// running. [`Self::running_since`] and [`Self::waiting_for_core`] stay `None`.
    pub fn of(record: &PoolRecord, queued: u64, running: u64) -> Self {
        let open_to = record.open_to.clone().unwrap_or_default();
        let default_for = record.default_for.clone().unwrap_or_default();
        Self {
            name: record.name.clone(),
            weight: record.weight,
            min_share: record.min_share,
            scheduling_mode: match record.scheduling_mode() {
                registry::SchedulingMode::Fifo => SchedulingMode::Fifo,
                registry::SchedulingMode::Unspecified | registry::SchedulingMode::Fair => {
                    SchedulingMode::Fair
                }
            },
            max_running: (record.max_running != 0).then_some(record.max_running),
            max_run_seconds: (record.max_run_seconds != 0).then_some(record.max_run_seconds),
            max_read_bytes: (record.max_read_bytes != 0).then_some(record.max_read_bytes),
            reserved_slots: record.reserved_slots,
            reserved_cores: record.reserved_cores,
            preempt_after_seconds: record.preempt_after_seconds(),
            server_group: record.group().to_owned(),
            users: open_to.users,
            groups: open_to.groups,
            default_for_users: default_for.users,
            default_for_groups: default_for.groups,
            state: if record.paused { "paused" } else { "active" }.into(),
            queued,
            running,
            running_since: None,
            waiting_for_core: None,
        }
    }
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
    fn those_who_wait_hear_what_runs_in_numbers() {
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
    fn a_long_time_is_shown_in_one_unit() {
        let words = [0, 3_600_000, 172_799_999, 172_800_000].map(in_words);
        assert_eq!(words, ["0 s", "1 h", "47 h", "2 days"]);
    }
}
