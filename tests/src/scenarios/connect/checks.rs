//! Checks all promises after the notebooks have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Result;

use super::super::steps::count_markers;
use super::notebook::{Cell, Notebook};
use super::phase::{History, Kill, phase};
use crate::harness::{Cluster, SparkRest, State};
use crate::kill::closing::{all_ended, all_statements};
use crate::report::Report;

const READ_WITHIN: Duration = Duration::from_secs(60);
/// Number of digits of a marker.
const MARKER_DIGITS: usize = 18;

/// Finds broken promises.
pub(super) async fn check(
    cluster: &Cluster,
    spark: &SparkRest,
    notebooks: &[Notebook],
    kills: &[Kill],
    report: &mut Report,
) -> Result<()> {
    let api = cluster.any()?;
    if let Err(error) = all_ended(api).await {
        report.broken(format!("{error:#}"));
    }
    let statements = all_statements(api).await?.into_iter();
    let history: History = statements.map(|it| (it.operation_id.clone(), it)).collect();
    for kill in kills {
        let moment = kill.wanted.unwrap_or("the wanted moment did not come");
        report.add(format!("kills: {moment}"), 1);
        report.add("kills of the leader", usize::from(kill.was_leader));
        report.add("notebooks hit", kill.notebooks.len());
        for at in &kill.notebooks {
            let phase = phase(&notebooks[*at].cells, &history, kill.at_ms);
            report.add(format!("notebooks hit: {phase}"), 1);
        }
    }
    report.require("notebooks hit", 1);
    let executions = executions(spark).await?;
    for (number, notebook) in (1_u32..).zip(notebooks) {
        let mut wrong = Vec::new();
        if !notebook.has_stopped {
            let last = notebook.process.tail(5);
            wrong.push(format!(
                "it has not come to its end; it said at last:\n{last}"
            ));
        }
        let rows =
            count_markers(api, "default", &format!("notebook_{number}"), READ_WITHIN).await?;
        for cell in &notebook.cells {
            count_cell(cell, kills, report);
            let name = format!("{} {}", cell.kind, cell.marker);
            let mut judge = |what| wrong.push(format!("{name}: {what}"));
            let ran = executions.get(&cell.marker).map_or(0, BTreeSet::len);
            let inserted = rows
                .get(&cell.marker.to_string())
                .copied()
                .unwrap_or_default();
            match &cell.error {
                Some(error) => judge(format!("failed: {error}")),
                None if cell.ended_ms.is_none() => judge("has not ended".to_owned()),
                None => check_cell(cell, &history, ran, inserted, &mut judge),
            }
            if ran > 1 || inserted > 1 {
                judge(format!(
                    "Spark ran it {ran} times, its row is there {inserted} times"
                ));
            }
        }
        for what in wrong {
            report.broken(format!("notebook {number}, {what}"));
        }
    }
    Ok(())
}

/// Records how long a cell took, and what its client had to repeat.
fn count_cell(cell: &Cell, kills: &[Kill], report: &mut Report) {
    report.add("operations attached again", cell.attached);
    report.add("plans sent again", cell.sent);
    report.add("uploads sent again", cell.uploads.saturating_sub(1));
    if let Some(ended_ms) = cell.ended_ms {
        let is_hit = kills
            .iter()
            .any(|kill| (cell.begun_ms..=ended_ms).contains(&kill.at_ms));
        let when = if is_hit { "with" } else { "without" };
        let took = Duration::from_millis(ended_ms.saturating_sub(cell.begun_ms));
        report.sample(
            format!("{} cells {when} a kill, s", cell.kind),
            took.as_secs_f64(),
        );
    }
}

/// Checks that a successful cell ran in Spark and is in Libra's history.
fn check_cell(
    cell: &Cell,
    history: &History,
    ran: usize,
    inserted: u64,
    judge: &mut impl FnMut(String),
) {
    if ran == 0 {
        judge("Spark never ran it".to_owned());
    }
    if inserted == 0 && cell.kind == "insert" {
        judge("its row is lost".to_owned());
    }
    let statements = cell.operations.iter().filter_map(|id| history.get(id));
    let states: Vec<State> = statements.map(|statement| statement.state).collect();
    if states != [State::Succeeded] {
        judge(format!("the history has {states:?} for it"));
    }
}

/// Returns Spark's execution ids for each marker in a plan.
async fn executions(spark: &SparkRest) -> Result<BTreeMap<u64, BTreeSet<u64>>> {
    let mut found: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
    for execution in spark.all_executions().await? {
        let plan = execution.plan_description;
        let numbers = plan.split(|c: char| !c.is_ascii_digit());
        let markers = numbers.filter(|number| number.len() == MARKER_DIGITS);
        for marker in markers.filter_map(|number| number.parse().ok()) {
            found.entry(marker).or_default().insert(execution.id);
        }
    }
    Ok(found)
}
