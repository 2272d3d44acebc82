//! The arguments of all commands except `libra admin`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use chrono::Utc;
use clap::{Args, Subcommand, ValueEnum};
use libra_api::{ALLOWED_TIMES, Timestamp, parse_time};
use libra_proto::types::JobId;
use serde_json::Value;

use super::admin::AdminArguments;
use super::batches::{BatchesArguments, SubmitArguments};
use super::credential::TlsArguments;
use super::output::OutputFormat;
use super::time::length;
use super::token::{LoginArguments, TokenArguments};
use super::url::RestUrls;

/// The commands that call a coordinator.
#[derive(Debug, Subcommand)]
pub enum ClientCommand {
    /// Runs SQL statements; without -e, --file or piped input it starts an interactive prompt.
    #[command(after_help = SQL_EXIT_CODES)]
    Sql(Box<SqlArguments>),
    /// Makes a table of a CSV, JSON or Parquet file on this machine.
    #[command(after_help = LOAD_EXIT_CODES)]
    Load(Box<LoadArguments>),
    /// Runs a jar or a Python file on Spark, shows its output, and ends with its exit code.
    #[command(after_help = SUBMIT_EXIT_CODES)]
    Submit(Box<SubmitArguments>),
    /// Shows and cancels batches: programs that `libra submit`, REST or Airflow have started.
    Batches(Box<BatchesArguments>),
    /// Shows pools, sessions and running statements live; press q to quit.
    Top(TopArguments),
    /// Shows why a statement is slow, and how to make it faster.
    Profile(ProfileArguments),
    /// Shows what statements have consumed in Spark, by user, group, pool or tag.
    Usage(UsageArguments),
    /// Checks the health of a coordinator: exit code 0 if it is healthy, 1 if not.
    Health(HealthArguments),
    /// Stores a token for the other commands, in a file that only you can read.
    Login(LoginArguments),
    /// Manages a cluster: nodes, sessions, statements, pools, events, backup, doctor.
    Admin(Box<AdminArguments>),
}

const SQL_EXIT_CODES: &str = "\
Exit codes:
  0    all statements succeeded, and all rows of queries were output
  1    a statement failed or was refused, and wrote no data; or the result of a query cannot be output
  2    wrong arguments
  4    a statement may have written data (`written: unknown`, or its outcome is unknown). Check before you repeat it
  5    a statement took effect, so do not repeat it. Either it failed with `written: yes`, or its rows cannot be
       output. After the last statement, that is only a warning, unless --require-complete or --output-file is given
  130  interrupted with Ctrl-C; the running statement is cancelled, unless it is too late
After an error, the remaining statements are not run. The earlier ones keep their effects.

On a terminal, long tables open in $PAGER (or less); PAGER= turns this off.";

const LOAD_EXIT_CODES: &str = "\
Examples:
  libra load cities.csv --table cities
  libra load march.parquet --table shop.orders --mode append

Exit codes:
  those of libra sql: 1 means that no table has changed, and 4 that the outcome is unknown";

const SUBMIT_EXIT_CODES: &str = "\
Examples:
  libra submit job.py -- 2026-12-01
  libra submit --class org.example.Job --pool etl --conf spark.executor.memory=4g job.jar

Exit codes:
  the program's exit code; 1 if that code is unknown or a request failed; 2 for wrong arguments
Ctrl-C cancels the batch.";

/// The whole command line, for tests.
#[cfg(test)]
#[derive(Debug, clap::Parser)]
#[command(name = "libra")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: ClientCommand,
}

/// The output format of results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// A table for people.
    Table,
    /// One JSON object: schema, rows, truncated.
    Json,
    /// One JSON object for each row, on a line of its own.
    Jsonl,
    /// RFC 4180, with a header line.
    Csv,
    /// One Arrow IPC stream.
    Arrow,
    /// An Excel workbook.
    Xlsx,
}

