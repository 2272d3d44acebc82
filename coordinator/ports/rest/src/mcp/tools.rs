//! The six tools: what they ask of the service.

use std::ops::RangeInclusive;
use std::time::Duration;

use libra_middleware::Access;
use libra_proto::sql::classify;
use libra_proto::types::JobId;
use libra_service::clock::now_ms;
use libra_service::{
    Agent, Caller, Held, SHOW_METADATA, ServiceError, StatementSnapshot, unreadable,
};
use libra_storage::render::RenderOptions;
use serde_json::Value;
use tokio::time::{Instant, timeout_at};

use super::answer::Answer;
use super::arguments::{Arguments, all_tools, job_id};
use super::bookmark::{Bookmark, DEFAULT_ROWS, MAX_ROWS};
use super::table::{LongText, Source, Table};
use crate::Services;

/// How long a call waits for its statement, from its arrival.
pub(super) const WAIT: Duration = Duration::from_secs(4);
/// `openai-agents` gives a call up after this time.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to read the state of the statement after the wait.
const LAST_READ: Duration = Duration::from_millis(500);
/// Proxies, and the clients for JavaScript, give up after 50 or 60 s.
const MAX_WAIT_SECONDS: u64 = 45;
/// The columns shown of the list of tables: catalog, schema, name, type and comment. The others are always empty.
const COLUMNS_OF_TABLES: usize = 5;

/// How far a call has come before its response begins.
pub(super) enum Started {
    Done(Answer),
    /// The statement is committed. The call waits for it until this time.
    Waiting(Bookmark, Instant),
}

/// An authenticated request.
pub(super) struct Call {
    pub(super) services: Services,
    pub(super) access: Access,
    pub(super) caller: Caller,
    pub(super) arrival: Instant,
    /// Counts the request until its answer is sent.
    pub(super) _held: Held,
}

impl Call {
    /// The descriptions of the tools that the caller may use.
    pub(super) fn tools(&self) -> Vec<Value> {
        let mut tools = all_tools();
        tools.retain(|it| {
            it["name"] != "execute"
                || self
                    .services
                    .statements
                    .may_agent_write(&self.caller)
                    .is_ok()
        });
        tools
    }

    pub(super) async fn start(
        &self,
        agent: Agent,
        tool: &str,
        arguments: Arguments,
    ) -> Result<Started, ServiceError> {
        let rows = within(
            "rows",
            arguments.rows.unwrap_or(DEFAULT_ROWS),
            &(1..=MAX_ROWS),
        )?;
        let seconds = within(
            "waitSeconds",
            arguments.wait_seconds.unwrap_or(WAIT.as_secs()),
            &(0..=MAX_WAIT_SECONDS),
        )?;
        let offset = arguments.offset.unwrap_or_default();
        let (job, is_replay) = match tool {
            "cancel" => {
                return self
                    .cancel(job_id("jobId", arguments.job_id)?)
                    .await
                    .map(Started::Done);
            }
            "result" => (job_id("jobId", arguments.job_id)?, false),
            _ => {
                let submitted = self
                    .services
                    .statements
                    .submit_for_agent(&self.caller, agent, arguments.into_work(tool)?)
                    .await?;
                (submitted.statement.job(), submitted.replayed)
            }
        };
        Ok(Started::Waiting(
            Bookmark {
                job,
                offset,
                rows,
                is_replay,
            },
            self.arrival + Duration::from_secs(seconds),
        ))
    }

    /// Answers when the statement has ended, or at `until`.
    pub(super) async fn wait(&self, bookmark: Bookmark, until: Instant) -> Answer {
        self.answer(bookmark, |_| until).await
    }

    /// Like [`Self::wait`], for a call that has begun in another request.
    pub(super) async fn resume(&self, bookmark: Bookmark) -> Answer {
        let until = |statement: &StatementSnapshot| {
            let age =
                Duration::from_millis(now_ms().saturating_sub(statement.record.submitted_at_ms));
            // The client's timeout runs from the call that has submitted the statement.
            if age < CLIENT_TIMEOUT {
                Instant::now() + WAIT.saturating_sub(age)
            } else {
                self.arrival + WAIT
            }
        };
        self.answer(bookmark, until).await
    }

