//! Sends the schema, the rows and the log of an operation.
//!
//! **Invariant:** a page is sent only after the registry has its cursor. So no node skips a row or sends one twice, and a
//! repeated call gets the same page.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use libra_middleware::{LEADER_WAIT, RETRY_EVERY, with_leader_wait};
use libra_proto::registry::{Cursor, StatementState};
use libra_proto::types::JobId;
use libra_service::{ErrorCode, ServiceError, StatementSnapshot};
use libra_storage::render;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use crate::call::{Call, Failure, invalid_request};
use crate::codec::Fields;
use crate::columns;
use crate::hive::{
    FetchType, TFetchOrientation, TFetchResultsReq, TFetchResultsResp, TGetResultSetMetadataResp,
};
use crate::operations::find;
use crate::pages::Reader;
use crate::sessions::{Session, until_succeeded};

const DEFAULT_PAGE_ROWS: u64 = 1_000;
const MAX_PAGE_ROWS: u64 = 100_000;
/// The number of statements for which a node remembers how much of their logs it has sent.
const MAX_SENT_LOGS: usize = 4_096;
/// The number of lines that it remembers of each. The driver keeps 100.
const MAX_SENT_LINES: usize = 256;
/// How long a poll of the log waits for Spark, unless the statement has failed. JDBC can make no other call meanwhile.
const DRIVER_LOG_WAIT: Duration = Duration::from_millis(500);
/// When the rows of a running statement break off, its error follows within this time.
const END_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) async fn schema(call: &Call<'_>) -> Result<Fields, Failure> {
    let (session, statement) = find(call).await?;
    let statement = until_succeeded(call.services, statement.job()).await?;
    let columns = match statement.result_summary()? {
        Some(summary) => summary.schema,
        None => match &*call.thrift.readers.of(statement.job()).lock().await {
            Some(reader) => render::columns(&reader.fields),
            None => {
                call.services
                    .results
                    .columns_once(&session.caller, &statement)
                    .await?
                    .0
            }
        },
    };
    Ok(Fields::new().nested(
        TGetResultSetMetadataResp::SCHEMA,
        &columns::schema(&columns),
    ))
}

