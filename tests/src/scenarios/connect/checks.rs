//! Checks all guarantees after the notebooks have ended.

use std::collections::BTreeMap;

use anyhow::Result;
use serde::Deserialize;

use super::super::steps::{count_markers, printed_steps};
use super::CELL_WITHIN;
use crate::chaos::closing::{all_ended, all_statements};
use crate::harness::{Api, GroupProcess, SparkRest, State};
use crate::report::Report;

/// The outcome of a cell, as `notebook.py` prints it.
#[derive(Deserialize)]
struct Cell {
    /// Name of the function in the script.
    kind: String,
    /// Number that occurs in the plan of this cell only.
    marker: u64,
    error: Option<String>,
    /// The ids of its operations in Spark.
    operations: Vec<String>,
    /// How often PySpark had to repeat each kind of call.
    repeats: BTreeMap<String, usize>,
}

/// Checks that each cell succeeded, ran once in Spark, and is once in Libra's history.
pub(super) async fn check(
    api: &Api,
    spark: &SparkRest,
    notebooks: &[GroupProcess],
    report: &mut Report,
) -> Result<()> {
    if let Err(error) = all_ended(api).await {
        report.broken(format!("{error:#}"));
    }
    let statements = all_statements(api).await?.into_iter();
    let history: BTreeMap<_, _> = statements.map(|it| (it.operation_id, it.state)).collect();
    let executions = spark.all_executions().await?;
    let mut rows = BTreeMap::new();
    for (number, notebook) in notebooks.iter().enumerate() {
        rows.extend(
            count_markers(api, "default", &format!("notebook_{number}"), CELL_WITHIN).await?,
        );
        for step in printed_steps(notebook)? {
            let cell: Cell = serde_json::from_str(&step)?;
            let (marker, succeeded) = (cell.marker.to_string(), cell.error.is_none());
            let runs = executions
                .iter()
                .filter(|it| it.plan_description.contains(&marker));
            report.check_once(&step, runs.count() as u64, succeeded);
            let states: Vec<_> = cell
                .operations
                .iter()
                .filter_map(|id| history.get(id))
                .collect();
            if !succeeded || states != [&State::Succeeded] {
                report.broken(format!("the history has {states:?} for the cell {step}"));
            }
            if cell.kind == "insert" {
                report.wrote(marker, succeeded);
            }
            report.add(format!("cells: {}", cell.kind), 1);
            for (name, count) in cell.repeats {
                report.add(name, count);
            }
        }
    }
    report.check_writes(rows);
    Ok(())
}
