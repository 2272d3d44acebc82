//! `libra sql`: sends statements to a coordinator and writes their results to standard output or a file.
//!
//! `SQL_EXIT_CODES` in `arguments.rs` lists the exit codes. After an error, the remaining statements are not run.
//!
//! **Invariant:** the command only uses the REST API. Each submit request has an Idempotency-Key, so a retry never
//! runs a statement twice. The exit code is 1 only if the last statement has written nothing.

mod cell;
mod client;
mod destination;
mod download;
mod error;
mod expanded;
mod layout;
mod load;
mod output;
mod prompt;
mod sink;
mod table;

use std::io::{self, IsTerminal as _, Read as _};
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use libra_api::{Statement, SubmitRequest, Written};
use libra_proto::admin::StatementState;
use libra_proto::sql::{classify, split};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::arguments::{Format, SqlArguments};
use super::output::{json_name, waits_for};
use super::report::{Failure, chain};
use super::{EXIT_FAILED, EXIT_USAGE, tell};
use client::{Client, POLL_SECONDS, Session};
use destination::Destination;
use error::SqlError;
pub(super) use load::load;
use output::ResultStream;

/// Exit code: the statement may have written, or its end is not known. `libra admin` uses it in the same sense.
const EXIT_OUTCOME_UNKNOWN: u8 = 4;
/// Exit code: the statement ran to its end, but its incomplete result stops the command.
const EXIT_INCOMPLETE: u8 = 5;
/// Exit code after Ctrl-C, as in shells: 128 + SIGINT.
const EXIT_INTERRUPTED: u8 = 130;

/// Runs the statements from the arguments, a file, standard input, or the interactive prompt.
pub(super) async fn sql(arguments: SqlArguments) -> Result<(), Failure> {
    let result = match statements(&arguments) {
        Ok(Some(statements)) => run_all(&arguments, &statements).await,
        Ok(None) if arguments.output_file.is_some() => Err(SqlError::Argument(
            "--output-file needs statements, as an argument or in a file".to_owned(),
        )),
        Ok(None) => Box::pin(prompt::prompt(arguments)).await,
        Err(e) => Err(e),
    };
    result.map_err(|e| Failure::new(exit_code(&e), &e))
}

fn exit_code(error: &SqlError) -> u8 {
    match error {
        SqlError::Abandoned
        | SqlError::UploadInterrupted
        | SqlError::Interrupted { .. }
        | SqlError::OutputInterrupted { .. } => EXIT_INTERRUPTED,
        SqlError::Truncated { .. } | SqlError::OutputOfWrite { .. } => EXIT_INCOMPLETE,
        SqlError::EndUnknown { .. } => EXIT_OUTCOME_UNKNOWN,
        SqlError::Failed { statement } => match statement.written {
            None | Some(Written::No) => EXIT_FAILED,
            Some(Written::Unknown) => EXIT_OUTCOME_UNKNOWN,
            Some(Written::Yes) => EXIT_INCOMPLETE,
        },
        SqlError::BinaryOnTerminal
        | SqlError::Unquoted { .. }
        | SqlError::Argument(_)
        | SqlError::FileAsText { .. }
        | SqlError::Input { .. }
        | SqlError::Token(_) => EXIT_USAGE,
        _ => EXIT_FAILED,
    }
}

/// The statements to run; `None` = start the interactive prompt.
fn statements(arguments: &SqlArguments) -> Result<Option<Vec<String>>, SqlError> {
    if let Some(text) = &arguments.statements {
        return statements_of(text, &arguments.unquoted).map(Some);
    }
    if !arguments.execute.is_empty() {
        let all = arguments.execute.iter().flat_map(|text| split(text).all());
        return Ok(Some(all.collect()));
    }
    let text = match &arguments.file {
        Some(file) => read_file(file)?,
        None if io::stdin().is_terminal() => return Ok(None),
        None => read_input()?,
    };
    Ok(Some(split(&text).all()))
}

/// Splits the argument `SQL` into statements. Fails if the SQL text was not in quotes, or if it is a file name.
fn statements_of(text: &str, unquoted: &[String]) -> Result<Vec<String>, SqlError> {
    if !unquoted.is_empty() {
        let all = format!("{text} {}", unquoted.join(" "));
        return Err(SqlError::Unquoted { text: all });
    }
    if !text.contains(char::is_whitespace) && Path::new(text).is_file() {
        let file = text.to_owned();
        return Err(SqlError::FileAsText { file });
    }
    Ok(split(text).all())
}

fn read_file(file: &Path) -> Result<String, SqlError> {
    let text = std::fs::read(file).and_then(|bytes| decode(&bytes));
    text.map_err(|source| SqlError::Input {
        from: file.display().to_string(),
        source,
    })
}

