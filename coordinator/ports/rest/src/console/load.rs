//! The overview's charts of the last hour or day.

use libra_service::PoolSnapshot;
use libra_storage::history::{Load, Loads};
use maud::{Markup, html};

use super::chart::{Chart, Series, Shape, Unit};
use super::page::Visit;
use crate::problem::Problem;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Period {
    steps: u64,
    step_ms: u64,
}

pub(super) const HOUR: Period = Period {
    steps: 60,
    step_ms: 60_000,
};
const DAY: Period = Period {
    steps: 48,
    step_ms: 1_800_000,
};
pub(super) const PERIODS: [(&str, Period); 2] = [("hour", HOUR), ("day", DAY)];

impl Period {
    pub(super) fn duration_ms(self) -> u64 {
        self.steps * self.step_ms
    }
}

pub(super) fn period_links(current: Period) -> Markup {
    html! {
        nav.views aria-label="Period of the charts and failures" {
            @for (name, it) in PERIODS {
                a href={ "/?period=" (name) } aria-current=[(it == current).then_some("true")] { "Last " (name) }
            }
        }
    }
}

pub(super) async fn section(
    visit: &Visit,
    period: Period,
    pools: &[PoolSnapshot],
) -> Result<Markup, Problem> {
    let (services, Period { steps, step_ms }) = (visit.api.services(), period);
    let now_ms = services.core.now_ms();
    let first_step = now_ms.div_ceil(step_ms).saturating_sub(steps);
    let edges_ms: Vec<u64> = (0..=steps)
        .map(|step| (first_step + step) * step_ms)
        .collect();
    let loads = services
        .statements
        .loads(&visit.caller, edges_ms[0]..now_ms, step_ms)
        .await?;
    // The last step has not ended yet.
    let average = |sum_ms: u64, from_ms: u64| {
        sum_ms as f64 / now_ms.saturating_sub(from_ms).clamp(1, step_ms) as f64
    };
    let chart = |title, note, shape, unit, value: &dyn Fn(&Load, u64) -> f64| {
        let series = series(&loads, pools, &edges_ms[..edges_ms.len() - 1], value);
        Chart {
            title,
            note,
            shape,
            unit,
            edges_ms: &edges_ms,
            series,
        }
        .draw()
    };
    let note = "statements, on average";
    Ok(html! {
        section.charts #load aria-label="Load by pool" {
            (chart("Running", note, Shape::StackedAreas, Unit::Count, &|it, at| average(it.running_ms, at)))
            (chart("Queued", note, Shape::StackedAreas, Unit::Count, &|it, at| average(it.waiting_ms, at)))
            (chart("Queue time", "the longest", Shape::Lines, Unit::Milliseconds, &|it, _| it.longest_wait_ms as f64))
        }
    })
}

/// A series for each pool. A pool keeps its colour when others have no load.
fn series(
    loads: &Loads,
    pools: &[PoolSnapshot],
    starts_ms: &[u64],
    value: &dyn Fn(&Load, u64) -> f64,
) -> Vec<Series> {
    let series = loads.iter().map(|(name, steps)| Series {
        name: name.clone(),
        colour: pools
            .iter()
            .take_while(|it| it.record.name != *name)
            .count(),
        values: starts_ms
            .iter()
            .map(|at| steps.get(at).map_or(0.0, |it| value(it, *at)))
            .collect(),
    });
    series.collect()
}
