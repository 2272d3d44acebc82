//! Charts over time, for all pages. The drawing is an SVG that is stretched to any width, and the style sheet colours
//! it for each theme. The labels are HTML, so they keep their size on a phone.

use std::fmt::Write as _;

use libra_api::Timestamp;
use maud::{Markup, html};

use super::parts::{duration, percent, utc};

/// Number of colours in the style sheet.
const COLOURS: usize = 8;
/// A phone has room for this many names of days.
const MAX_DAY_LABELS: usize = 7;
/// The gap on each side of a day's bar, as a share of the day's width.
const BAR_GAP: f64 = 0.15;

pub(super) struct Chart<'a> {
    pub(super) title: &'a str,
    /// What a value means.
    pub(super) note: &'a str,
    pub(super) shape: Shape,
    pub(super) unit: Unit,
    /// When each step starts, and then when the last one ends. In ms since the Unix epoch.
    pub(super) edges_ms: &'a [u64],
    pub(super) series: Vec<Series>,
}

pub(super) struct Series {
    pub(super) name: String,
    /// Any number. Equal numbers give equal colours.
    pub(super) colour: usize,
    /// One value for each step.
    pub(super) values: Vec<f64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    /// For values that have no meaningful sum.
    Lines,
    StackedAreas,
    /// Stacked bars. Each step is a day in UTC.
    DailyBars,
}

#[derive(Clone, Copy)]
pub(super) enum Unit {
    Count,
    Milliseconds,
}

impl Unit {
    fn format(self, value: f64) -> String {
        match self {
            Self::Count => ((value * 100.0).round() / 100.0).to_string(),
            Self::Milliseconds => duration(value as u64),
        }
    }

    /// The round value at the top of a scale, and the labels of the top and the middle.
    fn scale(self, highest: f64) -> (f64, [String; 2]) {
        let (size, suffix) = match self {
            Self::Count => (1.0, ""),
            Self::Milliseconds if highest > 3_600_000.0 => (3_600_000.0, " h"),
            Self::Milliseconds if highest > 60_000.0 => (60_000.0, " min"),
            Self::Milliseconds => (1_000.0, " s"),
        };
        let needed = (highest / size).max(1.0);
        let power = 10_f64.powf(needed.log10().floor());
        let mut tops = [1.0, 2.0, 4.0, 6.0, 8.0].into_iter().map(|it| it * power);
        let top = tops.find(|it| *it >= needed).unwrap_or(10.0 * power);
        (
            top * size,
            [top, top / 2.0].map(|it| format!("{it}{suffix}")),
        )
    }
}

