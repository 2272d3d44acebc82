//! Finds broken guarantees in the [`Evidence`] of a run.
//!
//! - [`works`]: no acknowledged statement is lost, none runs twice, and each ends as expected (I2,
//!   I3, I8).
//! - [`writes`]: written rows match the reported states (I3).
//! - [`states`]: states and epochs never go backwards, and each epoch has one owner (I1, I4).
//!   [`log`]: an owner of an older epoch has no effect (I1).
//! - [`reads`] with [`linearizable`]: no read is stale (I6). [`bytes`]: results never change (I5).
//! - [`slots`] and [`pools`]: slots are never exceeded or leaked, and pools get their shares (I7).
//! - [`agreement`]: at the end, all nodes have the same registry and respond (I9). [`rates`]:
//!   whether there was enough load for a verdict.
//!
//! PURE: no I/O, no clock.
//!
//! **Invariant:** everything without an explanation is a violation, and a check without enough
//! evidence is "unknown", never a pass.

mod agreement;
mod bytes;
mod linearizable;
mod log;
mod pools;
mod rates;
mod reads;
mod slots;
mod states;
mod verdict;
mod works;
mod writes;

#[cfg(test)]
mod tests;

pub(crate) use rates::{Minimums, gaps};
pub(crate) use reads::FIRST;
pub use states::speakers;
pub(crate) use verdict::Finding;
pub use verdict::{Class, Verdict, Violation};
pub use writes::Write;

use std::collections::BTreeMap;

use crate::evidence::{Answer, Evidence, History, Micros};

/// Finds broken guarantees to clients.
fn evaluate(evidence: &Evidence) -> Vec<Violation> {
    let mut violations = works::check(evidence);
    violations.extend(writes::check(evidence));
    violations.extend(states::check(evidence));
    violations.extend(log::check(&evidence.log));
    violations.extend(bytes::check(evidence));
    violations.extend(slots::check(evidence));
    for text in &evidence.history.oddities {
        violations.push(Violation::new(Class::Odd, None, text.clone()));
    }
    violations
}

/// Runs all checks for a cluster of several nodes.
pub(crate) fn findings(evidence: &Evidence, minimums: &Minimums) -> Vec<Finding> {
    let guarantees = Finding::of(evaluate(evidence))
        .unless(evidence.log.is_empty(), "nothing was read of the log")
        .unless(
            evidence.slots_whole.is_none(),
            "not tried whether a slot was leaked",
        );
    let mut findings = vec![guarantees, reads::check(evidence)];
    if !evidence.shares.is_empty() {
        findings.push(pools::check(evidence));
    }
    findings.push(agreement::check(evidence));
    findings.push(rates::check(evidence, minimums));
    findings
}

/// Acknowledged jobs, each with the time when its submit began.
pub(crate) fn acknowledged(history: &History) -> BTreeMap<&str, Micros> {
    let mut jobs = BTreeMap::new();
    for submit in &history.submits {
        if let Answer::Ok(job) = &submit.answer {
            jobs.entry(job.as_str()).or_insert(submit.span.began);
        }
    }
    jobs
}
