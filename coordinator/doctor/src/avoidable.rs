//! Finds limits that are voluntary, because the users of their pool may also name a pool without them.
//!
//! PURE: pools and users in, findings out.

use std::collections::BTreeMap;

use libra_proto::admin::AvoidableLimit;
use libra_proto::registry::{Members, PoolRecord};

/// The name of the daily budget among the limits.
pub(crate) const BUDGET: &str = "maxCoreSecondsPerDay";

/// The only limit that does not follow users from their default pool into others.
const MAX_RUNNING: &str = "maxRunning";

/// The name of a user, and the user's groups.
type User = (String, Vec<String>);

/// Returns the avoidable limits of all pools. Without `checks_members`, everybody may use every pool.
pub fn avoidable_limits(
    pools: &[PoolRecord],
    users: &[User],
    checks_members: bool,
) -> Vec<AvoidableLimit> {
    let mut avoidable = Vec::new();
    for pool in pools {
        let is_imposed = checks_members
            && (pool.name == "default" || named(pool.default_for.as_ref()).is_some());
        let mut escapes: BTreeMap<_, Vec<String>> = BTreeMap::new();
        for other in pools.iter().filter(|it| it.name != pool.name) {
            let members = named(other.open_to.as_ref()).filter(|_| checks_members);
            let mut limits = looser_limits(pool, other);
            if is_imposed && members.is_none() {
                limits.retain(|it| it == MAX_RUNNING);
            }
            if limits.is_empty() {
                continue;
            }
            let who = members.map(|it| users_of_both(pool, it, users));
            if who.as_ref().is_none_or(|it| !it.is_empty()) {
                escapes
                    .entry((who.unwrap_or_default(), limits))
                    .or_default()
                    .push(other.name.clone());
            }
        }
        avoidable.extend(escapes.into_iter().map(|((users, limits), other_pools)| {
            AvoidableLimit {
                pool: pool.name.clone(),
                limits,
                other_pools,
                users,
                is_imposed,
            }
        }));
    }
    avoidable
}

fn named(members: Option<&Members>) -> Option<&Members> {
    members.filter(|it| **it != Members::default())
}

/// The limits of `pool` that are higher or absent in `other`.
fn looser_limits(pool: &PoolRecord, other: &PoolRecord) -> Vec<String> {
    let limits = [
        (
            MAX_RUNNING,
            pool.max_running.into(),
            other.max_running.into(),
        ),
        (
            "maxRunSeconds",
            pool.max_run_seconds.into(),
            other.max_run_seconds.into(),
        ),
        ("maxReadBytes", pool.max_read_bytes, other.max_read_bytes),
        ("maxScanBytes", pool.max_scan_bytes, other.max_scan_bytes),
        (
            "maxScanPartitions",
            pool.max_scan_partitions.into(),
            other.max_scan_partitions.into(),
        ),
        // The other pool's budget adds to this one, however low it is.
        (BUDGET, pool.max_core_seconds_per_day, 0),
    ];
    let looser = limits
        .into_iter()
        .filter(|(_, own, other)| *own != 0 && (*other == 0 || other > own));
    looser.map(|(name, ..)| name.to_owned()).collect()
}

/// The groups and users that `pool` names, and that are also among `others`. Empty for a pool that is open to
/// everybody: users who also have access to a restricted pool are meant to get more.
fn users_of_both(pool: &PoolRecord, others: &Members, users: &[User]) -> Vec<String> {
    let lists = || pool.open_to.iter().chain(&pool.default_for);
    let groups: Vec<_> = others
        .groups
        .iter()
        .filter(|group| lists().any(|it| it.groups.contains(group)))
        .collect();
    let unknown = others
        .users
        .iter()
        .filter(|name| users.iter().all(|(known, _)| known != *name));
    let all = users
        .iter()
        .map(|(name, groups)| (name, groups.as_slice()))
        .chain(unknown.map(|name| (name, &[][..])));
    let single = all.filter(|(name, own)| {
        others.include(name, own)
            && lists().any(|it| it.include(name, own))
            && !groups.iter().any(|it| own.contains(it))
    });
    groups
        .iter()
        .map(|it| format!("group {it}"))
        .chain(single.map(|(name, _)| name.clone()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn a_budget_is_avoidable_through_any_other_pool() {
        let pools = [("sales", 60), ("tiny", 1), ("same", 60), ("free", 0)].map(
            |(name, max_core_seconds_per_day)| PoolRecord {
                max_core_seconds_per_day,
                ..PoolRecord::named(name)
            },
        );
        let of_sales = &avoidable_limits(&pools, &[], true)[0];
        assert_eq!(of_sales.limits, ["maxCoreSecondsPerDay"]);
        assert_eq!(of_sales.other_pools, ["tiny", "same", "free"]);
    }

    #[test]
    fn users_who_log_in_can_avoid_only_max_running_of_their_default_pool() {
        let default = PoolRecord {
            max_running: 2,
            max_run_seconds: 60,
            max_read_bytes: 1_000,
            max_core_seconds_per_day: 60,
            ..PoolRecord::named("default")
        };
        let pools = [default, PoolRecord::named("open")];
        assert_eq!(avoidable_limits(&pools, &[], true)[0].limits, [MAX_RUNNING]);
        assert_eq!(avoidable_limits(&pools, &[], false)[0].limits.len(), 4);
    }

    #[test]
    fn a_pool_limit_is_avoidable_if_users_can_choose_a_looser_pool() {
        let users = [
            ("bob".to_owned(), words("interns etl")),
            ("cy".to_owned(), words("interns")),
        ];
        for (limited_to, other_seconds, other_to, checks_members, expected) in [
            ("", 0, "", true, Some("")),
            ("", 61, "", true, Some("")),
            ("", 60, "", true, None),
            ("", 0, "etl", true, None),
            ("", 0, "etl", false, Some("")),
            ("interns", 0, "", true, Some("")),
            ("interns", 0, "interns", true, Some("group interns")),
            ("interns", 0, "etl", true, Some("bob")),
            ("interns", 0, "board", true, None),
        ] {
            let pools = [
                ("small", 60, limited_to),
                ("other", other_seconds, other_to),
            ]
            .map(|(name, max_run_seconds, groups)| PoolRecord {
                name: name.to_owned(),
                max_run_seconds,
                open_to: Some(Members {
                    users: Vec::new(),
                    groups: words(groups),
                }),
                ..PoolRecord::default()
            });
            let avoidable = avoidable_limits(&pools, &users, checks_members);
            let who: Vec<_> = avoidable.iter().map(|it| it.users.join(" ")).collect();
            assert_eq!(who, Vec::from_iter(expected), "{pools:?}");
        }
    }
}