#[derive(Debug, Args)]
pub struct SqlArguments {
    /// Statements to run, in quotes and separated by semicolons; the same as -e.
    #[arg(value_name = "SQL", conflicts_with_all = ["execute", "file"])]
    pub(super) statements: Option<String>,
    /// Further words on the command line. They mean that the statement was not in quotes, which is an error.
    #[arg(hide = true)]
    pub(super) unquoted: Vec<String>,
    /// Statements to run, separated by semicolons; may be given several times.
    #[arg(short = 'e', long, value_name = "SQL", conflicts_with = "file")]
    pub(super) execute: Vec<String>,
    /// A file of SQL statements.
    #[arg(short = 'f', long, value_name = "FILE")]
    pub(super) file: Option<PathBuf>,
    /// Values for `?` or `:name` in the statements, as JSON: '[1, "x"]' or '{"name": 1}'.
    #[arg(long, value_name = "JSON", value_parser = json)]
    pub(super) parameters: Option<Value>,
    /// The session that runs the statements [default: a private session, which ends with this command].
    #[arg(long, value_name = "NAME")]
    pub(super) session: Option<String>,
    /// The pool that runs the statements [default: default].
    #[arg(long)]
    pub(super) pool: Option<String>,
    /// The user who runs the statements.
    #[arg(long)]
    pub(super) user: Option<String>,
    /// Cancels a statement after this many seconds, or a time such as 5m, queue time included.
    #[arg(long, value_name = "SECONDS", visible_alias = "timeout", value_parser = length)]
    pub(super) timeout_seconds: Option<Duration>,
    /// The output format of results [default: the extension of --output-file, or else table].
    #[arg(long, value_enum)]
    pub(super) format: Option<Format>,
    /// Writes the results to this file, and only if all statements succeed and all rows arrive.
    #[arg(long, value_name = "FILE")]
    pub(super) output_file: Option<PathBuf>,
    /// Cuts each result after this many rows [default: all rows].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_rows: Option<u64>,
    /// Exits with 5 also if the last statement is a write that has succeeded, but whose rows cannot be output.
    #[arg(long)]
    pub(super) require_complete: bool,
    /// Writes tables with one column a line, for rows that are too wide.
    #[arg(short = 'x', long)]
    pub(super) expanded: bool,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    #[command(flatten)]
    pub(super) token: TokenArguments,
}

#[derive(Debug, Args)]
pub struct LoadArguments {
    /// The file: .csv, .tsv or .xlsx with a header, .json, .jsonl, .ndjson or .parquet.
    pub(super) file: PathBuf,
    /// The table, as in SQL. It is created if it does not exist.
    #[arg(long, value_name = "NAME")]
    pub(super) table: String,
    /// What to do if the table exists.
    #[arg(long, value_enum, default_value = "error")]
    pub(super) mode: LoadMode,
    /// The type of a column in a new table, such as 'price DECIMAL(10,2)'. Repeat it for more columns. The other types
    /// are inferred. Numbers are rounded only to a type that is named here, also in an existing table.
    #[arg(long = "column", value_name = "'NAME TYPE'")]
    pub(super) columns: Vec<String>,
    /// Checks the file and the table, and prints the types, but writes nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) reading: ReadingArguments,
    /// The pool that runs the load [default: default].
    #[arg(long)]
    pub(super) pool: Option<String>,
    /// The user who runs the load.
    #[arg(long)]
    pub(super) user: Option<String>,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    #[command(flatten)]
    pub(super) token: TokenArguments,
}