    /// Passes an error to the audit log and the metrics.
    pub(super) fn recorded(&self, error: ServiceError) -> ServiceError {
        self.access.record_error(&error);
        if let Some(cause) = &error.cause {
            tracing::error!(cause, "a call of an agent failed");
        }
        error
    }

    async fn answer(
        &self,
        bookmark: Bookmark,
        until: impl FnOnce(&StatementSnapshot) -> Instant,
    ) -> Answer {
        let answering = Box::pin(async {
            let statement = self
                .services
                .statements
                .statement_of_agent(&self.caller, bookmark.job)
                .await?;
            let until = until(&statement);
            let statement = self.until_ended(statement, until).await?;
            let page = self.read_page(&statement, bookmark).await?;
            Ok(Answer {
                receipt: self
                    .services
                    .statements
                    .answer_receipt(&self.caller, &statement),
                ..Answer::of_statement(&statement, bookmark, page)
            })
        });
        let answered = self.access.run_while_valid(true, answering).await.flatten();
        answered.unwrap_or_else(|error| Answer::unavailable(bookmark, self.recorded(error)))
    }

    /// Returns the last known state if no leader confirms a later one in time.
    async fn until_ended(
        &self,
        known: StatementSnapshot,
        until: Instant,
    ) -> Result<StatementSnapshot, ServiceError> {
        if known.has_ended() {
            return Ok(known);
        }
        let waiting =
            self.services
                .statements
                .await_statement(&self.caller, known.job(), None, until);
        timeout_at(until + LAST_READ, waiting)
            .await
            .unwrap_or(Ok(known))
    }

    /// The text of a page. `None` if the statement has no result table, or none yet.
    async fn read_page(
        &self,
        statement: &StatementSnapshot,
        bookmark: Bookmark,
    ) -> Result<Option<String>, ServiceError> {
        let Some(mut summary) = statement
            .result_summary()?
            .filter(|it| !it.schema.is_empty())
        else {
            return Ok(None);
        };
        let Some(reader) = self
            .services
            .results
            .open_result(&self.caller, statement)
            .await?
            .reader
        else {
            return Ok(None);
        };
        let read = async |offset| {
            let page = reader.page(offset, bookmark.rows, RenderOptions::default());
            page.await.map_err(|error| unreadable(bookmark.job, error))
        };
        let source = if classify(&statement.record.code).is_query() {
            Source::Query
        } else {
            Source::Command
        };
        if source == Source::Command
            && summary.row_count == 1
            && let Some(text) = LongText::of(read(0).await?.rows.get())
        {
            let offset = within("offset", bookmark.offset, &(0..=text.chars()))?;
            return Ok(Some(text.page(offset)));
        }
        let page = read(within("offset", bookmark.offset, &(0..=summary.row_count))?).await?;
        if statement.record.code.starts_with(SHOW_METADATA) {
            summary.schema.truncate(COLUMNS_OF_TABLES);
        }
        let table =
            Table::new(&summary, page.rows.get(), source).map_err(ServiceError::internal)?;
        Ok(Some(table.into_text(bookmark.offset)))
    }

    async fn cancel(&self, job: JobId) -> Result<Answer, ServiceError> {
        let before = self
            .services
            .statements
            .statement_of_agent(&self.caller, job)
            .await?;
        let cancelled = self
            .services
            .statements
            .cancel(&self.caller, job, None)
            .await?;
        let after = self.until_ended(cancelled, self.arrival + WAIT).await?;
        Ok(Answer {
            receipt: self
                .services
                .statements
                .answer_receipt(&self.caller, &after),
            ..Answer::of_cancel(before.has_ended(), &after)
        })
    }
}

fn within(name: &str, value: u64, range: &RangeInclusive<u64>) -> Result<u64, ServiceError> {
    if range.contains(&value) {
        return Ok(value);
    }
    Err(ServiceError::invalid(
        name,
        value.to_string(),
        format!("{} to {}", range.start(), range.end()),
    ))
}