fn read_input() -> Result<String, SqlError> {
    let mut bytes = Vec::new();
    let read = io::stdin().read_to_end(&mut bytes);
    let text = read.and_then(|_| decode(&bytes));
    text.map_err(|source| SqlError::Input {
        from: "standard input".to_owned(),
        source,
    })
}

/// Decodes UTF-8, or UTF-16 with a byte order mark (from PowerShell).
fn decode(bytes: &[u8]) -> io::Result<String> {
    let utf_16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    let text = match bytes {
        [0xFF, 0xFE, ..] => utf_16(u16::from_le_bytes),
        [0xFE, 0xFF, ..] => utf_16(u16::from_be_bytes),
        _ => std::str::from_utf8(bytes).ok().map(str::to_owned),
    };
    text.ok_or_else(|| {
        let problem = "the text is neither UTF-8 nor UTF-16 with a byte order mark";
        io::Error::new(io::ErrorKind::InvalidData, problem)
    })
}

fn client(arguments: &SqlArguments) -> Result<Client, SqlError> {
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let session = Session::new(arguments.session.clone());
    let user = arguments.user.clone();
    Ok(Client::new(&coordinators, &credential, user, session)?)
}

async fn run_all(arguments: &SqlArguments, statements: &[String]) -> Result<(), SqlError> {
    let (client, to) = (client(arguments)?, Destination::of(arguments)?);
    let result = run_each(&client, arguments, &to, statements).await;
    client.close().await;
    result.and_then(|()| to.finish())
}

async fn run_each(
    client: &Client,
    arguments: &SqlArguments,
    to: &Destination,
    statements: &[String],
) -> Result<(), SqlError> {
    for (n, code) in statements.iter().enumerate() {
        let result = run_one(client, arguments, to, code).await;
        let is_last = n + 1 == statements.len();
        // A scheduler would repeat the write after any other exit code than 0.
        if let Err(error @ SqlError::OutputOfWrite { .. }) = &result
            && is_last
            && !arguments.require_complete
            && to.file().is_none()
        {
            tell(&format!("libra: warning: {}", chain(error)));
            return Ok(());
        }
        if result.is_err() && statements.len() > 1 {
            let earlier = if n > 0 {
                "; the earlier ones have succeeded"
            } else {
                ""
            };
            let later = if is_last {
                ""
            } else {
                "; the remaining ones were not run"
            };
            tell(&format!(
                "libra: stopped at statement {} of {}{earlier}{later}",
                n + 1,
                statements.len()
            ));
        }
        result?;
    }
    Ok(())
}

/// Runs one statement to its end and writes its result.
async fn run_one(
    client: &Client,
    arguments: &SqlArguments,
    to: &Destination,
    code: &str,
) -> Result<(), SqlError> {
    let mut interrupts = Interrupts::listen();
    let body = SubmitRequest {
        parameters: arguments.parameters.clone(),
        pool: arguments.pool.clone(),
        timeout_seconds: arguments.timeout_seconds.map(|it| it.as_secs_f64()),
        max_rows: arguments.max_rows,
        ..SubmitRequest::sql(code)
    };
    let wait = match to.format {
        Format::Csv | Format::Arrow | Format::Json | Format::Jsonl => 0,
        Format::Table | Format::Xlsx => POLL_SECONDS,
    };
    let follow = async |submitted: Statement| {
        let job = submitted.job_id.clone();
        if to.format == Format::Xlsx || submitted.state.has_ended() {
            let ended = wait_for_end(client, &job, submitted).await?;
            return Ok((ended, None));
        }
        // Rows are written while the statement runs.
        let output = match to.format {
            Format::Table => write_table(client, to, submitted).await,
            _ => output::write(client, to, &submitted).await,
        };
        match output {
            Err(error @ SqlError::EndUnknown { .. }) => return Err(error),
            // Nobody wants the other rows, which may be gigabytes.
            Err(
                error @ (SqlError::Output(_)
                | SqlError::ReaderLeft
                | SqlError::RepeatedColumn { .. }),
            ) if classify(code).only_reads() => {
                let _ = client.cancel(&job).await;
                return Err(error);
            }
            _ => {}
        }
        let latest = client
            .poll(&job)
            .await
            .map_err(SqlError::end_unknown(&job))?;
        Ok((wait_for_end(client, &job, latest).await?, Some(output)))
    };
    let (statement, output) = match run_request(client, &body, wait, &mut interrupts, follow).await
    {
        Err(SqlError::ReaderLeft) => return Ok(()),
        ended => ended?,
    };
    if statement.state != StatementState::Succeeded {
        let statement = Box::new(statement);
        return Err(SqlError::Failed { statement });
    }
    let job = statement.job_id.clone();
    let result = statement.result.as_ref();
    let (rows, truncated) = result.map_or((0, false), |it| (it.row_count, it.truncated));
    let output = match output {
        Some(output) => output,
        None => tokio::select! {
            output = output::write(client, to, &statement) => output,
            () = interrupts.next() => return Err(SqlError::OutputInterrupted { job }),
        },
    };
    match output {
        Ok(()) | Err(SqlError::ReaderLeft) => {}
        Err(error) if statement.written.is_none() => return Err(error),
        // No row is missing, so a script can go on.
        Err(error) if rows == 0 && to.file().is_none() => tell(&format!(
            "libra: {job} has succeeded, and has no rows. Ignored: {error}"
        )),
        Err(error) => {
            return Err(SqlError::OutputOfWrite {
                job,
                source: Box::new(error),
            });
        }
    }
    if to.format == Format::Table {
        tell(&table::footer(&statement));
    }
    if truncated && arguments.max_rows != Some(rows) {
        return Err(SqlError::Truncated { job, rows });
    }
    if truncated {
        tell(&format!(
            "libra: {job} has more than the {rows} rows of --max-rows"
        ));
    }
    Ok(())
}