/// How `libra load` reads its file. Spark checks the values.
#[derive(Debug, Default, Args)]
pub(crate) struct ReadingArguments {
    /// The sheet of a workbook [default: the first].
    #[arg(long, value_name = "NAME")]
    pub(super) sheet: Option<String>,
    /// The encoding of a text without a byte order mark, such as windows-1252 [default: UTF-8].
    #[arg(long, value_name = "NAME")]
    pub(super) encoding: Option<String>,
    /// The character between the fields of a CSV file, or "tab".
    #[arg(long, value_name = "CHARACTER")]
    pub(super) separator: Option<String>,
    /// The decimal mark of the file's numbers.
    #[arg(long, value_name = "MARK", value_parser = [".", ","])]
    pub(super) decimal_mark: Option<String>,
    /// The pattern of the file's dates, such as dd/MM/yyyy.
    #[arg(long, value_name = "PATTERN")]
    pub(super) date_format: Option<String>,
    /// The number of lines above the header.
    #[arg(long, value_name = "N")]
    pub(super) skip_rows: Option<u32>,
    /// The number of rows at the end that are no data, such as totals.
    #[arg(long, value_name = "N")]
    pub(super) skip_last_rows: Option<u32>,
    /// A text that means NULL, such as n/a. Repeat it for more texts.
    #[arg(long = "null", value_name = "TEXT", allow_hyphen_values = true)]
    pub(super) null_texts: Vec<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum LoadMode {
    /// Fail, and leave the table as it is.
    Error,
    /// Add the rows.
    Append,
    /// Replace all rows, in all partitions. The table keeps its columns, grants and policies.
    Overwrite,
}

#[derive(Debug, Args)]
pub struct TopArguments {
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    /// The time between two updates, such as 5s.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = length)]
    pub(super) every: Duration,
    #[command(flatten)]
    pub(super) token: TokenArguments,
}

#[derive(Debug, Args)]
pub struct ProfileArguments {
    /// The id of the statement, such as job-17.
    pub(super) job: JobId,
    /// The output format. JSON and YAML also have the plan and the stages.
    #[arg(long, short, value_enum, default_value = "table")]
    pub(super) output: OutputFormat,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    #[command(flatten)]
    pub(super) token: TokenArguments,
}

#[derive(Debug, Args)]
pub struct UsageArguments {
    /// Groups the usage by this attribute.
    #[arg(long, value_enum, default_value = "user")]
    pub(super) by: UsageBy,
    /// The first day (UTC), such as 2026-12-01 or 30d [default: 13 months ago].
    #[arg(long, value_name = "DAY", value_parser = utc_time)]
    pub(super) since: Option<Timestamp>,
    /// The end day (UTC), which is not included.
    #[arg(long, value_name = "DAY", value_parser = utc_time)]
    pub(super) until: Option<Timestamp>,
    /// The output format: a table for people, JSON or YAML for programs.
    #[arg(long, short, value_enum, default_value = "table")]
    pub(super) output: OutputFormat,
    /// The REST address of any coordinator, or several with commas.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    #[command(flatten)]
    pub(super) token: TokenArguments,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum UsageBy {
    User,
    /// A user counts for each group that they are in now.
    Group,
    Pool,
    /// Each user of each pool. The rows of a pool add up to its total.
    #[value(name = "pool,user")]
    PoolAndUser,
    /// A statement counts for each of its tags.
    Tag,
}

#[derive(Debug, Args)]
pub struct HealthArguments {
    /// What to check.
    #[arg(long, value_enum, default_value = "readiness")]
    pub(super) probe: Probe,
    /// The REST address of the coordinator. Of several, the first that answers counts.
    #[arg(long, env = "LIBRA_URL", default_value = "http://127.0.0.1:8080")]
    pub(super) url: RestUrls,
    /// How long to wait for an answer, at most 60 s.
    #[arg(long, value_name = "SECONDS", default_value = "4", value_parser = up_to_a_minute)]
    pub(super) timeout_seconds: Duration,
    #[command(flatten)]
    pub(super) tls: TlsArguments,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Probe {
    /// Whether the process works; if not, restart it.
    Liveness,
    /// Whether the node accepts requests: it has joined its cluster, and there is a leader.
    Readiness,
    /// Whether Spark, the disk and the cluster work, as seen from this node.
    Whole,
}

/// Prepares the arguments of the process for clap. SQL that begins with a comment (`-- …`) looks like an option, so a
/// line break is put before it.
pub fn escape_sql_comments(
    arguments: impl Iterator<Item = OsString>,
) -> impl Iterator<Item = OsString> {
    arguments.map(|argument| {
        let is_sql = |text: &str| text.starts_with("--") && text.contains('\n');
        match argument.to_str() {
            Some(text) if is_sql(text) => format!("\n{text}").into(),
            Some(_) | None => argument,
        }
    })
}

fn up_to_a_minute(text: &str) -> Result<Duration, String> {
    let limit = Duration::from_secs(1)..=Duration::from_secs(60);
    let length = length(text).ok().filter(|length| limit.contains(length));
    length.ok_or_else(|| "allowed: a number of seconds from 1 to 60".to_owned())
}

fn utc_time(text: &str) -> Result<Timestamp, String> {
    parse_time(text, &Utc::now()).ok_or_else(|| format!("allowed: {ALLOWED_TIMES}"))
}

fn json(text: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| {
        format!("allowed: JSON such as '[1, \"x\"]' or '{{\"name\": 1}}' ({error})")
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    fn parsed(words: &[&str]) -> Result<SqlArguments, clap::Error> {
        let words = ["libra", "sql"].iter().chain(words).map(OsString::from);
        match Cli::try_parse_from(escape_sql_comments(words))?.command {
            ClientCommand::Sql(arguments) => Ok(*arguments),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn statements_may_begin_with_a_comment() {
        let text = "-- all rows\nSELECT 1";
        let given = parsed(&["-e", text, "--format", "csv"]).unwrap();
        assert_eq!(given.execute, [format!("\n{text}")]);
        let given = parsed(&["--session", "s", text, "-x"]).unwrap();
        assert_eq!(given.statements, Some(format!("\n{text}")));
        assert!(given.expanded);
        assert!(parsed(&["--formt", "csv"]).is_err(), "a misspelt option");
        assert!(parsed(&["SELECT 1", "-e", "SELECT 2"]).is_err());
    }

    #[test]
    fn duration_options_accept_plain_seconds_or_a_unit() {
        let timeout = |text| parsed(&["--timeout", text]).unwrap().timeout_seconds;
        assert_eq!(timeout("90"), Some(Duration::from_secs(90)));
        assert_eq!(timeout("5m"), Some(Duration::from_secs(300)));
        assert!(up_to_a_minute("61").is_err() && up_to_a_minute("4s").is_ok());
    }
}
