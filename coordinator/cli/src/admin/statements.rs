//! `libra admin statements …`.

use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    CancelStatementsRequest, CancelStatementsResponse, CancelledStatement, GetStatementRequest,
    ListStatementsRequest, ListStatementsResponse, Statement, StatementError, StatementFilter,
    StatementResult, StatementState,
};
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments, one_of};
use super::client::{Client, Effect, call, page_size, read};
use super::confirm::confirm;
use super::error::AdminError;
use crate::output::{
    Cell, Fields, Page, Printable, Sink, Tone, bytes, count, json_name, or_empty, other_facts,
    span, state, utc_time, watch,
};
use crate::time::{age, length, point};

#[derive(Debug, Subcommand)]
pub(super) enum StatementsCommand {
    /// Lists statements, newest first.
    List {
        /// Only the statements with these ids, such as job-17.
        #[arg(value_name = "JOB")]
        job: Vec<String>,
        #[command(flatten)]
        filter: FilterArguments,
        /// Shows at most this many; 0 = all.
        #[arg(long, value_name = "NUMBER", default_value = "100")]
        limit: usize,
        #[command(flatten)]
        watch: WatchArguments,
    },
    /// Shows one statement, with its whole text.
    Show {
        /// The statement's id, such as job-17.
        #[arg(value_name = "JOB")]
        job: String,
        #[command(flatten)]
        watch: WatchArguments,
    },
    /// Cancels statements by id, or all that match the filters.
    Cancel(CancelArguments),
}

#[derive(Debug, Args)]
pub(super) struct FilterArguments {
    /// Only statements of this session.
    #[arg(long)]
    session: Option<String>,
    /// Only statements of this pool.
    #[arg(long)]
    pool: Option<String>,
    /// Only statements of this user.
    #[arg(long)]
    user: Option<String>,
    /// Only statements with this tag.
    #[arg(long)]
    tag: Option<String>,
    /// Only statements that have read or changed this table or view. The list also has such batches.
    #[arg(long)]
    table: Option<String>,
    /// Only statements in these states, separated by commas.
    #[arg(long, value_parser = one_of::<StatementState>(), value_name = "STATE", value_delimiter = ',')]
    state: Vec<StatementState>,
    /// Only statements accepted at least this long ago, such as 5m, or before a time such as yesterday.
    #[arg(long, value_name = "TIME", value_parser = age)]
    older_than: Option<Duration>,
    /// Only statements that have been running for at least this long, such as 90s, or since a time such as yesterday.
    #[arg(long, value_name = "TIME", value_parser = age)]
    running_longer_than: Option<Duration>,
    /// Only statements accepted at this time or later, such as 24h, yesterday, 2026-08-23 or
    /// 2026-08-23T10:15:30Z.
    #[arg(long, value_name = "TIME", value_parser = point)]
    since: Option<u64>,
    /// Only statements accepted before this time; a day means its beginning.
    #[arg(long, value_name = "TIME", value_parser = point)]
    until: Option<u64>,
    /// Only statements with this in their text or description.
    #[arg(long)]
    text: Option<String>,
    /// Only statements that ran, or have been running, for longer than this, such as 90s.
    #[arg(long, value_name = "TIME", value_parser = length)]
    longer_than: Option<Duration>,
}

#[derive(Debug, Args)]
pub(super) struct CancelArguments {
    /// The ids of the statements, such as job-17.
    #[arg(value_name = "JOB")]
    job: Vec<String>,
    #[command(flatten)]
    filter: FilterArguments,
    /// Cancels all queued and running statements.
    #[arg(long, conflicts_with = "job")]
    all: bool,
    /// Cancels at most this many, the oldest first; up to 10000.
    #[arg(long, value_name = "NUMBER", default_value = "1000")]
    limit: u32,
    /// Tells their users why.
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Only shows which statements would be cancelled.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    sure: SureArguments,
}

impl FilterArguments {
    fn of(self, job_ids: Vec<String>) -> StatementFilter {
        let millis = |time: Option<Duration>| {
            time.map_or(0, |time| {
                u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
            })
        };
        StatementFilter {
            job_ids,
            session_id: self.session.unwrap_or_default(),
            pool: self.pool.unwrap_or_default(),
            user: self.user.unwrap_or_default(),
            tag: self.tag.unwrap_or_default(),
            table: self.table.unwrap_or_default(),
            states: self.state.into_iter().map(Into::into).collect(),
            older_than_ms: millis(self.older_than),
            running_longer_than_ms: millis(self.running_longer_than),
            since_ms: self.since.unwrap_or_default(),
            until_ms: self.until.unwrap_or_default(),
            text: self.text.unwrap_or_default(),
            longer_than_ms: millis(self.longer_than),
        }
    }
}

