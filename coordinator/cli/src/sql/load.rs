//! `libra load`: stages a file, runs an ordinary statement that reads it, and deletes the file.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::Duration;

use futures::TryStreamExt as _;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use libra_api::{Statement, StoredFile, SubmitRequest, Written};
use libra_proto::admin::StatementState;
use libra_proto::sql::{Kind, next_token, quoted};
use reqwest::{Body, Method, header};
use tokio_util::io::ReaderStream;
use uuid::Uuid;

use super::client::{Client, POLL_SECONDS, Session};
use super::error::SqlError;
use super::{Interrupts, exit_code, run_request, wait_for_end};
use crate::arguments::{Format, LoadArguments, LoadMode, ReadingArguments};
use crate::calls::{Calls, OnRefused};
use crate::report::Failure;
use crate::tell;

const EXTENSIONS: [&str; 7] = [
    ".csv", ".tsv", ".xlsx", ".json", ".jsonl", ".ndjson", ".parquet",
];
const MAX_NAME_CHARACTERS: usize = 100;
const PART_BYTES: usize = 256 << 10;
/// The first row of an EXPLAIN whose statement is not valid. The second row has the error.
const EXPLAIN_FAILED: &str = "Error occurred during query planning";
const DELETE_TIMEOUT: Duration = Duration::from_secs(10);

/// Loads a file into a table.
pub(crate) async fn load(arguments: LoadArguments) -> Result<(), Failure> {
    let result = Box::pin(stage_and_write(&arguments)).await;
    result.map_err(|error| Failure::new(exit_code(&error), &error))
}

async fn stage_and_write(arguments: &LoadArguments) -> Result<(), SqlError> {
    check_table(&arguments.table)?;
    let name = format!(
        "staged~{}~{}",
        Uuid::new_v4().simple(),
        plain_name(&arguments.file)?
    );
    let path = format!("/api/v1/files/{name}");
    let credential = arguments.token.credential()?;
    let coordinators = arguments.url.coordinators(&credential.certificates);
    let files = Calls::for_uploads(
        &coordinators,
        &credential,
        "libra-sql",
        arguments.user.clone(),
    )?;
    let client = Client::new(
        &coordinators,
        &credential,
        arguments.user.clone(),
        Session::new(None),
    )?;
    let mut interrupts = Interrupts::listen();
    tokio::select! {
        uploaded = upload(&files, &arguments.file, &path) => uploaded?,
        () = interrupts.next() => return Err(SqlError::UploadInterrupted),
    }
    let mut load = Load {
        client: &client,
        arguments,
        name: &name,
        interrupts,
    };
    let result = load.load().await;
    // A statement that may still run needs its file and its session. Both expire by themselves.
    if !matches!(result, Err(SqlError::EndUnknown { .. })) {
        let delete = files.send("deleting the staged file", OnRefused::Retry, || {
            files.request(Method::DELETE, &path)
        });
        let _ = tokio::time::timeout(DELETE_TIMEOUT, delete).await;
        client.close().await;
    }
    result
}

async fn upload(calls: &Calls, file: &Path, path: &str) -> Result<(), SqlError> {
    let from = file.display().to_string();
    if !file.is_file() {
        return Err(SqlError::Argument(format!("there is no file {from} here")));
    }
    let metadata = File::open(file).and_then(|it| it.metadata());
    let length = metadata
        .map_err(|source| SqlError::Input { from, source })?
        .len();
    let style =
        ProgressStyle::with_template("uploading {wide_bar} {bytes} of {total_bytes}, {eta} left");
    let bar = ProgressBar::new(length)
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        .with_finish(ProgressFinish::AndClear);
    let request = || {
        bar.reset();
        let bar = bar.clone();
        let parts = futures::stream::once(tokio::fs::File::open(file.to_owned()))
            .map_ok(|file| ReaderStream::with_capacity(file, PART_BYTES))
            .try_flatten()
            .inspect_ok(move |part| bar.inc(part.len() as u64));
        let put = calls.request(Method::PUT, path);
        put.header(header::CONTENT_LENGTH, length)
            .body(Body::wrap_stream(parts))
    };
    let _: StoredFile = calls.json("uploading", OnRefused::Fail, request).await?;
    Ok(())
}

/// The statements that read a staged file.
struct Load<'a> {
    client: &'a Client,
    arguments: &'a LoadArguments,
    /// The name of the staged file.
    name: &'a str,
    interrupts: Interrupts,
}

