//! `libra batches`: lists, shows and cancels batches.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_api::{Batch, BatchList, BatchState, Timestamp};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Method;

use super::{BatchError, cancel, read, write_log};
use crate::calls::{Calls, OnRefused};
use crate::output::{
    Cell, Change, Fields, OutputFormat, Page, Printable, Sink, age, json_name, or_empty,
    other_facts, span,
};
use crate::report::Failure;
use crate::token::TokenArguments;
use crate::url::RestUrls;

#[derive(Debug, Args)]
pub struct BatchesArguments {
    #[command(subcommand)]
    command: BatchesCommand,
    /// The output format: a table for people, JSON or YAML for programs.
    #[arg(long, short, value_enum, default_value = "table", global = true)]
    output: OutputFormat,
    /// The REST address of any coordinator, or several with commas.
    #[arg(
        long,
        env = "LIBRA_URL",
        default_value = "http://127.0.0.1:8080",
        global = true
    )]
    url: RestUrls,
    #[command(flatten)]
    token: TokenArguments,
}

#[derive(Debug, Subcommand)]
enum BatchesCommand {
    /// Lists batches, newest first.
    List {
        /// Only batches in this state: queued, starting, running, succeeded, failed or cancelled.
        #[arg(long)]
        state: Option<String>,
        /// Only batches of this pool.
        #[arg(long)]
        pool: Option<String>,
        /// Only batches of this user.
        #[arg(long)]
        user: Option<String>,
        /// Only batches that have read or changed this table or view.
        #[arg(long)]
        table: Option<String>,
        /// Shows at most this many.
        #[arg(long, value_name = "NUMBER", default_value = "20", value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
    },
    /// Shows a batch.
    Show {
        /// The id, such as batch-7.
        batch: String,
    },
    /// Prints the output of a batch.
    Log {
        /// The id, such as batch-7.
        batch: String,
        /// Follows the output until the batch has ended.
        #[arg(long, short)]
        follow: bool,
        /// Only the output of this attempt, counted from 1 [default: all attempts].
        #[arg(long, value_name = "NUMBER")]
        attempt: Option<u32>,
    },
    /// Cancels a batch.
    Cancel {
        /// The id, such as batch-7.
        batch: String,
    },
}

/// Runs `libra batches`.
pub(crate) async fn batches(arguments: BatchesArguments) -> Result<(), Failure> {
    Ok(run(arguments).await?)
}

async fn run(arguments: BatchesArguments) -> Result<(), BatchError> {
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let calls = Calls::new(&coordinators, &credential, "libra-batches", None)?;
    let sink = Sink::new(arguments.output);
    match arguments.command {
        BatchesCommand::List {
            state,
            pool,
            user,
            table,
            limit,
        } => {
            let mut path = format!("/api/v1/batches?limit={limit}");
            for (name, value) in [
                ("state", state),
                ("pool", pool),
                ("user", user),
                ("table", table),
            ] {
                let value = value.map(|it| utf8_percent_encode(&it, NON_ALPHANUMERIC).to_string());
                path.extend(value.map(|value| format!("&{name}={value}")));
            }
            let request = || calls.request(Method::GET, &path);
            let list: BatchList = calls
                .json("listing the batches", OnRefused::Fail, request)
                .await?;
            sink.show(&list)
        }
        BatchesCommand::Show { batch } => sink.show(&read(&calls, &batch, 0).await?),
        BatchesCommand::Log {
            batch,
            follow,
            attempt,
        } => write_log(&calls, &batch, attempt, follow).await,
        BatchesCommand::Cancel { batch } => {
            let after = cancel(&calls, &batch).await?;
            let state = json_name(after.state);
            let done = match after.state.has_ended() {
                true => format!("{batch} is {state}"),
                false => format!("{batch} is being cancelled"),
            };
            sink.show(&Change::new(done, None, after))
        }
    }
}

impl Printable for BatchList {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let page = Page::default().grid("no batches", self.batches.iter().map(|it| row(it, now)));
        match &self.next {
            Some(_) => page.line("there are more batches: raise --limit to see them"),
            None => page,
        }
    }
}

fn row(batch: &Batch, now: DateTime<Utc>) -> Fields {
    let until = batch.completed_at.map_or_else(
        || u64::try_from(now.timestamp_millis()).unwrap_or(0),
        |at| at.millis(),
    );
    let from = batch.started_at.map_or(0, |at| at.millis());
    vec![
        ("BATCH", Cell::key(&batch.batch_id)),
        ("STATE", Cell::key(json_name(batch.state))),
        ("NAME", Cell::text(name(batch))),
        ("POOL", Cell::text(&batch.pool)),
        ("USER", Cell::text(&batch.user).optional()),
        (
            "SUBMITTED",
            Cell::number(age(batch.submitted_at.millis(), now)),
        ),
        ("RAN", Cell::number(span(from, until))),
        (
            "ATTEMPTS",
            Cell::number(batch.attempts.to_string()).optional(),
        ),
        ("EXIT", Cell::number(or_empty(batch.exit_code))),
    ]
}

fn name(batch: &Batch) -> &str {
    batch.name.as_deref().unwrap_or(&batch.file)
}

impl Printable for Batch {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let time = |at: Option<Timestamp>| Cell::text(or_empty(at));
        let facts = vec![
            ("batch", Cell::text(&self.batch_id)),
            ("state", Cell::text(json_name(self.state))),
            ("arguments", Cell::text(self.args.join(" "))),
            ("reads", Cell::text(self.reads.join(", "))),
            ("writes", Cell::text(self.writes.join(", "))),
            ("submitted", time(Some(self.submitted_at))),
            ("started", time(self.started_at)),
            (
                "restart cause",
                Cell::text(or_empty(self.restart_cause.as_ref().map(|it| &it.message))),
            ),
            ("completed", time(self.completed_at)),
            (
                "error",
                Cell::text(or_empty(self.error.as_ref().map(|it| &it.message))),
            ),
        ];
        let facts = facts.into_iter().filter(|(_, cell)| !cell.is_empty());
        let facts = facts.map(|(name, cell)| (name.to_owned(), cell));
        let shown = [
            "batchId",
            "state",
            "submittedAt",
            "startedAt",
            "completedAt",
        ];
        let log = format!("its log: libra batches log {}", self.batch_id);
        let page = Page::default().facts(facts.chain(other_facts(self, &shown)));
        if self.state == BatchState::Queued && self.attempts == 0 {
            page
        } else {
            page.line(log)
        }
    }
}
