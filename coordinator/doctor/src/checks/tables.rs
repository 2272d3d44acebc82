//! Checks the guarantees about tables, and their locks.

use std::collections::{BTreeMap, BTreeSet};

use libra_proto::admin::{GuaranteeState, LockState, TableLock};

use super::{Check, Facts, Findings, Severity, listed};

pub(super) fn check(facts: &Facts, findings: &mut Findings) {
    guarantees(facts, findings);
    stuck_locks(facts, findings);
    incomplete_tables(facts, findings);
    abandoned_checkpoints(facts, findings);
    cache_blockers(facts, findings);
}

fn incomplete_tables(facts: &Facts, findings: &mut Findings) {
    let locks = facts.locks.iter();
    for mark in locks.filter(|it| it.state() == LockState::Incomplete) {
        let (table, owner) = (&mark.name, &mark.owner);
        let writer = match mark.job_id.as_str() {
            "" => owner.clone(),
            job => format!("{job} on {owner}"),
        };
        let what = format!(
            "{table} may be incomplete, so its queries fail: a commit of {writer} has not finished"
        );
        let directories = match &mark.incomplete_directories[..] {
            [directory] => directory.clone(),
            all => format!(
                "the {} directories that `libra admin locks list --output json` names",
                all.len()
            ),
        };
        let remedy = format!(
            "overwrite {directories}, or truncate or drop the table. To keep its files as they are, run: libra admin \
             locks accept {table}"
        );
        findings.add(Check::Tables, Severity::Problem, None, what, remedy);
    }
}

fn cache_blockers(facts: &Facts, findings: &mut Findings) {
    let blockers = facts.cache_blockers.iter();
    let (running, lost): (Vec<_>, Vec<_>) = blockers.partition(|it| it.lost_with.is_empty());
    if !running.is_empty() {
        let what = format!(
            "{} may be writing to tables, so only pools that allow stale results can use the coordinator cache",
            listed(running.iter().map(|it| &it.writer))
        );
        findings.add(
            Check::Tables,
            Severity::Note,
            None,
            what,
            "give the pools of dashboards a maxStalenessSeconds (deploy/docs/coordinator-cache.md)",
        );
    }
    for blocker in lost {
        let (writer, owner) = (&blocker.writer, &blocker.lost_with);
        let what = format!(
            "{writer} is out of contact and may still be writing to tables, so only pools that allow stale \
             results can use the coordinator cache"
        );
        let remedy = format!(
            "make sure that the process of {owner} has ended, and run: libra admin locks release {owner}"
        );
        findings.add(Check::Tables, Severity::Warning, None, what, remedy);
    }
}

fn abandoned_checkpoints(facts: &Facts, findings: &mut Findings) {
    let mut by_owner: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for lock in facts.locks.iter().filter(|it| it.is_abandoned_checkpoint()) {
        by_owner.entry(&lock.owner).or_default().push(&lock.name);
    }
    for (owner, names) in by_owner {
        let what = format!(
            "{owner} has stopped answering, and still locks {}: no streaming query can start with a locked checkpoint",
            listed(names)
        );
        let remedy = format!(
            "make sure that the process of {owner} has ended, and run: libra admin locks release {owner}"
        );
        findings.add(Check::Tables, Severity::Warning, None, what, remedy);
    }
}

/// Reports guarantees that do not fully hold. Servers with the same reason share a finding.
fn guarantees(facts: &Facts, findings: &mut Findings) {
    let mut servers: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for it in &facts.guarantees {
        let key = (it.state(), &it.guarantee, &it.reason, &it.cure);
        servers.entry(key).or_default().push(&it.server);
    }
    for ((state, guarantee, reason, remedy), servers) in servers {
        let (severity, verb) = match state {
            GuaranteeState::Holds => continue,
            GuaranteeState::Unspecified => (Severity::Note, "cannot be checked"),
            GuaranteeState::Limited => (Severity::Note, "has a limit"),
            GuaranteeState::Off => (Severity::Warning, "does not hold"),
        };
        let what = format!("\"{guarantee}\" {verb} on {}: {reason}", listed(servers));
        findings.add(Check::Tables, severity, None, what, remedy);
    }
}

fn stuck_locks(facts: &Facts, findings: &mut Findings) {
    let mut by_owner: BTreeMap<(&str, &str), Vec<&TableLock>> = BTreeMap::new();
    for lock in facts.locks.iter().filter(|it| it.is_stuck()) {
        by_owner
            .entry((&lock.owner, &lock.owner_location))
            .or_default()
            .push(lock);
    }
    for ((owner, location), locks) in by_owner {
        let names: BTreeSet<&String> = locks.iter().map(|it| &it.name).collect();
        let jobs = locks
            .iter()
            .map(|it| &it.job_id)
            .filter(|it| !it.is_empty());
        let jobs: BTreeSet<&String> = jobs.collect();
        let of_jobs = if jobs.is_empty() {
            String::new()
        } else {
            format!(" of {}", listed(jobs))
        };
        // A restart helps only a fixed server, because no other server comes back under the same name.
        let first_step = match location {
            _ if owner.starts_with("sc://") => {
                "restart that Spark server (or make sure that its process has ended)".to_owned()
            }
            "" => "make sure that its process has ended".to_owned(),
            _ => format!("make sure that its process has ended ({location})"),
        };
        findings.add(
            Check::Tables,
            Severity::Problem,
            None,
            format!(
                "{owner} has stopped answering during a commit{of_jobs}, and still locks {}: writes to these tables \
                 wait, and queries fail, except on Delta Lake and Iceberg tables",
                listed(names)
            ),
            format!(
                "{first_step}, and run: libra admin locks release {owner}; then repair the table \
                 (deploy/docs/locks.md)"
            ),
        );
    }
}