impl Load<'_> {
    async fn load(&mut self) -> Result<(), SqlError> {
        let LoadArguments { table, dry_run, .. } = self.arguments;
        let mut mode = self.arguments.mode;
        let job = loop {
            let error = match self.write(mode).await {
                Ok(job) => break job,
                Err(error) => error,
            };
            match (mode, class_if_nothing_was_written(&error)) {
                (LoadMode::Append | LoadMode::Overwrite, Some("TABLE_OR_VIEW_NOT_FOUND")) => {
                    mode = LoadMode::Error;
                    continue;
                }
                (_, Some("TABLE_OR_VIEW_ALREADY_EXISTS")) => tell(&format!(
                    "libra: {table} exists. To change it, use --mode append or --mode overwrite"
                )),
                _ => {}
            }
            return Err(error);
        };
        let file = self.arguments.file.display();
        let (done, would) = match mode {
            LoadMode::Error => ("created", "create"),
            LoadMode::Append => ("added rows to", "add rows to"),
            LoadMode::Overwrite => ("replaced the rows of", "replace the rows of"),
        };
        if !dry_run {
            tell(&format!("{done} the table {table} from {file} ({job})"));
        }
        let with_types = match (mode, dry_run) {
            (LoadMode::Error, true) => self.query(mode),
            (LoadMode::Append | LoadMode::Overwrite, false) => return Ok(()),
            _ => format!("TABLE {table}"),
        };
        // The load has succeeded, so the exit code must be 0.
        if let Err(error) = self.print_columns(&with_types).await {
            tell(&format!("libra: cannot show the types of {table}: {error}"));
        }
        if *dry_run {
            tell(&format!(
                "nothing was written. The load would {would} the table {table}"
            ));
        }
        Ok(())
    }

    /// Runs the statement of a mode, prints its notes, and returns its id. A dry run only explains the statement, which
    /// reads the whole file and checks the table and the privileges.
    async fn write(&mut self, mode: LoadMode) -> Result<String, SqlError> {
        let LoadArguments { table, dry_run, .. } = self.arguments;
        let start = match mode {
            LoadMode::Error => format!("CREATE TABLE {table} AS"),
            LoadMode::Append => format!("INSERT INTO {table} BY NAME"),
            LoadMode::Overwrite => format!("INSERT OVERWRITE {table} BY NAME"),
        };
        let explain = if *dry_run { "EXPLAIN " } else { "" };
        let ended = match self
            .run(format!("{explain}{start} {}", self.query(mode)))
            .await
        {
            // Ctrl-C came too late.
            Err(SqlError::OutputInterrupted { job }) if !dry_run => return Ok(job),
            ended => ended?,
        };
        if *dry_run {
            let page = self.client.page(&ended.job_id, 0, 2, Format::Csv).await?;
            let rows: Vec<[String; 1]> =
                serde_json::from_str(page.rows.0.get()).unwrap_or_default();
            if let [[first], [error]] = rows.as_slice()
                && first.starts_with(EXPLAIN_FAILED)
            {
                return Err(SqlError::WouldFail(
                    error.lines().next().unwrap_or_default().to_owned(),
                ));
            }
        }
        for note in &ended.notes {
            tell(&format!("libra: {note}"));
        }
        Ok(ended.job_id)
    }

    fn query(&self, mode: LoadMode) -> String {
        query(
            self.name,
            mode,
            &self.arguments.columns,
            &self.arguments.reading,
        )
    }

    /// Prints a line for each column of a query, in the form that `--column` takes.
    async fn print_columns(&mut self, query: &str) -> Result<(), SqlError> {
        let ended = self.run(format!("{query} LIMIT 0")).await?;
        for column in ended.result.iter().flat_map(|result| &result.schema) {
            let is_plain = column
                .name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || it == '_');
            let name = if is_plain {
                column.name.clone()
            } else {
                quoted(&column.name)
            };
            // Errors are ignored: standard output may be closed.
            let _ = writeln!(io::stdout(), "{name} {}", column.kind);
        }
        Ok(())
    }

    /// Runs a statement to its end, and fails unless it succeeds.
    async fn run(&mut self, code: String) -> Result<Statement, SqlError> {
        let client = self.client;
        let body = SubmitRequest {
            pool: self.arguments.pool.clone(),
            ..SubmitRequest::sql(code)
        };
        let follow = async |it: Statement| wait_for_end(client, &it.job_id.clone(), it).await;
        let ended = run_request(client, &body, POLL_SECONDS, &mut self.interrupts, follow).await?;
        if ended.state == StatementState::Succeeded {
            return Ok(ended);
        }
        Err(SqlError::Failed {
            statement: Box::new(ended),
        })
    }
}