/// Runs a command for statements.
pub(super) async fn statements(
    client: &mut Client,
    sink: &Sink,
    command: StatementsCommand,
) -> Result<(), AdminError> {
    match command {
        StatementsCommand::List {
            job,
            filter,
            limit,
            watch: every,
        } => {
            let filter = filter.of(job);
            let read = async || list(client, &filter, limit).await;
            watch(sink, every.every, "libra admin statements list", read).await
        }
        StatementsCommand::Show { job, watch: every } => {
            let action = format!("show {job}");
            let request = GetStatementRequest { job_id: job };
            let read = async || {
                let response = read!(client, &action, get_statement(request.clone()))?;
                Ok(response.statement.unwrap_or_default())
            };
            watch(sink, every.every, "libra admin statements show", read).await
        }
        StatementsCommand::Cancel(arguments) => cancel(client, sink, arguments).await,
    }
}

async fn list(
    client: &mut Client,
    filter: &StatementFilter,
    max_statements: usize,
) -> Result<ListStatementsResponse, AdminError> {
    let mut request = ListStatementsRequest {
        filter: Some(filter.clone()),
        limit: 0,
        after: String::new(),
    };
    let mut all = ListStatementsResponse::default();
    while let Some(limit) = page_size(max_statements, all.statements.len()) {
        request.limit = limit;
        let page = read!(client, "list statements", list_statements(request.clone()))?;
        request.after.clone_from(&page.next);
        all.next = page.next;
        all.statements.extend(page.statements);
        all.batches.extend(page.batches);
        all.more_batches |= page.more_batches;
        if request.after.is_empty() {
            break;
        }
    }
    Ok(all)
}

async fn cancel(
    client: &mut Client,
    sink: &Sink,
    arguments: CancelArguments,
) -> Result<(), AdminError> {
    let is_single = arguments.job.len() == 1;
    let filter = arguments.filter.of(arguments.job);
    let has_filter = filter != StatementFilter::default();
    if !has_filter && !arguments.all {
        return Err(AdminError::Arguments {
            what: "no statements are selected".to_owned(),
            next: "give statement ids (job-17), a filter (--session, --pool, --user, --state, --older-than, \
                 --running-longer-than), or --all; --dry-run only shows which statements match"
                .to_owned(),
        });
    }
    let mut request = CancelStatementsRequest {
        filter: has_filter.then_some(filter),
        all: arguments.all,
        limit: arguments.limit,
        dry_run: true,
        reason: arguments.reason.unwrap_or_default(),
    };
    let mut cancel = async |request: CancelStatementsRequest| {
        let dry_run = request.dry_run;
        let response = call!(
            client,
            Effect::unless_dry_run(dry_run),
            "cancel statements",
            cancel_statements(request)
        )?;
        Ok::<_, AdminError>(Cancelled { dry_run, response })
    };
    // A single statement that is selected by its id needs no confirmation.
    if arguments.dry_run || !(arguments.sure.yes || is_single) {
        let matching = cancel(request.clone()).await?;
        let [running, queued] = matching.active_counts();
        if arguments.dry_run || running + queued == 0 {
            return sink.show(&matching);
        }
        if running + queued > 1 {
            let all = running + queued;
            let action = format!("cancel {all} statements ({running} running, {queued} queued)");
            confirm(false, &action, "")?;
        }
    }
    request.dry_run = false;
    sink.show(&cancel(request).await?)
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Cancelled {
    /// True if nothing was cancelled.
    dry_run: bool,
    #[serde(flatten)]
    response: CancelStatementsResponse,
}

impl Cancelled {
    /// Number of running and of queued statements, before the cancellation.
    fn active_counts(&self) -> [usize; 2] {
        [StatementState::Running, StatementState::Queued].map(|state| {
            let statements = self.response.statements.iter();
            statements.filter(|it| it.before() == state).count()
        })
    }
}

impl Printable for Cancelled {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |it: &CancelledStatement| {
            let outcome = match (it.before(), it.after()) {
                (StatementState::Running | StatementState::Queued, _) if self.dry_run => {
                    "would be cancelled".to_owned()
                }
                (_, StatementState::Running) => "cancelling".to_owned(),
                (_, after) => json_name(after),
            };
            vec![
                ("JOB", Cell::key(&it.job_id)),
                ("WAS", state(it.before())),
                ("IS", Cell::key(outcome)),
                ("POOL", Cell::text(&it.pool)),
                ("SESSION", Cell::text(&it.session_id)),
                ("USER", Cell::text(&it.user)),
            ]
        };
        let none = "no running or queued statement matches";
        let page = Page::default().grid(none, self.response.statements.iter().map(row));
        match self.response.remaining {
            0 => page,
            more => page.line(format!(
                "{more} more statements match: run the command again"
            )),
        }
    }
}

impl Printable for ListStatementsResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let mut all = [self.statements.as_slice(), &self.batches].concat();
        all.sort_by_key(|it| std::cmp::Reverse(it.submitted_at_ms));
        let mut page = Page::default().grid("no statements", rows(&all, now));
        if self.more_batches {
            page = page.line("there are more batches; --until shows older ones");
        }
        if self.next.is_empty() {
            page
        } else {
            page.line("there are more statements; --limit 0 shows all")
        }
    }
}

/// Columns that are left out if they are empty for all statements.
const OPTIONAL_COLUMNS: [&str; 3] = ["WAITS FOR", "ENDED", "ERROR"];

