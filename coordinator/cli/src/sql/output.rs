//! Writes a result in the format of its destination.

use std::collections::BTreeSet;
use std::time::Duration;

use libra_api::{Column, Rows, Statement};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::timeout;

use super::client::Client;
use super::destination::Destination;
use super::download::{Download, READING};
use super::error::SqlError;
use super::layout::{Layout, View, is_single_text};
use super::sink::Sink;
use crate::arguments::Format;
use crate::calls::CallError;

/// Number of rows that one request reads from a result.
const PAGE_ROWS: u64 = 1_000;

/// Maximum number of rows that determine the widths of a table's columns.
const WIDTH_ROWS: usize = 1_000;
/// If no row arrives for this long, the rows received so far determine the widths of the columns.
const WIDTH_TIMEOUT: Duration = Duration::from_millis(100);

/// Writes the result of a statement. A table or a workbook needs a statement that has succeeded.
pub(super) async fn write(
    client: &Client,
    to: &Destination,
    statement: &Statement,
) -> Result<(), SqlError> {
    let job = &statement.job_id;
    match to.format {
        Format::Table => write_table(client, to, job).await,
        Format::Json => write_json(client, to, job).await,
        Format::Jsonl => write_objects(client, to, job).await,
        Format::Csv | Format::Arrow => download(client, to, job).await,
        Format::Xlsx
            if statement
                .result
                .as_ref()
                .is_none_or(|it| it.schema.is_empty()) =>
        {
            Ok(())
        }
        Format::Xlsx => {
            to.begin_workbook(job)?;
            download(client, to, job).await
        }
    }
}

fn view(to: &Destination) -> View {
    View {
        expanded: to.expanded,
        on_terminal: to.is_terminal(),
    }
}

async fn write_table(client: &Client, to: &Destination, job: &str) -> Result<(), SqlError> {
    let mut page = client.page(job, 0, PAGE_ROWS, Format::Table).await?;
    if page.schema.is_empty() {
        return Ok(());
    }
    let is_complete = page.next.is_none();
    let mut layout = Layout::new(&page.schema, &page.rows, is_complete, view(to));
    let mut text = layout.head(&page.schema) + &layout.rows(&page.rows);
    let mut sink = Sink::of(to);
    loop {
        sink.write_rows(&text).await?;
        let Some(next) = page.next else { break };
        page = client.page(job, next, PAGE_ROWS, Format::Table).await?;
        text = layout.rows(&page.rows);
    }
    sink.write(layout.foot().as_bytes()).await?;
    sink.flush()
}

/// Streams the result of a running statement, as lines of JSON.
pub(super) struct ResultStream<'a> {
    download: Download<'a>,
    /// Received bytes of an incomplete line.
    rest: Vec<u8>,
    /// The first lines: the columns, then the rows that arrived together with the columns. Empty if the result has no
    /// columns.
    first: String,
}

impl<'a> ResultStream<'a> {
    /// Requests the result of a statement, and waits for the first rows.
    pub(super) async fn begin(
        client: &'a Client,
        job: &'a str,
        format: Format,
    ) -> Result<Self, SqlError> {
        let mut stream = Self {
            download: Download::new(client, job, format),
            rest: Vec::new(),
            first: String::new(),
        };
        stream.first = stream.next().await?.unwrap_or_default();
        Ok(stream)
    }

    /// The next complete lines; `None` at the end.
    async fn next(&mut self) -> Result<Option<String>, SqlError> {
        while let Some(chunk) = self.download.chunk().await? {
            let Some(end) = chunk.iter().rposition(|byte| *byte == b'\n') else {
                self.rest.extend_from_slice(&chunk);
                continue;
            };
            self.rest.extend_from_slice(&chunk[..=end]);
            let lines = std::mem::replace(&mut self.rest, chunk[end + 1..].to_vec());
            return Ok(Some(String::from_utf8_lossy(&lines).into_owned()));
        }
        Ok(None)
    }

    /// The line of the columns, and the first rows. Call this once.
    fn take_first(&mut self) -> (String, String) {
        let first = std::mem::take(&mut self.first);
        let (columns, rows) = first.split_once('\n').unwrap_or(("[]", ""));
        (columns.to_owned(), rows.to_owned())
    }

