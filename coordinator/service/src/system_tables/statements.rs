//! `libra.system.statements`: the registry's statements and those of the history, the newest first.

use std::cell::OnceCell;

use libra_actors::spark::RowsRequest;
use libra_api::Statement;
use libra_storage::history::STATES;
use serde_json::{Value, json};

use super::page::{Bounds, PAGE_ROWS, Page, Row, timestamp, usage_value};
use crate::{BackgroundService, Caller, ServiceError, StatementFilter, StatementSnapshot};

/// Pages follow each other by the id, which a statement never changes. So no statement is in two pages.
pub(super) async fn read(
    service: &BackgroundService,
    caller: &Caller,
    request: &RowsRequest,
) -> Result<Page, ServiceError> {
    let Some(filter) = filter_of(&Bounds(request)) else {
        return Ok(Page::default());
    };
    let after = request.after.as_deref().map(str::parse).transpose();
    let after = after.map_err(ServiceError::internal)?;
    let page = service
        .statements
        .statements(caller, &filter, after, PAGE_ROWS)
        .await?;
    let rows = page.statements.iter().map(|snapshot| StatementRow {
        caller,
        snapshot,
        redacted: OnceCell::new(),
    });
    Page::of(request, rows, page.next.map(|job| job.to_string()))
}

/// Returns a filter that the history's indexes can use. `None` if no statement can match.
fn filter_of(bounds: &Bounds<'_>) -> Option<StatementFilter> {
    let (started, ended) = (bounds.numbers("start_time"), bounds.numbers("end_time"));
    let mut filter = StatementFilter {
        user: bounds.only_text("executed_as"),
        pool: bounds.only_text("pool"),
        since_ms: started.start() / 1_000,
        // A statement starts before it ends.
        until_ms: started.end().min(ended.end()) / 1_000 + 1,
        ended_since_ms: ended.start() / 1_000,
        ..StatementFilter::default()
    };
    if let Some(ids) = bounds.texts("statement_id") {
        filter.jobs = ids.iter().filter_map(|id| id.parse().ok()).collect();
        filter.jobs.first()?;
    }
    if let Some(words) = bounds.texts("execution_status") {
        let states = STATES
            .iter()
            .filter(|(word, _)| words.iter().any(|it| it == word));
        filter.states = states.map(|(_, state)| *state).collect();
        filter.states.first()?;
    }
    Some(filter)
}

struct StatementRow<'a> {
    caller: &'a Caller,
    snapshot: &'a StatementSnapshot,
    /// The search for secrets costs more than all else, so only the columns with texts cause it.
    redacted: OnceCell<Statement>,
}

impl Row for StatementRow<'_> {
    fn value(&self, column: &str) -> Option<Value> {
        let Self {
            caller, snapshot, ..
        } = self;
        let record = &*snapshot.record;
        let redacted = || {
            self.redacted
                .get_or_init(|| Statement::of(record, snapshot.owner))
        };
        let error = record.error.as_ref();
        let non_empty = |text: &str| json!((!text.is_empty()).then_some(text));
        Some(match column {
            "statement_id" => json!(snapshot.job().to_string()),
            "session_id" => json!(caller.name_of_session(&record.session_id)),
            "execution_status" => json!(libra_proto::admin::StatementState::from(record.state())),
            "executed_by" if !record.proxy.is_empty() => json!(record.proxy),
            "executed_as" | "executed_by" => json!(record.user),
            "pool" => json!(record.pool),
            "client_application" => json!(record.source().label()),
            "statement_text" => json!(redacted().code),
            "description" => json!(redacted().description),
            "query_tags" => json!(record.tags),
            "error_class" => json!(error.map(|it| &it.error_class)),
            "sql_state" => json!(error.map(|it| &it.sql_state)),
            "error_message" => json!(redacted().error.as_ref().map(|it| &it.message)),
            "written" => non_empty(record.written().label()),
            "attempts" => json!(record.runs()),
            "waiting_for" => json!(snapshot.waiting_for.as_ref().map(|it| it.reason())),
            "start_time" => timestamp(record.submitted_at_ms),
            "end_time" => timestamp(record.completed_at_ms),
            "total_duration_ms" => json!(Statement::total_time_ms(record)),
            "waiting_at_capacity_duration_ms" => json!(Statement::queue_time_ms(record)),
            "execution_duration_ms" => json!(Statement::execution_time_ms(record)),
            "produced_rows" => json!(
                snapshot
                    .has_result()
                    .then(|| record.result.as_ref().map_or(0, |it| it.rows))
            ),
            "from_result_cache" => json!(record.cache_source().is_some()),
            "cache_origin_statement_id" => {
                json!(caller.visible_source(record).map(|job| job.to_string()))
            }
            "small_query" => json!(snapshot.is_small_query),
            "tables_read" => json!(record.reads),
            "tables_written" => json!(record.writes),
            "policies" => json!(snapshot.policies),
            other => usage_value(snapshot.usage.as_ref(), other)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::StatementState;
    use libra_proto::types::JobId;

    use super::*;

    fn filter(conditions: Value) -> Option<StatementFilter> {
        let request = serde_json::from_value(json!({"conditions": conditions})).unwrap();
        filter_of(&Bounds(&request))
    }

    #[test]
    fn conditions_on_time_user_pool_id_and_state_reach_the_history() {
        let found = filter(json!([
            {"column": "start_time", "min": -5, "max": 9_000_999},
            {"column": "start_time", "min": 2_000_001},
            {"column": "end_time", "min": 3_000_000, "max": 8_000_000},
            {"column": "executed_as", "anyOf": ["ann"]},
            {"column": "pool", "anyOf": ["etl", "adhoc"]},
            {"column": "pool", "anyOf": ["etl"]},
            {"column": "statement_id", "anyOf": ["job-7", "seven"]},
            {"column": "execution_status", "anyOf": ["failed", "FAILED"]},
        ]));
        let expected = StatementFilter {
            since_ms: 2_000,
            until_ms: 8_001,
            ended_since_ms: 3_000,
            user: Some("ann".to_owned()),
            pool: Some("etl".to_owned()),
            jobs: [JobId(7)].into(),
            states: vec![StatementState::Failed],
            ..StatementFilter::default()
        };
        assert_eq!(found, Some(expected));
    }

    /// An empty list in the filter would select all statements.
    #[test]
    fn an_id_or_state_that_cannot_exist_reads_nothing() {
        for column in ["statement_id", "execution_status"] {
            assert_eq!(filter(json!([{"column": column, "anyOf": ["none"]}])), None);
        }
    }
}
