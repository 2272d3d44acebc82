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
use crate::arguments::{LoadArguments, LoadMode};
use crate::calls::{Calls, OnRefused};
use crate::report::Failure;
use crate::tell;

const EXTENSIONS: [&str; 6] = [".csv", ".tsv", ".json", ".jsonl", ".ndjson", ".parquet"];
const MAX_NAME_CHARACTERS: usize = 100;
const PART_BYTES: usize = 256 << 10;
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
    let url = arguments.url.base(&credential.certificates);
    let files = Calls::for_uploads(&url, &credential, "libra-sql", arguments.user.clone())?;
    let client = Client::new(
        &url,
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
    let result = if arguments.dry_run {
        load.show_types().await
    } else {
        load.write().await
    };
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
    async fn show_types(&mut self) -> Result<(), SqlError> {
        let query = query(self.name, LoadMode::Error, &self.arguments.columns);
        self.print_columns(&query).await?;
        tell(
            "nothing was written. A new table would have these types; an existing one keeps its own",
        );
        Ok(())
    }

    async fn write(&mut self) -> Result<(), SqlError> {
        let LoadArguments { table, columns, .. } = self.arguments;
        let mut mode = self.arguments.mode;
        loop {
            let (start, done) = match mode {
                LoadMode::Error => (format!("CREATE TABLE {table} AS"), "created"),
                LoadMode::Append => (format!("INSERT INTO {table} BY NAME"), "added rows to"),
                LoadMode::Overwrite => (
                    format!("INSERT OVERWRITE {table} BY NAME"),
                    "replaced the rows of",
                ),
            };
            let code = format!("{start} {}", query(self.name, mode, columns));
            let job = match self.run(code).await {
                Ok(ended) => ended.job_id,
                // Ctrl-C came too late.
                Err(SqlError::OutputInterrupted { job }) => job,
                Err(error) => {
                    match (mode, class_if_nothing_was_written(&error)) {
                        (
                            LoadMode::Append | LoadMode::Overwrite,
                            Some("TABLE_OR_VIEW_NOT_FOUND"),
                        ) => {
                            mode = LoadMode::Error;
                            continue;
                        }
                        (_, Some("TABLE_OR_VIEW_ALREADY_EXISTS")) => tell(&format!(
                            "libra: {table} exists. To change it, use --mode append or --mode overwrite"
                        )),
                        _ => {}
                    }
                    return Err(error);
                }
            };
            let file = self.arguments.file.display();
            tell(&format!("{done} the table {table} from {file} ({job})"));
            if matches!(mode, LoadMode::Error) {
                // The load has succeeded, so the exit code must be 0.
                if let Err(error) = self.print_columns(&format!("TABLE {table}")).await {
                    tell(&format!("libra: cannot show the types of {table}: {error}"));
                }
            } else if !columns.is_empty() {
                tell(&format!(
                    "libra: {table} has kept its own types, so --column had no effect"
                ));
            }
            return Ok(());
        }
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

/// The query that reads a staged file. Only a new table takes the declared columns.
fn query(name: &str, mode: LoadMode, columns: &[String]) -> String {
    let literal = |text: &String| format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"));
    let mut arguments = vec![format!("'{name}'")];
    match mode {
        LoadMode::Error => arguments.extend(columns.iter().map(literal)),
        LoadMode::Append => {}
        LoadMode::Overwrite => arguments.push("replace_all_rows => true".to_owned()),
    }
    format!("SELECT * FROM uploaded_file({})", arguments.join(", "))
}

fn class_if_nothing_was_written(error: &SqlError) -> Option<&str> {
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
    fn a_declared_column_cannot_end_its_literal() {
        let columns = [r"`it's\` INT".to_owned()];
        assert_eq!(
            query("staged~a.csv", LoadMode::Error, &columns),
            r"SELECT * FROM uploaded_file('staged~a.csv', '`it\'s\\` INT')"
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
        assert!(name("a.xlsx").unwrap_err().to_string().contains(".parquet"));
    }
}
