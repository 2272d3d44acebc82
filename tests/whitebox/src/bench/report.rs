//! The report of a benchmark, as text and as JSON.

use std::fmt;

use anyhow::Result;
use libra_tests::figures::median;
use serde::Serialize;

use super::process;

/// One raw measurement.
#[derive(Debug, Clone, Serialize)]
pub struct Row {
    /// Name of the measured value.
    pub measure: String,
    /// Number of the turn, from 0.
    pub turn: usize,
    /// The measured side, such as `1 node` or `3 nodes`.
    pub side: &'static str,
    pub value: f64,
    pub unit: &'static str,
}

/// The goal of a figure.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Goal {
    /// Maximum.
    AtMost(f64),
    /// Minimum.
    AtLeast(f64),
}

/// A figure computed from the rows, with an optional goal.
#[derive(Debug, Clone, Serialize)]
pub struct Figure {
    /// Description of the figure.
    pub name: String,
    pub value: f64,
    /// Unit. Empty for a ratio.
    pub unit: &'static str,
    pub goal: Option<Goal>,
    /// Whether the goal was met. True without a goal.
    pub met: bool,
}

/// Results of one run of a benchmark.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// Name of the benchmark.
    pub benchmark: &'static str,
    /// Load average of the last minute, before and after.
    pub load: Vec<f64>,
    /// Every measurement, in order.
    pub rows: Vec<Row>,
    /// Figures computed from the rows.
    pub figures: Vec<Figure>,
    /// Formatted tables, if the benchmark has any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<String>,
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
            tables: Vec::new(),
        })
    }

    /// Records the machine's load at the end.
    pub(super) fn end(mut self) -> Result<Self> {
        self.load.push(process::load()?);
        Ok(self)
    }

    pub(super) fn row(
        &mut self,
        measure: &str,
        turn: usize,
        side: &'static str,
        value: f64,
        unit: &'static str,
    ) {
        self.rows.push(Row {
            measure: measure.to_owned(),
            turn,
            side,
            value,
            unit,
        });
    }

    /// Like [`Report::row`], with the next turn of this side.
    pub(super) fn next_row(
        &mut self,
        measure: &str,
        side: &'static str,
        value: f64,
        unit: &'static str,
    ) {
        let turn = self.values(measure, side).len();
        self.row(measure, turn, side, value, unit);
    }

    /// Adds text that is printed between rows and figures.
    pub(super) fn table(&mut self, text: String) {
        self.tables.push(text);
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

    pub(super) fn figure(&mut self, name: impl Into<String>, value: f64, unit: &'static str) {
        self.add(name.into(), value, unit, None);
    }

    pub(super) fn judge(
        &mut self,
        name: impl Into<String>,
        value: f64,
        unit: &'static str,
        goal: Goal,
    ) {
        self.add(name.into(), value, unit, Some(goal));
    }

    fn add(&mut self, name: String, value: f64, unit: &'static str, goal: Option<Goal>) {
        let met = match goal {
            None => true,
            Some(Goal::AtMost(limit)) => value <= limit,
            Some(Goal::AtLeast(limit)) => value >= limit,
        };
        self.figures.push(Figure {
            name,
            value,
            unit,
            goal,
            met,
        });
    }

    /// Whether all goals were met.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.figures.iter().all(|figure| figure.met)
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AtMost(limit) => write!(f, "≤ {limit}"),
            Self::AtLeast(limit) => write!(f, "≥ {limit}"),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "measure\tturn\tside\tvalue")?;
        for row in &self.rows {
            let (measure, turn, side) = (&row.measure, row.turn, row.side);
            writeln!(
                f,
                "{measure}\t{turn}\t{side}\t{:.3} {}",
                row.value, row.unit
            )?;
        }
        for table in &self.tables {
            write!(f, "\n{table}")?;
        }
        writeln!(
            f,
            "\n{}; load before and after {:?}",
            self.benchmark, self.load
        )?;
        for figure in &self.figures {
            write!(f, "{}: {:.3} {}", figure.name, figure.value, figure.unit)?;
            if let Some(goal) = figure.goal {
                let word = if figure.met { "met" } else { "MISSED" };
                write!(f, "  (goal {goal}: {word})")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missed_goal_makes_a_report_bad() {
        let mut report = Report::begin("test").unwrap();
        report.row("x", 0, "direct", 1.0, "ms");
        report.row("x", 0, "libra", 2.0, "ms");
        assert_eq!(report.values("x", "libra").len(), 1);
        report.figure("a", 1.0, "ms");
        report.judge("b", 10.0, "ms", Goal::AtMost(10.0));
        report.judge("c", 0.97, "", Goal::AtLeast(0.97));
        assert!(report.is_good());
        report.judge("d", 0.9, "", Goal::AtLeast(0.97));
        assert!(!report.is_good());
        assert!(report.to_string().contains("goal ≥ 0.97: MISSED"));
    }
}
