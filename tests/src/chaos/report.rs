//! The results of the runs: a table in Markdown, with one row for each fault.
//!
//! **Invariant:** every number of a row is computed from its evidence alone, so a history file
//! gives the same row again.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use clap::ValueEnum;

use super::Fault;
use super::fault::{MeasuredFrom, SessionScope};
use crate::checkers::{Class, Minimums, Verdict, Violation, findings, gaps};
use crate::evidence::file::Head;
use crate::evidence::{Evidence, Injection, Micros};
use crate::figures::quantile;

/// Minimums for each injection, below which a run is inconclusive.
pub(super) const MIN_PROBES: usize = 20;
pub(super) const MIN_ACKNOWLEDGED: usize = 25;

/// Maximum number of violations printed for each row.
const MAX_PRINTED_VIOLATIONS: usize = 20;
/// `tests/CHAOS.md` explains the columns.
const HEADER: &str = "\
| fault | injections | times run from, sessions | p50 ms | p99 ms | pMax ms | in time \
| all serve after its end, pMax ms | in flight | lost | doubled | stale | failed \
| failed after one retry | verdict |
|---|--:|---|--:|--:|--:|---|--:|--:|--:|--:|--:|--:|--:|---|";

/// Results of one fault.
#[derive(Debug, Clone)]
pub struct Row {
    head: Head,
    /// Number of completed injections.
    pub(super) injections: usize,
    /// Whether all time limits were met. `None` if the fault has none.
    pub(super) in_time: Option<bool>,
    /// Slowest response of a node without a majority, in ms, and whether all responses were 503.
    refused: Option<(f64, bool)>,
    /// The row's line in the table.
    line: String,
    pub(super) violations: Vec<Violation>,
    /// Overall verdict.
    pub verdict: Verdict,
}

/// Results of a whole run.
#[derive(Debug, Clone)]
pub(super) struct Table {
    /// Describes the cluster and the machine, and names the command that repeats the run.
    pub(super) setup: String,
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
        let fault = Fault::from_str(&head.fault, false).ok();
        let (from, whose) = fault.map_or((MeasuredFrom::Fault, SessionScope::All), Fault::measured);
        let served_again = times(evidence, |injection| match from {
            MeasuredFrom::Fault => (injection.began, whose),
            MeasuredFrom::Return => (injection.healed, whose),
        });
        let unknown = head.broken.clone().map_or(Verdict::Pass, Verdict::Unknown);
        let verdicts = findings.iter().map(|finding| &finding.verdict);
        let verdict = verdicts.fold(unknown, Verdict::and);
        let violations: Vec<_> = findings.into_iter().flat_map(|it| it.violations).collect();
        let in_time = fault.and_then(|fault| in_time(fault, &served_again));
        let after_its_end = times(evidence, |injection| (injection.healed, SessionScope::All));
        let cells = [
            head.fault.clone(),
            evidence.injections.len().to_string(),
            measured_cell(from, whose),
            time_cell(&served_again, 0.5),
            time_cell(&served_again, 0.99),
            time_cell(&served_again, 1.0),
            in_time
                .map_or("-", |met| if met { "yes" } else { "NO" })
                .to_owned(),
            time_cell(&after_its_end, 1.0),
            counts(evidence, &violations)
                .map(|count| count.to_string())
                .join(" | "),
        ];
        let passed = match verdict {
            Verdict::Pass => "true",
            Verdict::Violated => "FALSE",
            Verdict::Unknown(_) => "unknown",
        };
        Self {
            head: head.clone(),
            injections: evidence.injections.len(),
            in_time,
            refused: refused(&evidence.injections),
            line: format!("| {} | {passed} |", cells.join(" | ")),
            violations,
            verdict,
        }
    }

    /// Writes what stands below the table.
    fn write_details(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Head { fault, seed, .. } = &self.head;
        if let Some((slowest, all)) = self.refused {
            let all = if all { "all 503" } else { "NOT all 503" };
            writeln!(
                f,
                "\n{fault}: answers without a majority: {all}, the slowest after {slowest:.0} ms."
            )?;
        }
        match &self.verdict {
            Verdict::Pass => {}
            Verdict::Unknown(why) => writeln!(f, "\n{fault} is unknown, which is no pass: {why}")?,
            Verdict::Violated => writeln!(
                f,
                "\n{fault}, seed {seed}: {} violations:\n",
                self.violations.len()
            )?,
        }
        for violation in self.violations.iter().take(MAX_PRINTED_VIOLATIONS) {
            writeln!(f, "- {violation}")?;
        }
        Ok(())
    }
}