impl Chart<'_> {
    /// Draws the series that have a value above 0.
    pub(super) fn draw(mut self) -> Markup {
        self.series.retain(|it| highest(&it.values) > 0.0);
        let heights: Vec<f64> = (0..self.steps()).map(|step| self.height(step)).collect();
        let (top, labels) = self.unit.scale(highest(&heights));
        html! {
            figure.chart {
                figcaption { b { (self.title) } " " span.muted { (self.note) } }
                div.scale aria-hidden="true" { @for label in labels { span { (label) } } span { "0" } }
                svg role="img" aria-label=(self.summary()) viewBox="0 0 100 100" preserveAspectRatio="none" {
                    path.grid d="M0 0H100M0 50H100M0 100H100" {}
                    @for (index, series) in self.series.iter().enumerate() {
                        @if self.shape == Shape::Lines {
                            path.line data-colour=(series.colour % COLOURS) d=(self.line(series, top)) {}
                        } @else {
                            path.area data-colour=(series.colour % COLOURS) d=(self.area(index, top)) {}
                        }
                    }
                    @for step in (0..self.steps()).filter(|step| heights[*step] > 0.0) { (self.tooltip(step)) }
                }
                div.axis.days[self.shape == Shape::DailyBars] { (self.axis()) }
                p.legend {
                    @for it in &self.series { span.key data-colour=(it.colour % COLOURS) { (it.name) } }
                    @if self.series.is_empty() { "None in this period." }
                }
            }
        }
    }

    fn steps(&self) -> usize {
        self.edges_ms.len().saturating_sub(1)
    }

    fn height(&self, step: usize) -> f64 {
        let values = self.series.iter().map(|it| it.values[step]);
        if self.shape == Shape::Lines {
            values.fold(0.0, f64::max)
        } else {
            values.sum()
        }
    }

    /// The position of an edge, from 0 to 100.
    fn x(&self, edge: usize) -> f64 {
        let since_start = |edge: usize| self.edges_ms[edge].saturating_sub(self.edges_ms[0]);
        percent(since_start(edge), since_start(self.steps())).min(100.0)
    }

    fn line(&self, series: &Series, top: f64) -> String {
        let mut path = "M0 100".to_owned();
        for (step, value) in series.values.iter().enumerate() {
            let _ = write!(path, "V{:.1}H{:.2}", y(*value, top), self.x(step + 1));
        }
        path + "V100"
    }

    /// A rectangle for each step, on top of the earlier series.
    fn area(&self, index: usize, top: f64) -> String {
        let mut path = String::new();
        for (step, value) in self.series[index]
            .values
            .iter()
            .enumerate()
            .filter(|(_, it)| **it > 0.0)
        {
            let below: f64 = self.series[..index].iter().map(|it| it.values[step]).sum();
            let (left, right) = (self.x(step), self.x(step + 1));
            let gap = if self.shape == Shape::DailyBars {
                (right - left) * BAR_GAP
            } else {
                0.0
            };
            let (lower, upper) = (y(below, top), y(below + value, top));
            let _ = write!(
                path,
                "M{:.2} {lower:.1}V{upper:.1}H{:.2}V{lower:.1}Z",
                left + gap,
                right - gap
            );
        }
        path
    }

    fn tooltip(&self, step: usize) -> Markup {
        let format = if self.shape == Shape::DailyBars {
            "%A, %Y-%m-%d"
        } else {
            "%H:%M UTC"
        };
        html! {
            rect x=(format!("{:.2}", self.x(step))) width=(format!("{:.2}", self.x(step + 1) - self.x(step))) height="100" {
                title {
                    (utc(self.edges_ms[step]).format(format))
                    @for it in &self.series { "\n" (it.name) ": " (self.unit.format(it.values[step])) }
                }
            }
        }
    }

    fn axis(&self) -> Markup {
        let [first_ms, .., last_ms] = *self.edges_ms else {
            return html! {};
        };
        html! {
            @if self.shape == Shape::DailyBars {
                @for step in 0..self.steps() {
                    @let day = utc(self.edges_ms[step]);
                    span { @if step % self.steps().div_ceil(MAX_DAY_LABELS) == 0 { (day.format("%a")) br; (day.format("%b %-d")) } }
                }
            } @else {
                @for ms in [first_ms, first_ms.midpoint(last_ms)] {
                    time data-short datetime=(Timestamp::at(ms)) { (utc(ms).format("%H:%M UTC")) }
                }
                span { "now" }
            }
        }
    }

    /// The chart in words, for a screen reader.
    fn summary(&self) -> String {
        let mut text = format!("{}.", self.title);
        for it in &self.series {
            let _ = write!(
                text,
                " {}: up to {}.",
                it.name,
                self.unit.format(highest(&it.values))
            );
        }
        text
    }
}

fn highest(values: &[f64]) -> f64 {
    values.iter().copied().fold(0.0, f64::max)
}

/// The position of a value, from 0 at the top to 100.
fn y(value: f64, top: f64) -> f64 {
    100.0 - value * 100.0 / top
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_area_charts_are_stacked() {
        for (shape, second_series) in [
            (Shape::StackedAreas, r#""M25.00 50.0V25.0H100.00V50.0Z""#),
            (Shape::Lines, r#""M0 100V100.0H25.00V50.0H100.00V100""#),
        ] {
            let series = [[1.0, 2.0], [0.0, 1.0]].map(|it| Series {
                name: "a".to_owned(),
                colour: 0,
                values: it.into(),
            });
            let chart = Chart {
                title: "",
                note: "",
                shape,
                unit: Unit::Count,
                edges_ms: &[10, 11, 14],
                series: series.into(),
            };
            let drawn = chart.draw().into_string();
            assert!(drawn.contains(second_series), "{drawn}");
        }
    }

    #[test]
    fn a_scale_ends_at_a_round_value() {
        assert_eq!(Unit::Count.scale(0.0).1, ["1", "0.5"]);
        assert_eq!(Unit::Count.scale(81.0).1, ["100", "50"]);
        assert_eq!(Unit::Milliseconds.scale(130_000.0).1, ["4 min", "2 min"]);
    }
}
