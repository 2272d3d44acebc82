//! Finds what each notebook did at the moment of a kill, from the times of its cells and Libra's
//! history.

use std::collections::BTreeMap;

use super::notebook::Cell;
use crate::harness::{Statement, Timestamp};

/// One kill.
#[derive(Debug, Clone)]
pub(super) struct Kill {
    /// Milliseconds since the Unix epoch.
    pub(super) at_ms: u64,
    /// The moment that the kill waited for. `None` if it did not come in time.
    pub(super) wanted: Option<&'static str>,
    /// Whether the coordinator led the cluster.
    pub(super) was_leader: bool,
    /// Indexes of the notebooks that were connected to the coordinator.
    pub(super) notebooks: Vec<usize>,
}

/// Statements by operation id.
pub(super) type History = BTreeMap<String, Statement>;

/// The cell that was running at a moment.
pub(super) fn cell_at(cells: &[Cell], at_ms: u64) -> Option<&Cell> {
    let mut cells = cells.iter();
    cells.find(|cell| cell.begun_ms <= at_ms && cell.ended_ms.is_none_or(|end| end >= at_ms))
}

/// What a notebook did at a moment.
pub(super) fn phase(cells: &[Cell], history: &History, at_ms: u64) -> String {
    let Some(cell) = cell_at(cells, at_ms) else {
        return "between two cells".to_owned();
    };
    let is_past = |time: Option<Timestamp>| time.is_some_and(|time| time.millis() <= at_ms);
    let mut statements = cell.operations.iter().filter_map(|id| history.get(id));
    let active = statements.find(|it| is_past(Some(it.submitted_at)) && !is_past(it.completed_at));
    match active {
        Some(statement) if is_past(statement.started_at) => format!("{} runs", cell.kind),
        Some(_) => "waits for a slot".to_owned(),
        None if ["upload", "frame"].contains(&cell.kind.as_str()) => "uploads".to_owned(),
        None => "another call of a cell".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_there_from_its_begin_to_its_end() {
        let cell = |begun_ms, ended_ms| Cell {
            begun_ms,
            ended_ms,
            ..Cell::default()
        };
        let cells = [cell(10, Some(20)), cell(30, None)];
        let begun = |at_ms| {
            let found = cell_at(&cells, at_ms);
            found.map(|cell| cell.begun_ms)
        };
        assert_eq!(begun(5), None);
        assert_eq!(begun(15), Some(10));
        assert_eq!(begun(25), None);
        assert_eq!(begun(35), Some(30));
    }
}
