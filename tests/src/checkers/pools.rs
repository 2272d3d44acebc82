//! Checks that pools get their shares of the slots, with a tolerance of one slot, based on Spark's
//! record.
//!
//! All watched pools are always full. While most slots are in use, the average number of running
//! statements of a pool must match its share.

use std::collections::{BTreeMap, BTreeSet};

use super::{Class, Finding, Violation};
use crate::evidence::Evidence;

/// Minimum running time of all statements together, in ms. With less, the check is inconclusive.
const MIN_STATEMENT_MS: u64 = 10_000;

pub(super) fn check(evidence: &Evidence) -> Finding {
    let running_times = running_times(evidence);
    let all: u64 = running_times.values().sum();
    let slots = evidence.slots as u64;
    let mut violations = Vec::new();
    for share in &evidence.shares {
        let pool_time = running_times.get(share.pool.as_str()).copied().unwrap_or(0);
        // Within one slot: |pool_time / all * slots - share| <= 1.
        let (is, wanted) = (pool_time * slots, share.slots * all);
        if is.abs_diff(wanted) > all {
            let (hundredths, pool, wanted) = (is * 100 / all, &share.pool, share.slots);
            let text = format!(
                "pool {pool} had {}.{:02} of {slots} slots, {wanted} are its share",
                hundredths / 100,
                hundredths % 100
            );
            violations.push(Violation::new(Class::Share, None, text));
        }
    }
    Finding::of(violations).unless(
        all < MIN_STATEMENT_MS,
        format!("pools were busy for {all} statement-milliseconds only"),
    )
}

/// Running time of each watched pool's statements, in ms, while most slots were in use.
fn running_times(evidence: &Evidence) -> BTreeMap<&str, u64> {
    let watched: BTreeSet<&str> = evidence.shares.iter().map(|s| s.pool.as_str()).collect();
    let mut pools: BTreeMap<u64, &str> = BTreeMap::new();
    for submit in &evidence.history.submits {
        if let Some(pool) = submit.work.pool.as_deref().filter(|p| watched.contains(p)) {
            pools.insert(submit.work.marker.number(), pool);
        }
    }
    let markers = pools.keys().copied().collect();
    let executions = &evidence.executions;
    let pool_of = |which: usize| {
        let execution = executions.0.get(which)?;
        let marker = execution.markers(&markers).first().copied()?;
        pools.get(&marker).copied()
    };
    let mut running_times: BTreeMap<&str, u64> = BTreeMap::new();
    let mut running: BTreeMap<&str, u64> = BTreeMap::new();
    let (mut taken, mut before) = (0_usize, 0);
    for step in executions.steps() {
        if taken * 2 > evidence.slots {
            for (pool, n) in &running {
                *running_times.entry(pool).or_default() += n * (step.at - before);
            }
        }
        before = step.at;
        taken = if step.begins {
            taken + 1
        } else {
            taken.saturating_sub(1)
        };
        if let Some(pool) = pool_of(step.which) {
            let n = running.entry(pool).or_default();
            *n = if step.begins {
                *n + 1
            } else {
                n.saturating_sub(1)
            };
        }
    }
    running_times
}
