//! Spark's record of what it ran. PURE.
//!
//! **Invariant:** the record never comes from Libra. The marker in the text identifies an
//! execution.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// One run of one statement.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Execution {
    /// SQL text, or the plan.
    pub(crate) text: String,
    /// Operation id, if the record has it.
    pub(crate) operation: Option<String>,
    /// Start and end in ms, if the record has exact times. The end is `None` while the statement
    /// runs.
    pub(crate) span: Option<(u64, Option<u64>)>,
    /// Number of written rows, if the record has it.
    pub(crate) written: Option<u64>,
}

/// All recorded executions.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub(crate) struct Executions(pub(crate) Vec<Execution>);

impl Executions {
    /// Number of executions of each operation. Empty if the record has no operation ids.
    pub(crate) fn operations(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for operation in self.0.iter().filter_map(|e| e.operation.as_deref()) {
            *counts.entry(operation).or_default() += 1;
        }
        counts
    }

    /// Maximum number of concurrent executions.
    pub(crate) fn most_at_once(&self) -> usize {
        let (mut now, mut most) = (0_usize, 0);
        for step in self.steps() {
            now = if step.begins {
                now + 1
            } else {
                now.saturating_sub(1)
            };
            most = most.max(now);
        }
        most
    }

    /// Starts and ends, sorted by time. Within one millisecond, ends come first, because the real
    /// order is unknown. Executions of less than 1 ms are left out.
    pub(crate) fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for (which, execution) in self.0.iter().enumerate() {
            let Some((began, ended)) = execution.span else {
                continue;
            };
            if ended == Some(began) {
                continue;
            }
            let step = |at, begins| Step { at, begins, which };
            steps.push(step(began, true));
            steps.extend(ended.map(|ended| step(ended, false)));
        }
        steps.sort_unstable();
        steps
    }

    /// Number of executions whose text contains each of `markers`.
    pub(crate) fn by_marker(&self, markers: &BTreeSet<u64>) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        for execution in &self.0 {
            for marker in execution.markers(markers) {
                *counts.entry(marker).or_default() += 1;
            }
        }
        counts
    }
}

impl Execution {
    /// The `markers` that the text contains.
    pub(crate) fn markers(&self, markers: &BTreeSet<u64>) -> BTreeSet<u64> {
        let numbers = self
            .text
            .split(|c: char| !c.is_ascii_digit())
            .filter_map(|digits| digits.parse().ok());
        numbers.filter(|n| markers.contains(n)).collect()
    }
}

/// The start or the end of an execution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    /// Time in ms on the clock of the record.
    pub(crate) at: u64,
    pub(crate) begins: bool,
    /// Index of the execution.
    pub(crate) which: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(text: &str) -> Execution {
        Execution {
            text: text.to_owned(),
            ..Execution::default()
        }
    }

    #[test]
    fn a_marker_is_counted_once_per_text_that_contains_it() {
        let texts = ["range(17, 18) (17)", "SELECT 17", "171"];
        let executions = Executions(texts.map(text).to_vec());
        let counts = executions.by_marker(&BTreeSet::from([17, 19]));
        assert_eq!(counts, BTreeMap::from([(17, 2)]));
    }

    #[test]
    fn peak_concurrency_is_computed_from_start_and_end_times() {
        let most = |spans: &[(u64, Option<u64>)]| {
            let spans = spans.iter().map(|span| Execution {
                span: Some(*span),
                ..Execution::default()
            });
            Executions(spans.collect()).most_at_once()
        };
        assert_eq!(most(&[]), 0);
        assert_eq!(most(&[(0, Some(10)), (10, Some(20)), (20, None)]), 1);
        assert_eq!(most(&[(0, Some(11)), (10, None), (12, Some(13))]), 2);
        assert_eq!(most(&[(5, Some(5)), (5, Some(5)), (5, None)]), 1);
    }
}