/// Writes the rows of a running statement. Shows its progress until the first rows arrive.
async fn write_table(
    client: &Client,
    to: &Destination,
    submitted: Statement,
) -> Result<(), SqlError> {
    let job = submitted.job_id.clone();
    let mut first_rows = std::pin::pin!(ResultStream::begin(client, &job, Format::Table));
    let rows = tokio::select! {
        rows = &mut first_rows => rows,
        ended = wait_for_end(client, &job, submitted) => {
            ended?;
            first_rows.await
        }
    };
    rows?.write_table(to).await
}

/// Submits a statement, passes it to `follow`, and returns the result of `follow`. Ctrl-C cancels the statement.
/// The submission waits up to `wait` seconds for the statement's end.
async fn run_request<T>(
    client: &Client,
    body: &SubmitRequest,
    wait: u32,
    interrupts: &mut Interrupts,
    follow: impl AsyncFnOnce(Statement) -> Result<T, SqlError>,
) -> Result<T, SqlError> {
    let mut submitting = std::pin::pin!(client.submit(body, wait));
    let (submitted, interrupted) = tokio::select! {
        submitted = &mut submitting => (submitted?, false),
        // After Ctrl-C, waits for the response to the submission, which contains the id for the cancellation.
        () = interrupts.next() => tokio::select! {
            submitted = &mut submitting => (submitted?, true),
            () = interrupts.next() => return Err(SqlError::Abandoned),
        },
    };
    let job = submitted.job_id.clone();
    if !interrupted {
        tokio::select! {
            followed = follow(submitted) => return followed,
            () = interrupts.next() => {}
        }
    }
    let statement = tokio::select! {
        statement = client.cancel(&job) => statement.map_err(SqlError::end_unknown(&job))?,
        () = interrupts.next() => return Err(SqlError::Abandoned),
    };
    Err(match statement.state {
        // The statement had succeeded before the cancellation, so only the output of its rows was interrupted.
        StatementState::Succeeded => SqlError::OutputInterrupted { job },
        _ => SqlError::Interrupted { job },
    })
}

/// Receives each Ctrl-C.
struct Interrupts(Option<Signal>);

impl Interrupts {
    /// Installs a handler for Ctrl-C. If that fails, Ctrl-C ends the process as usual.
    fn listen() -> Self {
        Self(signal(SignalKind::interrupt()).ok())
    }

    async fn next(&mut self) {
        match &mut self.0 {
            Some(signal) => {
                signal.recv().await;
            }
            None => std::future::pending().await,
        }
    }
}

/// Polls the statement until its end, and shows its progress.
async fn wait_for_end(
    client: &Client,
    job: &str,
    mut statement: Statement,
) -> Result<Statement, SqlError> {
    let progress = Progress::new();
    let mut has_warned = false;
    while !statement.state.has_ended() {
        // Without a terminal there is no progress line, and this wait lasts until an operator acts.
        let defect = statement
            .waiting_for
            .as_ref()
            .and_then(|it| it.message.as_ref());
        if let Some(defect) = defect.filter(|_| !has_warned) {
            has_warned = true;
            progress
                .bar
                .suspend(|| tell(&format!("{job} waits. {defect}")));
        }
        let others = if progress.is_visible() && statement.state == StatementState::Queued {
            client.running_summary().await
        } else {
            None
        };
        progress.show(&statement, others.as_deref());
        statement = client.poll(job).await.map_err(SqlError::end_unknown(job))?;
    }
    Ok(statement)
}

/// Shows the progress of a statement, if standard error is a terminal.
struct Progress {
    bar: ProgressBar,
}

