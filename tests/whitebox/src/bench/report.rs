//! The report of a benchmark.

use std::fmt;

use anyhow::Result;
use libra_tests::figures::median;

use super::process;

/// One raw measurement.
#[derive(Debug, Clone)]
struct Row {
    /// Name of the measured value.
    measure: String,
    /// The measured side, such as `1 node` or `3 nodes`.
    side: String,
    value: f64,
    unit: String,
}

/// The goal of a figure.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Goal {
    /// Maximum.
    AtMost(f64),
    /// Minimum.
    AtLeast(f64),
}

/// Results of one run of a benchmark.
#[derive(Debug, Clone)]
pub struct Report {
    /// Name of the benchmark.
    benchmark: &'static str,
    /// Load average of the last minute, before and after.
    load: Vec<f64>,
    /// Every measurement, in order.
    rows: Vec<Row>,
    /// The printed line of each figure that was computed from the rows.
    figures: Vec<String>,
    has_missed_goal: bool,
}

impl Report {
    /// Creates an empty report and records the machine's load.
    ///
    /// # Errors
    /// If the load cannot be read.
    pub(super) fn begin(benchmark: &'static str) -> Result<Self> {
        Ok(Self {
            benchmark,
            load: vec![process::load()?],
            rows: Vec::new(),
            figures: Vec::new(),
            has_missed_goal: false,
        })
    }

    /// Records the machine's load at the end.
    pub(super) fn end(mut self) -> Result<Self> {
        self.load.push(process::load()?);
        Ok(self)
    }

    pub(super) fn row(&mut self, measure: &str, side: &str, value: f64, unit: &str) {
        self.rows.push(Row {
            measure: measure.to_owned(),
            side: side.to_owned(),
            value,
            unit: unit.to_owned(),
        });
    }

    /// The values of one measure on one side, in order.
    pub(super) fn values(&self, measure: &str, side: &str) -> Vec<f64> {
        let rows = self.rows.iter();
        rows.filter(|row| row.measure == measure && row.side == side)
            .map(|row| row.value)
            .collect()
    }

    /// Combines the values of two sides, turn by turn.
    pub(super) fn paired(
        &self,
        measure: &str,
        sides: [&str; 2],
        combine: fn(f64, f64) -> f64,
    ) -> Vec<f64> {
        let [one, other] = sides.map(|side| self.values(measure, side));
        let pairs = one.into_iter().zip(other);
        pairs.map(|(one, other)| combine(one, other)).collect()
    }

    /// The values of one side divided by those of another, turn by turn.
    pub(super) fn ratios(&self, measure: &str, side: &str, base: &str) -> Vec<f64> {
        self.paired(measure, [side, base], |side, base| side / base)
    }

    /// Adds the median of each side as a figure.
    pub(super) fn medians(&mut self, measure: &str, sides: &[&str], unit: &'static str) {
        for side in sides {
            let value = median(&self.values(measure, side));
            self.figure(format!("{measure}, {side}"), value, unit);
        }
    }

    /// Adds a figure without a goal. The unit of a ratio is empty.
    pub(super) fn figure(&mut self, name: impl fmt::Display, value: f64, unit: &str) {
        self.figures.push(format!("{name}: {value:.3} {unit}"));
    }

    pub(super) fn check(&mut self, name: impl fmt::Display, value: f64, unit: &str, goal: Goal) {
        let (met, sign, limit) = match goal {
            Goal::AtMost(limit) => (value <= limit, '≤', limit),
            Goal::AtLeast(limit) => (value >= limit, '≥', limit),
        };
        self.has_missed_goal |= !met;
        let word = if met { "met" } else { "MISSED" };
        self.figure(
            name,
            value,
            &format!("{unit}  (goal {sign} {limit}: {word})"),
        );
    }

    /// The printed line of the newest figure.
    pub(super) fn last_figure(&self) -> &str {
        self.figures.last().map_or("", String::as_str)
    }

    /// Whether all goals were met.
    #[must_use]
    pub fn is_good(&self) -> bool {
        !self.has_missed_goal
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "measure\tside\tvalue")?;
        for Row {
            measure,
            side,
            value,
            unit,
        } in &self.rows
        {
            writeln!(f, "{measure}\t{side}\t{value:.3} {unit}")?;
        }
        writeln!(
            f,
            "\n{}; load before and after {:?}",
            self.benchmark, self.load
        )?;
        writeln!(f, "{}", self.figures.join("\n"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_goal_fails_the_report() {
        let mut report = Report::begin("test").unwrap();
        report.row("x", "direct", 1.0, "ms");
        report.row("x", "libra", 2.0, "ms");
        assert_eq!(report.values("x", "libra").len(), 1);
        report.figure("a", 1.0, "ms");
        report.check("b", 10.0, "ms", Goal::AtMost(10.0));
        report.check("c", 0.97, "", Goal::AtLeast(0.97));
        assert!(report.is_good());
        report.check("d", 0.9, "", Goal::AtLeast(0.97));
        assert!(!report.is_good());
        assert!(report.to_string().contains("goal ≥ 0.97: MISSED"));
    }
}