/// One table row per statement.
pub(super) fn rows(statements: &[Statement], now: DateTime<Utc>) -> impl Iterator<Item = Fields> {
    let mut rows: Vec<Fields> = statements.iter().map(|it| row(it, now)).collect();
    for column in OPTIONAL_COLUMNS {
        let has_value = |row: &Fields| {
            let mut cells = row.iter();
            cells.any(|(name, cell)| *name == column && !cell.is_empty())
        };
        if !rows.iter().any(has_value) {
            for row in &mut rows {
                row.retain(|(name, _)| *name != column);
            }
        }
    }
    rows.into_iter()
}

fn row(statement: &Statement, now: DateTime<Utc>) -> Fields {
    let (waited, ran) = queue_and_execution_time(statement, now);
    let error = statement.error.as_ref().map(error_text).unwrap_or_default();
    let first_line = error.lines().next().unwrap_or_default();
    vec![
        ("JOB", Cell::key(&statement.job_id)),
        ("STATE", shown_state(statement)),
        ("WAITS FOR", Cell::text(waits_for(statement)).optional()),
        ("ENDED", Cell::key(utc_time(statement.completed_at_ms))),
        ("WAITED", Cell::number(waited).optional()),
        ("RAN", Cell::number(ran)),
        ("POOL", Cell::text(&statement.pool).optional()),
        ("SESSION", Cell::text(&statement.session_id).optional()),
        ("USER", Cell::text(&statement.user).optional()),
        ("ERROR", Cell::text(first_line).toned(Tone::Bad)),
        ("CODE", Cell::text(&statement.code)),
    ]
}

fn shown_state(statement: &Statement) -> Cell {
    match statement.state() {
        StatementState::Running | StatementState::Queued
            if statement.cancel_requested_at_ms != 0 =>
        {
            state("cancelling")
        }
        StatementState::Running if statement.reconnecting => state("reconnecting"),
        // The statement has ended, but keeps its slot.
        other if statement.spark_busy => {
            let text = format!("{}, Spark busy", json_name(other));
            Cell::key(text).toned(Tone::Warn)
        }
        other => state(other),
    }
}

/// Returns the statement's time in the queue and its execution time, as texts.
fn queue_and_execution_time(statement: &Statement, now: DateTime<Utc>) -> (String, String) {
    let now = now.timestamp_millis().try_into().unwrap_or(0);
    let (started, completed) = (statement.started_at_ms, statement.completed_at_ms);
    let first_of = |times: [u64; 2]| times.into_iter().find(|time| *time != 0).unwrap_or(now);
    let waited = span(statement.submitted_at_ms, first_of([started, completed]));
    (waited, span(started, first_of([completed, now])))
}

fn waits_for(statement: &Statement) -> String {
    let waiting_for = statement.waiting_for.clone();
    or_empty(waiting_for.map(|it| crate::output::waits_for(&it.into())))
}

impl Printable for Statement {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let owner = (self.owner_node != 0).then(|| format!("node {}", self.owner_node));
        let (waited, ran) = queue_and_execution_time(self, now);
        let facts = [
            ("statement", Cell::text(&self.job_id)),
            ("state", shown_state(self)),
            ("session", Cell::text(&self.session_id)),
            ("pool", Cell::text(&self.pool)),
            ("user", Cell::text(&self.user)),
            ("owner", Cell::text(or_empty(owner))),
            ("waited", Cell::text(waited)),
            ("ran", Cell::text(ran)),
        ];
        let shown = [
            "jobId",
            "state",
            "sessionId",
            "pool",
            "user",
            "ownerNode",
            "code",
            "sparkBusy",
        ];
        let more = [
            ("waits for", waits_for(self)),
            ("result", or_empty(self.result.as_ref().map(result_text))),
        ];
        let more = more.into_iter().filter(|(_, value)| !value.is_empty());
        let more = more.map(|(name, value)| (name, Cell::text(value)));
        let facts = facts.into_iter().chain(more);
        let facts = facts.map(|(name, fact)| (name.to_owned(), fact));
        let facts = facts.chain(other_facts(self, &shown));
        let page = Page::default().facts(facts).line(self.code.trim_end());
        // The error is printed unchanged, because its lines mark the position of the error in the SQL text.
        match &self.error {
            Some(error) => page.line(error_text(error).trim_end()),
            None => page,
        }
    }
}

/// Returns the error's class and message. Spark's messages already contain the class.
pub(super) fn error_text(error: &StatementError) -> String {
    if error.message.contains(&error.error_class) {
        error.message.clone()
    } else {
        format!("[{}] {}", error.error_class, error.message)
    }
}

fn result_text(result: &StatementResult) -> String {
    let nodes: Vec<String> = result.replicas.iter().map(ToString::to_string).collect();
    let replicas = if nodes.is_empty() {
        "lost: no node holds it".to_owned()
    } else {
        format!("on nodes {}", nodes.join(", "))
    };
    let cut = if result.truncated {
        ", truncated at the row or size limit"
    } else {
        ""
    };
    let (rows, size) = (count(result.rows, "row"), bytes(result.bytes));
    format!("{rows}, {size}{cut}, {replicas}")
}