impl Progress {
    fn new() -> Self {
        let bar = ProgressBar::new_spinner();
        let template = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
        bar.set_style(template.unwrap_or_else(|_| ProgressStyle::default_spinner()));
        bar.enable_steady_tick(Duration::from_millis(120));
        Self { bar }
    }

    fn is_visible(&self) -> bool {
        !self.bar.is_hidden()
    }

    fn show(&self, statement: &Statement, others: Option<&str>) {
        self.bar.set_message(progress_text(statement, others));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}

/// Describes the progress of a statement. `others` = a summary of the running statements, shown while `statement` is
/// queued.
fn progress_text(statement: &Statement, others: Option<&str>) -> String {
    let mut line = format!("{} {}", statement.job_id, json_name(statement.state));
    if let Some(progress) = statement.progress {
        let (done, all) = (progress.completed_tasks, progress.total_tasks);
        line.push_str(&format!(", {done} of {all} tasks"));
    }
    if let Some(waiting_for) = &statement.waiting_for {
        line.push_str(&format!(", waits for {}", waits_for(waiting_for)));
    }
    if let Some(others) = others {
        line.push_str(&format!("; {others}"));
    }
    if statement.reconnecting == Some(true) {
        line.push_str(", reconnecting to Spark");
    }
    line
}

#[cfg(test)]
mod tests {
    use libra_api::WaitingFor;
    use libra_proto::admin::WaitReason;
    use libra_proto::registry::StatementRecord;
    use libra_proto::types::NodeId;

    use super::*;

    #[test]
    fn a_file_may_be_utf_8_or_utf_16() {
        let bytes = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}SELECT 'ä'".encode_utf16().flat_map(unit).collect()
        };
        for read in [
            decode("\u{feff}SELECT 'ä'".as_bytes()),
            decode(&bytes(u16::to_le_bytes)),
            decode(&bytes(u16::to_be_bytes)),
        ] {
            assert_eq!(split(&read.unwrap()).all(), ["SELECT 'ä'"]);
        }
        assert!(decode(b"SELECT '\xE4'").is_err());
        assert!(decode(b"\xFF\xFES").is_err());
    }

    #[test]
    fn unquoted_sql_or_a_file_path_is_rejected_with_a_hint() {
        let statements = |text: &str, rest: &[&str]| {
            let rest: Vec<String> = rest.iter().map(|it| (*it).to_owned()).collect();
            statements_of(text, &rest).map_err(|error| error.to_string())
        };
        assert_eq!(statements("SELECT 1; SELECT 2", &[]).unwrap().len(), 2);
        let unquoted = statements("SELECT", &["1"]).unwrap_err();
        assert!(unquoted.contains("libra sql \"SELECT 1\""), "{unquoted}");
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().display().to_string();
        let named = statements(&path, &[]).unwrap_err();
        assert!(named.contains(&format!("--file {path}")), "{named}");
    }

    #[test]
    fn the_progress_line_describes_the_current_state_of_the_statement() {
        let mut statement = Statement::of(&StatementRecord::default(), NodeId(1));
        statement.state = StatementState::Queued;
        assert_eq!(progress_text(&statement, None), "job-0 queued");
        statement.waiting_for = Some(WaitingFor {
            reason: WaitReason::Slot,
            message: None,
            ahead: 3,
            table: None,
            job_ids: Vec::new(),
        });
        assert_eq!(
            progress_text(&statement, Some("6 run, all of pool etl")),
            "job-0 queued, waits for slot, 3 ahead; 6 run, all of pool etl"
        );
        statement.state = StatementState::Running;
        statement.waiting_for = Some(WaitingFor {
            reason: WaitReason::SparkBusy,
            message: None,
            ahead: 2,
            table: None,
            job_ids: vec!["job-4".to_owned(), "job-7".to_owned()],
        });
        assert_eq!(
            progress_text(&statement, None),
            "job-0 running, waits for spark-busy with job-4, job-7"
        );
        statement.waiting_for = None;
        statement.reconnecting = Some(true);
        statement.progress = Some(libra_api::Progress {
            completed_tasks: 3,
            total_tasks: 8,
        });
        assert_eq!(
            progress_text(&statement, None),
            "job-0 running, 3 of 8 tasks, reconnecting to Spark"
        );
        statement.reconnecting = None;
        statement.waiting_for = Some(WaitingFor {
            reason: WaitReason::Table,
            message: None,
            ahead: 1,
            table: Some("spark_catalog.default.t".to_owned()),
            job_ids: vec!["job-7".to_owned()],
        });
        assert_eq!(
            progress_text(&statement, None),
            "job-0 running, 3 of 8 tasks, waits for table spark_catalog.default.t, in use by job-7"
        );
    }
}
