//! Checks the promises about tables, and their locks.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{LockState, PromiseState};

use super::{Check, Facts, Findings, Severity, listed};

/// The settings that an upgrade does not change: key, finding and cure.
const AS_BEFORE_UPGRADE: [(&str, &str, &str); 2] = [
    (
        "libra.table-locks",
        "table-locks is files, as before the upgrade: writes need access outside of their tables, and more requests",
        "when all Spark servers have the new plug-in: libra admin settings set table-locks registry",
    ),
    (
        "libra.results.reuse",
        "results.reuse is false, as before the upgrade: Spark computes equal queries again and again",
        "libra admin settings set results.reuse true (or false, to keep it so)",
    ),
];

pub(super) fn judge(facts: &Facts, findings: &mut Findings) {
    promises(facts, findings);
    stuck_locks(facts, findings);
    for (key, finding, cure) in AS_BEFORE_UPGRADE {
        let mut unchosen = facts.diagnosed().flat_map(|(_, it)| &it.unchosen_settings);
        if unchosen.any(|it| it == key) {
            findings.add(Check::Settings, Severity::Note, None, finding, cure);
        }
    }
}

/// Servers with the same limit share a finding.
fn promises(facts: &Facts, findings: &mut Findings) {
    let mut servers: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for it in &facts.promises {
        let key = (it.state(), &it.promise, &it.reason, &it.cure);
        servers.entry(key).or_default().push(&it.server);
    }
    for ((state, promise, reason, cure), servers) in servers {
        let (severity, verb) = match state {
            PromiseState::Holds => continue,
            PromiseState::Unspecified => (Severity::Note, "cannot be checked"),
            PromiseState::Limited => (Severity::Note, "has a limit"),
            PromiseState::Off => (Severity::Warning, "does not hold"),
        };
        let what = format!("\"{promise}\" {verb} on {}: {reason}", listed(servers));
        findings.add(Check::Tables, severity, None, what, cure);
    }
}

fn stuck_locks(facts: &Facts, findings: &mut Findings) {
    let mut names: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for lock in &facts.locks {
        if lock.owner_is_silent && lock.state() == LockState::Publishing {
            names.entry(&lock.owner).or_default().insert(&lock.name);
        }
    }
    for (owner, names) in names {
        findings.add(
            Check::Tables,
            Severity::Problem,
            None,
            format!("{owner} has stopped answering during a commit, and still locks {}", listed(names)),
            format!(
                "start that Spark server again. Or make sure that its process has ended, and run: libra admin locks \
                 release {owner}"
            ),
        );
    }
}
