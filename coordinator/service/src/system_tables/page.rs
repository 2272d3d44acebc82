//! What all system tables share: the conditions of a request, and the values of its page.

use std::ops::RangeInclusive;

use libra_actors::spark::{ColumnCondition, RowsRequest};
use libra_proto::registry::Usage;
use serde_json::{Value, json};

use crate::{ErrorCode, ServiceError};

/// Number of rows that are read for one page, before the conditions remove some.
pub(super) const PAGE_ROWS: usize = 2_000;

/// A row of a system table, with only what its reader may see.
pub(super) trait Row {
    /// Returns the value of a column, in the form of `RowsAnswer::rows`. `None` if the table has no such column.
    fn value(&self, column: &str) -> Option<Value>;
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Page {
    pub(super) rows: Vec<Vec<Value>>,
    /// Where the next page begins. `None` on the last page.
    pub(super) next: Option<String>,
}

impl Page {
    /// Returns the requested columns of the rows that meet all conditions of the request.
    pub(super) fn of<R: Row>(
        request: &RowsRequest,
        rows: impl IntoIterator<Item = R>,
        next: Option<String>,
    ) -> Result<Self, ServiceError> {
        let mut selected = Vec::new();
        'rows: for row in rows {
            if request.limit.is_some_and(|limit| selected.len() >= limit) {
                return Ok(Self {
                    rows: selected,
                    next: None,
                });
            }
            let value =
                |column: &String| row.value(column).ok_or_else(|| unknown("column", column));
            for condition in &request.conditions {
                if !meets(&value(&condition.column)?, condition) {
                    continue 'rows;
                }
            }
            selected.push(
                request
                    .columns
                    .iter()
                    .map(value)
                    .collect::<Result<_, _>>()?,
            );
        }
        Ok(Self {
            rows: selected,
            next,
        })
    }
}

fn meets(value: &Value, condition: &ColumnCondition) -> bool {
    let is_among = |texts: &Vec<String>| texts.iter().any(|text| value == text);
    let number = value.as_i64();
    !value.is_null()
        && condition.any_of.as_ref().is_none_or(is_among)
        && condition
            .min
            .is_none_or(|min| number.is_some_and(|it| it >= min))
        && condition
            .max
            .is_none_or(|max| number.is_some_and(|it| it <= max))
}

/// The plug-in is newer than this node.
pub(super) fn unknown(kind: &str, name: &str) -> ServiceError {
    let message =
        format!("the leader does not know the {kind} `{name}`. An operator must upgrade it");
    ServiceError::new(ErrorCode::Internal, message)
}

/// What the conditions of a request say about its columns. A table uses this only to read fewer rows.
pub(super) struct Bounds<'a>(pub(super) &'a RowsRequest);

impl<'a> Bounds<'a> {
    fn on(&self, column: &'a str) -> impl Iterator<Item = &'a ColumnCondition> {
        let conditions = self.0.conditions.iter();
        conditions.filter(move |condition| condition.column == column)
    }

    /// The texts that a column can have. `None` if it can have any.
    pub(super) fn texts(&self, column: &'a str) -> Option<&'a [String]> {
        let lists = self.on(column).filter_map(|it| it.any_of.as_deref());
        lists.min_by_key(|texts| texts.len())
    }

    /// The only text that a column can have, if there is one.
    pub(super) fn only_text(&self, column: &'a str) -> Option<String> {
        match self.texts(column)? {
            [only] => Some(only.clone()),
            _ => None,
        }
    }

    /// The numbers that a column without negative values can have, or a few more.
    pub(super) fn numbers(&self, column: &'a str) -> RangeInclusive<u64> {
        let min = self.on(column).filter_map(|it| it.min).max();
        let max = self.on(column).filter_map(|it| it.max).min();
        let unsigned = |number: i64| u64::try_from(number).unwrap_or(0);
        min.map_or(0, unsigned)..=max.map_or(u64::MAX, unsigned)
    }
}

/// Converts milliseconds since the Unix epoch. The registry has 0 for a time that is not set.
pub(super) fn timestamp(ms: u64) -> Value {
    json!((ms != 0).then(|| ms.saturating_mul(1_000)))
}

/// Returns the value of a column that `statements` and `daily_usage` share. It is NULL without a usage.
pub(super) fn usage_value(usage: Option<&Usage>, column: &str) -> Option<Value> {
    let amount: fn(&Usage) -> u64 = match column {
        "total_task_duration_ms" => |it| it.core_ms,
        "waiting_for_cores_duration_ms" => |it| it.core_wait_ms,
        "read_bytes" => |it| it.read_bytes,
        "written_bytes" => |it| it.written_bytes,
        "written_files" => |it| it.written_files,
        "shuffle_bytes" => |it| it.shuffle_bytes,
        "spilled_local_bytes" => |it| it.spill_bytes,
        "tasks" => |it| it.tasks,
        "failed_tasks" => |it| it.failed_tasks,
        _ => return None,
    };
    Some(json!(usage.map(amount)))
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Numbered(i64);

    impl Row for Numbered {
        fn value(&self, column: &str) -> Option<Value> {
            match column {
                "number" => Some(json!(self.0)),
                "name" => Some(json!((self.0 != 3).then(|| format!("row {}", self.0)))),
                _ => None,
            }
        }
    }

    fn page(request: Value) -> Result<Page, ServiceError> {
        let request = serde_json::from_value(request).unwrap();
        Page::of(&request, (1..=5).map(Numbered), Some("more".to_owned()))
    }

    #[test]
    fn a_page_has_the_rows_that_meet_all_conditions() {
        let cases = [
            (json!([]), json!([[1], [2], [3], [4], [5]])),
            (json!([{"column": "name"}]), json!([[1], [2], [4], [5]])),
            (
                json!([{"column": "name", "anyOf": ["row 2", "Row 4"]}]),
                json!([[2]]),
            ),
            (json!([{"column": "name", "anyOf": []}]), json!([])),
            (
                json!([{"column": "number", "min": 2}, {"column": "number", "max": 3}]),
                json!([[2], [3]]),
            ),
            (json!([{"column": "name", "max": 3}]), json!([])),
        ];
        for (conditions, expected) in cases {
            let page = page(json!({"columns": ["number"], "conditions": conditions})).unwrap();
            assert_eq!((json!(page.rows), page.next.is_some()), (expected, true));
        }
    }

    #[test]
    fn a_limit_counts_only_matching_rows_and_ends_the_table() {
        let conditions = json!([{"column": "number", "min": 3}]);
        let page = page(json!({"columns": ["number"], "conditions": conditions, "limit": 2}));
        let rows = vec![vec![json!(3)], vec![json!(4)]];
        assert_eq!(page.unwrap(), Page { rows, next: None });
    }

    #[test]
    fn an_unknown_column_is_refused_by_name() {
        for request in [
            json!({"columns": ["new"]}),
            json!({"conditions": [{"column": "new"}]}),
        ] {
            assert!(page(request).unwrap_err().message.contains("column `new`"));
        }
    }
}