/// The query that reads a staged file.
fn query(name: &str, mode: LoadMode, columns: &[String], reading: &ReadingArguments) -> String {
    let literal = |text: &String| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"));
    let mut arguments = vec![format!("'{name}'")];
    arguments.extend(columns.iter().map(literal));
    let named = [
        ("sheet", reading.sheet.as_ref().map(literal)),
        ("encoding", reading.encoding.as_ref().map(literal)),
        ("separator", reading.separator.as_ref().map(literal)),
        ("decimal_mark", reading.decimal_mark.as_ref().map(literal)),
        ("date_format", reading.date_format.as_ref().map(literal)),
        ("skip_rows", reading.skip_rows.map(|it| it.to_string())),
        (
            "skip_last_rows",
            reading.skip_last_rows.map(|it| it.to_string()),
        ),
        (
            "replace_all_rows",
            matches!(mode, LoadMode::Overwrite).then(|| "true".to_owned()),
        ),
    ];
    let null_texts = reading
        .null_texts
        .iter()
        .map(|it| ("null_text", Some(literal(it))));
    let named = named.into_iter().chain(null_texts);
    arguments.extend(named.filter_map(|(key, value)| Some(format!("{key} => {}", value?))));
    format!("SELECT * FROM uploaded_file({})", arguments.join(", "))
}

fn class_if_nothing_was_written(error: &SqlError) -> Option<&str> {
    if let SqlError::WouldFail(message) = error {
        return Some(message.strip_prefix('[')?.split_once(']')?.0);
    }
    let SqlError::Failed { statement } = error else {
        return None;
    };
    let error = statement.error.as_ref()?;
    (statement.written == Some(Written::No)).then_some(error.error_class.as_str())
}

/// The file's name, in characters that need no escape in a URL or in SQL. Spark takes the format from its end.
fn plain_name(file: &Path) -> Result<String, SqlError> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let mut name = name.replace(
        |c: char| !c.is_ascii_alphanumeric() && !".-".contains(c),
        "_",
    );
    if !EXTENSIONS
        .iter()
        .any(|it| name.to_ascii_lowercase().ends_with(it))
    {
        let (file, allowed) = (file.display(), EXTENSIONS.join(", "));
        return Err(SqlError::Argument(format!(
            "the format of {file} is unknown; allowed: a name that ends with {allowed}"
        )));
    }
    Ok(name.split_off(name.len().saturating_sub(MAX_NAME_CHARACTERS)))
}

/// The name becomes part of a statement, so it must be nothing but a name.
fn check_table(table: &str) -> Result<(), SqlError> {
    let (mut at, mut needs_part) = (0, true);
    while let Some(token) = next_token(table, at).filter(|it| it.start == at) {
        let text = &table[at..token.end];
        let is_part = match token.kind {
            Kind::Word => !text.contains(':'),
            Kind::Quoted { closed } => closed && text.starts_with('`'),
            _ => false,
        };
        if !(if needs_part { is_part } else { text == "." }) {
            break;
        }
        (at, needs_part) = (token.end, !needs_part);
    }
    if at < table.len() || needs_part {
        return Err(SqlError::Argument(format!(
            "--table is \"{table}\"; allowed: a name such as orders, shop.orders or lake.`my-shop`.orders"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_of_a_load_must_be_only_a_name() {
        for table in ["t", "a.b.t_1", "`my shop`.`a.b`"] {
            assert!(check_table(table).is_ok(), "{table}");
        }
        for table in ["", "a.", ".a", "a b", "a-b", "t --", "`t", "'t'", "t;"] {
            assert!(check_table(table).is_err(), "{table}");
        }
    }

    #[test]
    fn an_argument_cannot_end_its_literal() {
        let columns = [r"`it's\` INT".to_owned()];
        let reading = ReadingArguments {
            null_texts: vec!["'".to_owned()],
            ..ReadingArguments::default()
        };
        assert_eq!(
            query("staged~a.csv", LoadMode::Error, &columns, &reading),
            r"SELECT * FROM uploaded_file('staged~a.csv', '`it\'s\\` INT', null_text => '\'')"
        );
    }

    #[test]
    fn the_staged_name_of_a_load_is_plain_and_keeps_its_extension() {
        let name = |file: &str| plain_name(Path::new(file));
        assert_eq!(name("/a/März's #1.CSV").unwrap(), "M_rz_s__1.CSV");
        assert_eq!(
            name(&format!("{}.csv", "ä".repeat(120))).unwrap(),
            format!("{}.csv", "_".repeat(96))
        );
        assert!(name("a.xls").unwrap_err().to_string().contains(".parquet"));
    }
}
