//! Checks whether the load was enough for a verdict, and measures how long sessions were
//! unavailable.

use std::collections::{BTreeMap, BTreeSet};

use super::{Class, Finding, Violation, acknowledged};
use crate::evidence::{Evidence, Injection, Micros, Served};

/// Minimum load. A run with less is inconclusive.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Minimums {
    /// Number of injections.
    pub(crate) injections: usize,
    /// Completed statements of probing clients, for each injection.
    pub(crate) served: usize,
    /// Acknowledged statements for each injection.
    pub(crate) acknowledged: usize,
}

pub(super) fn check(evidence: &Evidence, minimums: &Minimums) -> Finding {
    let mut violations = Vec::new();
    for injection in evidence.injections.iter().filter(|i| i.well.is_none()) {
        let text = format!("{} ({})", injection.turn, injection.what);
        violations.push(Violation::new(Class::Never, None, text));
    }
    let lacking = lacking(evidence, minimums);
    let lacks = !lacking.is_empty();
    Finding::of(violations).unless(lacks, lacking.join("; "))
}

fn lacking(evidence: &Evidence, minimums: &Minimums) -> Vec<String> {
    let history = &evidence.history;
    let injections = evidence.injections.len();
    let flying = evidence.injections.iter().filter(|i| i.in_flight > 0);
    let wanted = [
        ("injections", injections, minimums.injections),
        (
            "injections with statements on their way",
            flying.count(),
            minimums.injections / 2,
        ),
        (
            "operations of probing clients",
            history.served.len(),
            minimums.served * injections,
        ),
        (
            "acknowledged statements",
            acknowledged(history).len(),
            minimums.acknowledged * injections,
        ),
    ];
    let few = wanted.into_iter().filter(|(_, is, minimum)| is < minimum);
    few.map(|(what, is, minimum)| format!("{is} {what}, {minimum} wanted"))
        .collect()
}

/// Downtime of each session between `from` and full recovery. It is the longer of two times: the
/// longest duration of a probe that was running meanwhile, and the time until the first probe that
/// began after `from` was complete.
pub(crate) fn gaps(
    served: &[Served],
    injection: &Injection,
    from: Micros,
) -> BTreeMap<String, Micros> {
    let Some(well) = injection.well else {
        return BTreeMap::new();
    };
    let sessions: BTreeSet<&str> = served.iter().map(|s| s.session.as_str()).collect();
    let mut gaps = BTreeMap::new();
    for session in sessions {
        let of_it = served.iter().filter(|s| s.session == session);
        let on_its_way = of_it.filter(|s| s.span.ended > from && s.span.began < well);
        let longest = on_its_way
            .clone()
            .map(|s| s.span.ended - s.span.began.max(from))
            .max();
        let first = on_its_way
            .filter(|s| s.span.began >= from)
            .map(|s| s.span.ended - from)
            .min();
        if let Some(gap) = longest.max(first) {
            gaps.insert(session.to_owned(), gap);
        }
    }
    gaps
}