    /// Writes rows as soon as they arrive. The first rows determine the widths of the columns.
    pub(super) async fn write_table(mut self, to: &Destination) -> Result<(), SqlError> {
        let (columns, mut lines) = self.take_first();
        let schema: Vec<Column> = parse(&columns)?;
        if schema.is_empty() {
            return Ok(());
        }
        let mut has_ended = false;
        while !has_ended && lines.lines().count() < WIDTH_ROWS {
            let more = if is_single_text(&schema, &rows_of(&lines)?) {
                // A single text is shown without a table, but only if it is the only row. So wait, without a timeout,
                // to learn whether more rows follow.
                self.next().await
            } else {
                match timeout(WIDTH_TIMEOUT, self.next()).await {
                    Ok(more) => more,
                    Err(_) => break,
                }
            };
            let more = more?;
            has_ended = more.is_none();
            lines.push_str(&more.unwrap_or_default());
        }
        let rows = rows_of(&lines)?;
        let mut layout = Layout::new(&schema, &rows, has_ended, view(to));
        let mut text = layout.head(&schema) + &layout.rows(&rows);
        let mut sink = Sink::of(to);
        loop {
            sink.write_rows(&text).await?;
            sink.flush()?;
            let Some(lines) = self.next().await? else {
                break;
            };
            text = layout.rows(&rows_of(&lines)?);
        }
        sink.write(layout.foot().as_bytes()).await?;
        sink.flush()
    }
}

fn rows_of(lines: &str) -> Result<Rows, SqlError> {
    let rows: Vec<_> = lines.lines().collect();
    parse(&format!("[{}]", rows.join(",")))
}

fn parse<'a, T: Deserialize<'a>>(text: &'a str) -> Result<T, SqlError> {
    let action = READING;
    let parsed = serde_json::from_str(text);
    Ok(parsed.map_err(|source| CallError::InvalidResponse { action, source })?)
}

/// Writes one object, with a line for each row. The values are copied unchanged from the response.
async fn write_json(client: &Client, to: &Destination, job: &str) -> Result<(), SqlError> {
    let mut stream = ResultStream::begin(client, job, Format::Json).await?;
    let (schema, first) = stream.take_first();
    let mut sink = Sink::of(to);
    let mut text = format!("{{\"schema\":{schema},\"rows\":[");
    let (mut next, mut separator) = (Some(first), "\n");
    while let Some(lines) = next {
        for line in lines.lines() {
            text.extend([std::mem::replace(&mut separator, ",\n"), line]);
        }
        sink.write(text.as_bytes()).await?;
        text.clear();
        next = stream.next().await?;
    }
    let truncated = loop {
        let statement = client.poll(job).await.map_err(SqlError::end_unknown(job))?;
        if statement.state.has_ended() {
            break statement.result.is_some_and(|it| it.truncated);
        }
    };
    sink.write(format!("\n],\"truncated\":{truncated}}}\n").as_bytes())
        .await?;
    sink.flush()
}

/// Writes each row as an object whose keys are the names of the columns.
async fn write_objects(client: &Client, to: &Destination, job: &str) -> Result<(), SqlError> {
    let mut stream = ResultStream::begin(client, job, Format::Jsonl).await?;
    let (schema, first) = stream.take_first();
    let keys = keys_of(&parse::<Vec<Column>>(&schema)?)?;
    let mut sink = Sink::of(to);
    let mut next = Some(first);
    while let Some(lines) = next {
        sink.write(objects(&keys, &lines)?.as_bytes()).await?;
        next = stream.next().await?;
    }
    sink.flush()
}

/// The text before each value of an object.
fn keys_of(schema: &[Column]) -> Result<Vec<String>, SqlError> {
    let mut names = BTreeSet::new();
    let keys = schema.iter().map(|Column { name, .. }| {
        let before = if names.is_empty() { '{' } else { ',' };
        if !names.insert(name) {
            return Err(SqlError::RepeatedColumn { name: name.clone() });
        }
        Ok(format!(
            "{before}{}:",
            serde_json::Value::from(name.as_str())
        ))
    });
    keys.collect()
}

fn objects(keys: &[String], lines: &str) -> Result<String, SqlError> {
    let mut text = String::with_capacity(2 * lines.len());
    for line in lines.lines() {
        let values: Vec<&RawValue> = parse(line)?;
        for (key, value) in keys.iter().zip(values) {
            text.extend([key, value.get()]);
        }
        text.push_str("}\n");
    }
    Ok(text)
}

async fn download(client: &Client, to: &Destination, job: &str) -> Result<(), SqlError> {
    let mut sink = Sink::of(to);
    let mut download = Download::new(client, job, to.format);
    while let Some(chunk) = download.chunk().await? {
        sink.write(&chunk).await?;
    }
    sink.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_has_the_exact_values_and_needs_distinct_names() {
        let keys = |names: [&str; 2]| {
            let columns =
                names.map(|it| serde_json::json!({"name": it, "type": "string", "nullable": true}));
            keys_of(&serde_json::from_value::<Vec<Column>>(columns.into()).unwrap())
        };
        let text = objects(
            &keys(["a\"", "b"]).unwrap(),
            "[12345678901234567890.10,{\"x\":null}]\n",
        );
        assert_eq!(
            text.unwrap(),
            "{\"a\\\"\":12345678901234567890.10,\"b\":{\"x\":null}}\n"
        );
        assert!(matches!(
            keys(["a", "a"]),
            Err(SqlError::RepeatedColumn { .. })
        ));
    }
}
