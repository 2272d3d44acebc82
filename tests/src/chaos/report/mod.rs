//! The results of the runs: one row for each fault.
//!
//! **Invariant:** every number of a row is computed from its evidence alone, so a history file
//! gives the same row again.

mod machine;
mod text;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum;

use super::Fault;
use super::fault::{MeasuredFrom, SessionScope};
use crate::checkers::{Class, Finding, Minimums, Verdict, findings, gaps};
use crate::evidence::file::Head;
use crate::evidence::{Evidence, Injection, Micros};
use crate::figures::quantile;

pub(super) use machine::Machine;

/// Minimums for each injection, below which a run is inconclusive.
pub(super) const MIN_PROBES: usize = 20;
pub(super) const MIN_ACKNOWLEDGED: usize = 25;

/// Statistics of times, in ms.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Times {
    /// Number of samples.
    pub samples: usize,
    /// The median.
    pub p50: f64,
    /// The 99th percentile.
    pub p99: f64,
    /// The longest.
    pub most: f64,
}

/// Results of one fault.
#[derive(Debug, Clone)]
pub struct Row {
    /// Name of the fault.
    pub fault: String,
    /// Seed of the run.
    pub seed: u64,
    /// Number of completed injections.
    pub injections: usize,
    /// Start of the measured times: the fault, or its end.
    pub from: &'static str,
    /// Measured sessions: the victim's, all others, all.
    pub whose: &'static str,
    /// Time until a session is available again.
    pub served_again: Times,
    /// Time from the end of the fault until every session is available.
    pub after_its_end: Times,
    /// Whether all time limits were met. `None` if the fault has none.
    pub in_time: Option<bool>,
    /// Slowest response of a node without a majority, in ms, and whether all responses were 503.
    pub refused: Option<(f64, bool)>,
    /// Acknowledged statements that had not ended when a fault began, over all injections.
    pub in_flight: usize,
    /// Acknowledged statements that were lost.
    pub lost: usize,
    /// Statements that ran twice or exist twice.
    pub doubled: usize,
    /// Reads that are not linearizable, and states that went backwards.
    pub stale: usize,
    /// Statements that failed because of the fault, with an error that it allows.
    pub failed: usize,
    /// Requests that failed, and failed again when retried.
    pub failed_after_retry: usize,
    /// Result of every check.
    pub findings: Vec<Finding>,
    /// Overall verdict.
    pub verdict: Verdict,
}

/// Results of a whole run.
#[derive(Debug, Clone)]
pub(super) struct Table {
    /// The machine that the run used.
    pub(super) machine: Machine,
    /// Nodes of the cluster.
    pub(super) nodes: u64,
    /// Command that repeats the run.
    pub(super) command: String,
    /// One row for each fault.
    pub(super) rows: Vec<Row>,
    /// Faults that were not injected, with the reasons.
    pub(super) not_run: BTreeMap<String, String>,
}

impl Row {
    /// Computes the row from the evidence.
    pub(crate) fn of(head: &Head, evidence: &Evidence) -> Self {
        let minimums = Minimums {
            injections: head.wanted,
            served: MIN_PROBES,
            acknowledged: MIN_ACKNOWLEDGED,
        };
        let findings = findings(evidence, &minimums);
        let count = |classes: &[Class]| {
            let all = findings.iter().flat_map(|finding| &finding.violations);
            all.filter(|v| classes.contains(&v.class)).count()
        };
        let fault = Fault::from_str(&head.fault, false).ok();
        let (from, whose) = fault.map_or((MeasuredFrom::Fault, SessionScope::All), Fault::measured);
        let served_again = times(evidence, |injection| match from {
            MeasuredFrom::Fault => (injection.began, whose),
            MeasuredFrom::Return => (injection.healed, whose),
        });
        let unknown = head.broken.clone().map_or(Verdict::Pass, Verdict::Unknown);
        let verdicts = findings.iter().map(|finding| &finding.verdict);
        let verdict = verdicts.fold(unknown, Verdict::and);
        let tolerated = |class: &String| evidence.tolerated.contains(class);
        let failed = evidence.finals.iter().filter_map(|s| s.error.as_ref());
        Self {
            fault: head.fault.clone(),
            seed: head.seed,
            injections: evidence.injections.len(),
            from: match from {
                MeasuredFrom::Fault => "the fault",
                MeasuredFrom::Return => "its end",
            },
            whose: match whose {
                SessionScope::Victims => "the victim's",
                SessionScope::Others => "all others",
                SessionScope::All => "all",
            },
            in_time: fault.and_then(|fault| in_time(fault, &served_again)),
            served_again,
            after_its_end: times(evidence, |injection| (injection.healed, SessionScope::All)),
            refused: refused(&evidence.injections),
            in_flight: evidence.injections.iter().map(|i| i.in_flight).sum(),
            lost: count(&[Class::Lost]),
            doubled: count(&[Class::Doubled, Class::Key]),
            stale: count(&[Class::Stale, Class::Back, Class::Owners]),
            failed: failed.filter(|e| tolerated(&e.error_class)).count(),
            failed_after_retry: evidence
                .injections
                .iter()
                .map(|i| i.failed_after_retry)
                .sum(),
            findings,
            verdict,
        }
    }
}

fn times(evidence: &Evidence, of: impl Fn(&Injection) -> (Micros, SessionScope)) -> Times {
    let mut samples = Vec::new();
    for injection in &evidence.injections {
        let (from, whose) = of(injection);
        let is_victims = |session: &String| {
            let owner = injection.owners.get(session);
            owner.is_some_and(|owner| injection.victims.contains(owner))
        };
        for (session, gap) in gaps(&evidence.history.served, injection, from) {
            let wanted = match whose {
                SessionScope::Victims => is_victims(&session),
                SessionScope::Others => !is_victims(&session),
                SessionScope::All => true,
            };
            if wanted {
                samples.push(millis(gap));
            }
        }
    }
    Times {
        samples: samples.len(),
        p50: quantile(&samples, 0.5),
        p99: quantile(&samples, 0.99),
        most: quantile(&samples, 1.0),
    }
}

fn millis(time: Micros) -> f64 {
    Duration::from_micros(time).as_secs_f64() * 1e3
}

fn in_time(fault: Fault, times: &Times) -> Option<bool> {
    let limits = fault.time_limits();
    let met = |limit: Option<Duration>, measured: f64| {
        limit.map(|limit| times.samples > 0 && measured <= limit.as_secs_f64() * 1e3)
    };
    match (met(limits.p99, times.p99), met(limits.longest, times.most)) {
        (None, None) => None,
        (p99, most) => Some(p99.unwrap_or(true) && most.unwrap_or(true)),
    }
}

fn refused(injections: &[Injection]) -> Option<(f64, bool)> {
    let refusals = injections.iter().flat_map(|injection| &injection.refusals);
    let slowest = refusals.clone().map(|refusal| refusal.took).max()?;
    let mut refusals = refusals;
    Some((
        millis(slowest),
        refusals.all(|refusal| refusal.status == Some(503)),
    ))
}
