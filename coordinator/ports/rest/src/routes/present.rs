//! Converts snapshots of the service to the API's models.

use libra_api::{Column, Rows, Statement, StatementResult, Usage, WaitingFor};
use libra_proto::registry::StatementState;
use libra_service::{Caller, ErrorCode, ResultSummary, ServiceError, StatementSnapshot};
use libra_storage::RenderOptions;

use crate::extract::Query;
use crate::problem::Problem;
use crate::{Api, Services};

/// The number and the format of the rows that are returned with a statement.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RowOptions {
    pub rows: u64,
    pub options: RenderOptions,
}

/// The row limit of a request with `all-rows=true`.
const ALL_ROWS: u64 = u64::MAX;

impl RowOptions {
    /// Parses the query parameters `rows`, `all-rows` and `bigint`.
    pub(crate) fn read(query: &mut Query) -> Self {
        let rows = query.number("rows", &(0..=1000), 1000);
        Self {
            rows: if query.flag("all-rows") {
                ALL_ROWS
            } else {
                rows
            },
            options: render_options(query),
        }
    }
}

/// Parses the query parameter `bigint`.
pub(crate) fn render_options(query: &mut Query) -> RenderOptions {
    let choice = query.choice("bigint", &[("number", false), ("string", true)]);
    RenderOptions {
        bigint_as_string: choice.unwrap_or_default(),
        ..RenderOptions::default()
    }
}

/// Converts a statement, without rows. `session_id` is the name under which the caller sees the session. It can differ
/// from the registry's id.
pub(crate) fn statement(
    caller: &Caller,
    snapshot: &StatementSnapshot,
) -> Result<Statement, ServiceError> {
    Ok(with_summary(
        caller,
        snapshot,
        snapshot.redacted_result_summary()?,
    ))
}

fn with_summary(
    caller: &Caller,
    snapshot: &StatementSnapshot,
    summary: Option<ResultSummary>,
) -> Statement {
    let mut view = Statement::of(&snapshot.record, snapshot.owner);
    view.session_id = caller.name_of_session(&view.session_id).to_owned();
    if snapshot.record.state() == StatementState::Running {
        view.progress = snapshot.live.progress;
        let reconnects = snapshot.is_reconnecting();
        view.reconnecting = reconnects.then_some(true);
    }
    view.waiting_for = snapshot.waiting_for.clone().map(WaitingFor::from);
    view.cache.source_job_id = caller
        .visible_source(&snapshot.record)
        .map(|job| job.to_string());
    view.spark_busy = snapshot.is_spark_busy.then_some(true);
    view.usage = snapshot.usage.map(Usage::from);
    view.policies.clone_from(&snapshot.policies);
    view.small_query = snapshot.is_small_query.then_some(true);
    view.result = summary.map(|summary| StatementResult {
        schema: columns(&summary.schema),
        row_count: summary.row_count,
        truncated: summary.truncated,
        rows: None,
        next: None,
    });
    view
}

/// A statement with its first rows, if it has a result and the caller may read it.
pub(crate) async fn statement_with_rows(
    api: &Api,
    caller: &Caller,
    snapshot: &StatementSnapshot,
    row_options: RowOptions,
) -> Result<Statement, Problem> {
    if !caller.owns(&snapshot.record.user) {
        return Ok(statement(caller, snapshot)?);
    }
    // Clients find values by the names of their columns, so these are not hidden here.
    let mut view = with_summary(caller, snapshot, snapshot.result_summary()?);
    // They show values of the user's file.
    view.notes.clone_from(&snapshot.record.notes);
    if let Some(result) = &mut view.result {
        let (rows, next) = first_rows(api.services(), caller, snapshot, row_options).await?;
        if row_options.rows == ALL_ROWS
            && (next.is_some() || snapshot.is_past && result.row_count > 0)
        {
            let job = snapshot.job();
            let message = format!(
                "`{job}` has succeeded, but its rows exceed 32 MiB or cannot be read now: get them from its `/result`"
            );
            return Err(ServiceError::new(ErrorCode::NotAcceptable, message).into());
        }
        result.rows = Some(rows);
        result.next = next;
    }
    Ok(view)
}

async fn first_rows(
    services: &Services,
    caller: &Caller,
    snapshot: &StatementSnapshot,
    row_options: RowOptions,
) -> Result<(Rows, Option<u64>), ServiceError> {
    let stored = snapshot.record.result.as_ref().map_or(0, |m| m.rows);
    if snapshot.is_past {
        return Ok((no_rows()?, None));
    }
    if row_options.rows == 0 || stored == 0 {
        // No rows are needed. So the result file is not opened, and the client gets the statement even if the file is
        // lost.
        return Ok((no_rows()?, (stored > 0).then_some(0)));
    }
    let rows = async {
        let opened = services.results.open_result(caller, snapshot).await?;
        match opened
            .page(0, row_options.rows, row_options.options)
            .await?
        {
            Some(page) => Ok((Rows(page.rows), page.next)),
            None => Ok((no_rows()?, None)),
        }
    };
    rows.await.or_else(|error: ServiceError| {
        // No error here: the statement has ended, and the client must not think that it failed and run it again.
        // A request for the missing rows returns the error.
        let job = snapshot.job();
        tracing::warn!(job_id = %job, %error, "cannot read the result; responding without rows");
        Ok((no_rows()?, Some(0)))
    })
}

pub(crate) fn no_rows() -> Result<Rows, ServiceError> {
    let rows = serde_json::value::RawValue::from_string("[]".to_owned());
    rows.map(Rows).map_err(ServiceError::internal)
}

pub(crate) fn columns(schema: &[libra_storage::Column]) -> Vec<Column> {
    let column = |column: &libra_storage::Column| Column {
        name: column.name.clone(),
        kind: column.kind.clone(),
        nullable: column.nullable,
    };
    schema.iter().map(column).collect()
}