/// The downtime of each measured session in each injection, in ms.
fn times(evidence: &Evidence, of: impl Fn(&Injection) -> (Micros, SessionScope)) -> Vec<f64> {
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
    samples
}

fn millis(time: Micros) -> f64 {
    Duration::from_micros(time).as_secs_f64() * 1e3
}

fn in_time(fault: Fault, times: &[f64]) -> Option<bool> {
    let limits = fault.time_limits();
    let met = limits
        .iter()
        .all(|(share, most)| quantile(times, *share) <= *most);
    (!limits.is_empty()).then_some(met && !times.is_empty())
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

/// The columns from "in flight" to "failed after one retry".
fn counts(evidence: &Evidence, violations: &[Violation]) -> [usize; 6] {
    let count = |classes: &[Class]| {
        violations
            .iter()
            .filter(|it| classes.contains(&it.class))
            .count()
    };
    let errors = evidence.finals.iter().filter_map(|it| it.error.as_ref());
    [
        evidence.injections.iter().map(|it| it.in_flight).sum(),
        count(&[Class::Lost]),
        count(&[Class::Doubled, Class::Key]),
        count(&[Class::Stale, Class::Back, Class::Owners]),
        errors
            .filter(|it| evidence.tolerated.contains(&it.error_class))
            .count(),
        evidence
            .injections
            .iter()
            .map(|it| it.failed_after_retry)
            .sum(),
    ]
}

fn measured_cell(from: MeasuredFrom, whose: SessionScope) -> String {
    let from = match from {
        MeasuredFrom::Fault => "the fault",
        MeasuredFrom::Return => "its end",
    };
    let whose = match whose {
        SessionScope::Victims => "the victim's",
        SessionScope::Others => "all others",
        SessionScope::All => "all",
    };
    format!("{from}, {whose}")
}

fn time_cell(times: &[f64], share: f64) -> String {
    if times.is_empty() {
        "-".to_owned()
    } else {
        format!("{:.0}", quantile(times, share))
    }
}

/// Describes the machine, the build and the date. Unknown values stay empty.
pub(super) fn machine() -> String {
    let read = |file: &str| std::fs::read_to_string(format!("/proc/{file}")).unwrap_or_default();
    let field = |file: &str, name: &str| {
        let text = read(file);
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        value
            .unwrap_or_default()
            .trim_start_matches(['\t', ':', ' '])
            .to_owned()
    };
    format!(
        "{} processors ({}), {}, Linux {}; a {} build; {} UTC, load {} at the start",
        std::thread::available_parallelism().map_or(0, usize::from),
        field("cpuinfo", "model name"),
        field("meminfo", "MemTotal"),
        read("sys/kernel/osrelease").trim(),
        if std::env::current_exe()
            .is_ok_and(|path| path.parent().is_some_and(|it| it.ends_with("debug")))
        {
            "debug"
        } else {
            "release"
        },
        chrono::Utc::now().format("%Y-%m-%d %H:%M"),
        read("loadavg").split(' ').next().unwrap_or_default()
    )
}

impl Display for Row {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{HEADER}\n{}", self.line)?;
        self.write_details(f)
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# What survives, and how long it takes\n\n{}\n\n{HEADER}",
            self.setup
        )?;
        for row in &self.rows {
            writeln!(f, "{}", row.line)?;
        }
        for (fault, why) in &self.not_run {
            writeln!(f, "\n{fault} has not run: {why}")?;
        }
        self.rows.iter().try_for_each(|row| row.write_details(f))
    }
}
