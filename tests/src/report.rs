//! The report of a run with faults: what was counted and measured, and the verdict. PURE.
//!
//! **Invariant:** a broken guarantee fails the run. A run that saw too little does not pass.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use anyhow::{Result, ensure};

use crate::checkers::Verdict;
use crate::figures::quantile;

/// Number of broken guarantees that are printed, and the length of each, in characters.
const MAX_PRINTED: usize = 50;
const MAX_LENGTH: usize = 1_500;

/// Results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// The verdict so far.
    pub verdict: Verdict,
    counts: BTreeMap<String, usize>,
    samples: BTreeMap<String, Vec<f64>>,
    notes: Vec<String>,
    broken: Vec<String>,
    /// The marker of each write that is not checked yet, and whether Libra reported its success.
    writes: BTreeMap<String, bool>,
}

impl Report {
    /// Adds `more` to the count of this name.
    pub(crate) fn add(&mut self, name: impl Into<String>, more: usize) {
        *self.counts.entry(name.into()).or_default() += more;
    }

    /// Adds a measured value. The name ends with the unit.
    pub(crate) fn sample(&mut self, name: impl Into<String>, value: f64) {
        self.samples.entry(name.into()).or_default().push(value);
    }

    /// Adds text that does not change the verdict.
    pub(crate) fn add_note(&mut self, text: String) {
        self.notes.push(text);
    }

    /// Records a broken guarantee.
    pub(crate) fn broken(&mut self, what: impl Into<String>) {
        self.broken.push(what.into());
        self.verdict = Verdict::Violated;
    }

    /// Records why the run cannot pass, although it may have broken no guarantee.
    pub(crate) fn inconclusive(&mut self, why: String) {
        if self.verdict == Verdict::Violated {
            // The verdict does not show it.
            self.add_note(why);
        } else {
            self.verdict = self.verdict.clone().and(&Verdict::Unknown(why));
        }
    }

    /// The count of this name so far.
    pub(crate) fn count(&self, name: &str) -> usize {
        self.counts.get(name).copied().unwrap_or_default()
    }

    /// The run is inconclusive if the count of this name is below `least`.
    pub(crate) fn require(&mut self, name: &str, least: usize) {
        let count = self.count(name);
        if count < least {
            self.inconclusive(format!("{name}: {count}, but at least {least} are needed"));
        }
    }

    /// Checks that a write took effect at most once, and exactly once if Libra reported success.
    pub(crate) fn check_once(&mut self, write: &str, times: u64, succeeded: bool) {
        if times > 1 {
            self.broken(format!("{write} took effect {times} times"));
        } else if succeeded && times == 0 {
            self.broken(format!("{write} succeeded, but is lost"));
        }
    }

    /// Records a write for [`Self::check_writes`].
    pub(crate) fn wrote(&mut self, marker: impl Into<String>, succeeded: bool) {
        self.writes.insert(marker.into(), succeeded);
    }

    /// Compares the recorded writes with the number of `effects` of each marker, such as its rows in a table. Finds lost
    /// and doubled writes, and effects without a write.
    pub(crate) fn check_writes(&mut self, mut effects: BTreeMap<String, u64>) {
        for (marker, succeeded) in std::mem::take(&mut self.writes) {
            self.check_once(&marker, effects.remove(&marker).unwrap_or(0), succeeded);
            self.add("writes that succeeded", usize::from(succeeded));
        }
        for marker in effects.keys() {
            self.broken(format!("no client has written {marker}"));
        }
        self.require("writes that succeeded", 1);
    }

    /// Adds all that another report holds.
    pub(crate) fn merge(&mut self, other: Self) {
        self.verdict = other.verdict.and(&self.verdict);
        for (name, count) in other.counts {
            self.add(name, count);
        }
        for (name, values) in other.samples {
            self.samples.entry(name).or_default().extend(values);
        }
        self.notes.extend(other.notes);
        self.broken.extend(other.broken);
        self.writes.extend(other.writes);
    }

    /// Checks that the run has passed.
    ///
    /// # Errors
    /// If it has not. The error holds the whole report.
    pub fn passed(&self) -> Result<()> {
        ensure!(self.verdict == Verdict::Pass, "{self}");
        Ok(())
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for note in &self.notes {
            writeln!(f, "{note}")?;
        }
        for (name, count) in &self.counts {
            writeln!(f, "{count:>8}  {name}")?;
        }
        for (name, values) in &self.samples {
            let [p50, p99, most] = [0.5, 0.99, 1.0].map(|share| quantile(values, share));
            let count = values.len();
            writeln!(
                f,
                "{count:>8}  {name}: p50 {p50:.2}, p99 {p99:.2}, max {most:.2}"
            )?;
        }
        for what in self.broken.iter().take(MAX_PRINTED) {
            writeln!(f, "BROKEN: {what:.MAX_LENGTH$}")?;
        }
        let count = self.broken.len();
        write!(f, "{count} guarantees broken; verdict: {}", self.verdict)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_or_duplicate_write_fails_the_report() {
        let mut report = Report::default();
        report.add("writes", 2);
        report.require("writes", 2);
        for (times, succeeded) in [(1, true), (1, false), (0, false)] {
            report.check_once("a", times, succeeded);
        }
        report.passed().unwrap();
        report.require("kills", 1);
        assert_eq!(report.verdict.exit_code(), 2);
        let mut of_client = Report::default();
        of_client.wrote("lost", true);
        of_client.wrote("doubled", false);
        of_client.broken("a wrong row");
        report.merge(of_client);
        assert_eq!(report.verdict, Verdict::Violated);
        report.check_writes([("doubled".into(), 2), ("unknown".into(), 1)].into());
        report.require("kills", 1);
        let error = report.passed().unwrap_err().to_string();
        assert!(
            error.ends_with("4 guarantees broken; verdict: VIOLATED"),
            "{error}"
        );
    }
}
