//! Compares written rows with the reported states. This matters because users repeat a statement
//! that was cancelled, but not one that succeeded.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Class, Violation};
use crate::evidence::{Evidence, ExpectedEnd, Work};
use crate::harness::{State, Statement};

/// Error classes of statements that may or may not have written their rows.
const PERHAPS_WRITTEN: [&str; 4] = [
    "LIBRA_OUTCOME_UNKNOWN",
    "LIBRA_RESULT_LOST",
    "LIBRA_INTERRUPTED",
    "LIBRA_SESSION_CLOSED",
];

/// A writing statement that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Write<'a> {
    /// Rows that one run of the statement writes.
    pub rows: u64,
    /// Rows that were really written.
    pub written: u64,
    /// State that the API reports.
    pub state: State,
    /// The class of its error, if it has one.
    pub error_class: Option<&'a str>,
}

impl Write<'_> {
    /// Whether the reported state leaves open what was written.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        let class = self.error_class.unwrap_or_default();
        self.state == State::Failed && PERHAPS_WRITTEN.contains(&class)
    }

    /// Describes a mismatch, if there is one. `succeeded` means that all rows were written once, an
    /// unknown outcome means all or none, and every other end means none.
    #[must_use]
    pub fn wrong(&self) -> Option<String> {
        let right = match self.state {
            State::Succeeded => self.written == self.rows,
            State::Failed if self.is_unknown() => [0, self.rows].contains(&self.written),
            State::Failed | State::Cancelled => self.written == 0,
            State::Unspecified | State::Queued | State::Running => {
                return Some(format!("still {}", self.state));
            }
        };
        let class = self.error_class.map(|class| format!(" ({class})"));
        (!right).then(|| {
            format!(
                "{}{}, and {} of {} rows were written",
                self.state,
                class.unwrap_or_default(),
                self.written,
                self.rows
            )
        })
    }
}

pub(super) fn check(evidence: &Evidence) -> Vec<Violation> {
    let submits = evidence.history.submits.iter().map(|submit| &submit.work);
    let writing: BTreeMap<u64, (&Work, u64)> = submits
        .filter_map(|work| match work.wants {
            ExpectedEnd::Written(rows) => Some((work.marker.number(), (work, rows))),
            ExpectedEnd::Rows(_) | ExpectedEnd::Error(_) | ExpectedEnd::Stop => None,
        })
        .collect();
    let markers: BTreeSet<u64> = writing.keys().copied().collect();
    let mut written: BTreeMap<u64, u64> = BTreeMap::new();
    for execution in &evidence.executions.0 {
        for marker in execution.markers(&markers) {
            *written.entry(marker).or_default() += execution.written.unwrap_or(0);
        }
    }
    let finals = evidence.finals.iter().filter(|s| s.state.has_ended());
    let finals: HashMap<&str, &Statement> = finals.map(|s| (s.code.as_str(), s)).collect();
    let mut violations = Vec::new();
    for (marker, (work, rows)) in &writing {
        let Some(statement) = finals.get(work.code.as_str()) else {
            continue;
        };
        let write = Write {
            rows: *rows,
            written: written.get(marker).copied().unwrap_or(0),
            state: statement.state,
            error_class: statement.error_class(),
        };
        let wrong = write.wrong();
        let job = Some(statement.job_id.as_str());
        violations.extend(wrong.map(|text| Violation::new(Class::Written, job, text)));
    }
    violations
}