pub(crate) async fn results(call: &Call<'_>) -> Result<Fields, Failure> {
    let (session, statement) = find(call).await?;
    if call.request.field(TFetchResultsReq::FETCH_TYPE).number() == Some(FetchType::LOG) {
        return Ok(response(
            &columns::lines(&new_log_lines(call, &session, &statement).await),
            false,
        ));
    }
    let (job, until) = (statement.job(), Instant::now() + LEADER_WAIT);
    if statement.is_past {
        // Only the history still has the statement, so this call fails and says why.
        call.services
            .results
            .open_result(&session.caller, &statement)
            .await?;
    }
    let place = call.thrift.readers.of(job);
    let mut reader = place.lock().await;
    loop {
        match try_fetch(call, &session, job, &mut reader).await {
            Ok(Some(response)) => return Ok(response),
            Ok(None) => {}
            Err(Failure::Refused(error))
                if error.code == ErrorCode::ResultUnavailable && Instant::now() < until =>
            {
                sleep(RETRY_EVERY).await
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// `None` if another call has moved the cursor meanwhile.
async fn try_fetch(
    call: &Call<'_>,
    session: &Session,
    job: JobId,
    kept: &mut Option<Reader>,
) -> Result<Option<Fields>, Failure> {
    let services = call.services;
    let caller = || with_leader_wait(session.caller.clone());
    // Only HTTP needs to catch up: on a binary connection, all cursor moves went through this node.
    if call.sender.sessions.is_none() {
        services.core.catch_up(&caller()).await?;
    }
    let statement = match kept {
        Some(_) => services.statements.local_statement(job, None)?,
        None => until_succeeded(services, job).await?,
    };
    let last = statement.record.cursor.unwrap_or_default();
    let wanted = wanted_page(call, session.call_number(call), last)?;
    let mut reader = match kept.take_if(|it| it.reaches(wanted.start)) {
        Some(reader) => reader,
        None => Reader::open(services, &caller(), &statement, wanted.start).await?,
    };
    let page = match reader.page(wanted.start, wanted.end - wanted.start).await {
        Ok(page) => page,
        Err(error) => {
            let ended = services
                .statements
                .until_ended(job, None, Instant::now() + END_TIMEOUT)
                .await?;
            let has_failed = ended.has_ended() && !ended.has_result();
            return Err(if has_failed {
                Failure::Statement(ended.record)
            } else {
                error.into()
            });
        }
    };
    let reader = kept.insert(reader);
    let rows = columns::rows(&reader.fields, wanted.start, &page.parts);
    let rows =
        rows.map_err(|error| ServiceError::new(ErrorCode::InvalidRequest, error.to_string()))?;
    let next = Cursor {
        end: page.end,
        ..wanted
    };
    // Behind the last row, all calls get the same empty page.
    let is_at_end = page.parts.is_empty() && next.end == last.end;
    if is_at_end && reader.is_stored {
        *kept = None;
    }
    // The first empty page is still recorded, because `FETCH_PRIOR` counts from the start of the last page.
    let is_current = next == last
        || is_at_end && last.start == last.end
        || services
            .statements
            .move_cursor(&caller(), &statement, next)
            .await?;
    Ok(is_current.then(|| response(&rows, page.has_more)))
}

/// The rows that a call asks for, after the page `last`.
fn wanted_page(call: &Call<'_>, sequence: i32, last: Cursor) -> Result<Cursor, ServiceError> {
    if sequence != 0 && last.sequence != 0 {
        match sequence.wrapping_sub(last.sequence) {
            0 => return Ok(last),
            ..0 => {
                return Err(invalid_request(
                    "its sequence id is lower than that of this operation's last FetchResults call",
                ));
            }
            1.. => {}
        }
    }
    let rows = call
        .request
        .field(TFetchResultsReq::MAX_ROWS)
        .number()
        .filter(|it| *it > 0);
    let rows = rows
        .map_or(DEFAULT_PAGE_ROWS, i64::cast_unsigned)
        .min(MAX_PAGE_ROWS);
    let start = match orientation(call) {
        TFetchOrientation::NEXT => last.end,
        TFetchOrientation::PRIOR => last.start.saturating_sub(rows),
        TFetchOrientation::FIRST => 0,
        other => {
            return Err(ServiceError::invalid(
                "orientation",
                other.to_string(),
                "FETCH_NEXT, FETCH_PRIOR or FETCH_FIRST",
            ));
        }
    };
    Ok(Cursor {
        sequence,
        start,
        end: start + rows,
    })
}

fn orientation(call: &Call<'_>) -> i64 {
    let named = call.request.field(TFetchResultsReq::ORIENTATION);
    named.number().unwrap_or(TFetchOrientation::NEXT)
}

fn response(rows: &Fields, has_more: bool) -> Fields {
    Fields::new()
        .flag(TFetchResultsResp::HAS_MORE_ROWS, has_more)
        .nested(TFetchResultsResp::RESULTS, rows)
}

/// The warnings and errors of Spark's driver. If they cannot be read, the reason is shown only for a failed statement.
async fn driver_log(
    call: &Call<'_>,
    session: &Session,
    statement: &StatementSnapshot,
) -> Vec<String> {
    let log = Box::pin(call.services.statements.log(&session.caller, statement));
    if statement.record.state() == StatementState::Failed {
        return log
            .await
            .map_or_else(|error| vec![error.message], |log| log.texts());
    }
    match timeout(DRIVER_LOG_WAIT, log).await {
        Ok(Ok(log)) => log.texts(),
        _ => Vec::new(),
    }
}

/// The log is made from the statement's present state, and from the driver's log. Clients ask until they get no new line.
async fn new_log_lines(
    call: &Call<'_>,
    session: &Session,
    statement: &StatementSnapshot,
) -> Vec<String> {
    let (job, record) = (statement.job(), &statement.record);
    let mut lines = session.thrift.notes.clone();
    lines.push(format!(
        "{job} in the pool {}: {}",
        record.pool,
        record.state().label()
    ));
    // Hive's JDBC driver 2.3 drops the message of a cancelled operation, but Beeline prints this log.
    if record.state() == StatementState::Cancelled && !record.is_cancelled_by_its_user() {
        lines.push(format!("{job} {}", record.cancellation()));
    }
    let waiting = statement.waiting_for.as_ref();
    lines.extend(waiting.map(|it| {
        format!(
            "{job} waits for {}, behind {}",
            json!(it.reason()),
            it.ahead
        )
    }));
    let progress = statement.live.progress.filter(|_| !statement.has_ended());
    lines.extend(progress.map(|it| {
        format!(
            "{job} has done {} of {} tasks",
            it.completed_tasks, it.total_tasks
        )
    }));
    lines.extend(
        record
            .cache_source()
            .map(|_| format!("{job} got the cached result of an identical query")),
    );
    let age_ms = record.cache.as_ref().and_then(|it| it.age_ms);
    lines.extend(age_ms.map(|ms| format!("The result is {} s old", ms / 1_000)));
    lines.extend(
        record
            .coordinator_miss_reason()
            .map(|it| format!("Coordinator cache miss: {it}")),
    );
    lines.extend(driver_log(call, session, statement).await);
    let mut logs = call.thrift.sent_logs.lock();
    if logs.len() >= MAX_SENT_LOGS && !logs.contains_key(&job) {
        logs.pop_first();
    }
    let hash = |line: &String| BuildHasherDefault::<DefaultHasher>::new().hash_one(line);
    let mut known: Vec<_> = lines.iter().map(hash).collect();
    let limit = known.len().max(MAX_SENT_LINES);
    let mut sent = logs.remove(&job).unwrap_or_default();
    lines.retain(|line| {
        orientation(call) == TFetchOrientation::FIRST || !sent.contains(&hash(line))
    });
    // A line can be missing from one poll, because Spark was slow.
    sent.retain(|it| !known.contains(it));
    known.extend(sent);
    known.truncate(limit);
    logs.insert(job, known);
    lines
}
