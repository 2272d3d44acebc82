//! Checks who may use which pool.

use libra_proto::admin::{AvoidableLimit, AvoidableSettings};

use super::{Check, Facts, Findings, Severity, listed};
use crate::avoidable::BUDGET;

/// A finding names at most this many users.
const MAX_NAMES: usize = 10;

/// Looks at all nodes, because their files can differ in who may use a pool.
pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    let diagnoses = facts.diagnosed().map(|(_, diagnosis)| diagnosis);
    for limit in distinct(diagnoses.flat_map(|it| &it.avoidable_limits)) {
        avoidable_limit(limit, findings);
    }
    for settings in distinct(facts.diagnosed().flat_map(|(_, it)| &it.avoidable_settings)) {
        avoidable_settings(settings, findings);
    }
}

fn avoidable_settings(settings: &AvoidableSettings, findings: &mut Findings) {
    let pool = &settings.pool;
    let mut warn = |what: String, remedy: String| {
        findings.add(Check::Limits, Severity::Warning, None, what, remedy);
    };
    if settings.is_nobodys_default {
        warn(
            format!(
                "the Spark settings and locks of the pool {pool} have no effect, because it is nobody's default pool"
            ),
            format!("libra admin pools set {pool} --default-for-groups GROUP"),
        );
        return;
    }
    for group in &settings.shared_groups {
        warn(
            format!(
                "members of the pool {pool} can use the shared session of the server group {group}, which has the Spark \
                 settings and locks of the pool default"
            ),
            format!("libra admin server-groups set {group} --sharing per-user"),
        );
    }
}

fn avoidable_limit(limit: &AvoidableLimit, findings: &mut Findings) {
    let (severity, who, remedy) = if limit.users.is_empty() {
        // A pool that users must choose by name may be optional by design, such as a fast lane for short statements.
        let severity = if limit.is_imposed {
            Severity::Warning
        } else {
            Severity::Note
        };
        (
            severity,
            "everybody".to_owned(),
            "restrict access to those pools (requires authentication): libra admin pools set POOL --groups GROUP",
        )
    } else {
        (
            Severity::Note,
            first_names(&limit.users),
            "remove these users from those pools; no action needed if the users are meant to choose their pool",
        )
    };
    let what = format!(
        "{who} can avoid {} of the pool {} by naming another pool: {}",
        listed(&limit.limits),
        limit.pool,
        limit.other_pools.join(", ")
    );
    let remedy = if limit.limits.iter().any(|it| it == BUDGET) {
        remedy.to_owned()
    } else {
        format!("give the other pools the same limits, or {remedy}")
    };
    findings.add(Check::Limits, severity, None, what, remedy);
}

fn first_names(names: &[String]) -> String {
    let rest = (names.len() > MAX_NAMES).then(|| format!("{} more", names.len() - MAX_NAMES));
    listed(names.iter().take(MAX_NAMES).chain(&rest))
}

fn distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for item in items {
        if !distinct.contains(&item) {
            distinct.push(item);
        }
    }
    distinct
}
