//! Writes results to standard output.

use std::io::{self, IsTerminal as _};
use std::time::Duration;

use libra_api::{Column, ResultPage, Rows};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::time::timeout;

use super::client::Client;
use super::download::{Download, READING};
use super::error::SqlError;
use super::layout::{Layout, View, is_single_text};
use super::sink::{Sink, Written};
use crate::arguments::Format;
use crate::calls::CallError;

/// Number of rows that one request reads from a result.
const PAGE_ROWS: u64 = 1_000;
/// Number of lines that the terminal shows below the rows: the table's border, the footer and the prompt.
const LINES_BELOW: usize = 3;

/// Maximum number of rows that determine the widths of a table's columns.
const WIDTH_ROWS: usize = 1_000;
/// If no row arrives for this long, the rows received so far determine the widths of the columns.
const WIDTH_TIMEOUT: Duration = Duration::from_millis(100);

/// Writes the result of a statement.
pub(super) async fn write(
    client: &Client,
    format: Format,
    job: &str,
    expanded: bool,
) -> Result<(), SqlError> {
    match format {
        Format::Table => write_table(client, job, expanded).await,
        Format::Json => write_json(client, job).await,
        Format::Csv | Format::Arrow => download(client, job, format).await,
    }
}

fn view(expanded: bool) -> View {
    View {
        expanded,
        on_terminal: io::stdout().is_terminal(),
    }
}

/// Number of lines that `text` needs on the terminal. [`usize::MAX`] if more rows follow (`!is_complete`), so that the
/// output counts as too long for the terminal.
fn height(text: &str, is_complete: bool) -> usize {
    if is_complete {
        text.lines().count() + LINES_BELOW
    } else {
        usize::MAX
    }
}

async fn write_table(client: &Client, job: &str, expanded: bool) -> Result<(), SqlError> {
    let mut page = client.page(job, 0, PAGE_ROWS, Format::Table).await?;
    if page.schema.is_empty() {
        return Ok(());
    }
    let is_complete = page.next.is_none();
    let mut layout = Layout::new(&page.schema, &page.rows, is_complete, view(expanded));
    let mut text = layout.head(&page.schema) + &layout.rows(&page.rows);
    let mut sink = Sink::for_table(height(&text, is_complete));
    loop {
        if sink.write(text.as_bytes()).await? == Written::ReaderLeft {
            return Ok(());
        }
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
    pub(super) async fn begin(client: &'a Client, job: &'a str) -> Result<Self, SqlError> {
        let mut stream = Self {
            download: Download::new(client, job, Format::Table),
            rest: Vec::new(),
            first: String::new(),
        };
        stream.first = stream.next().await?.unwrap_or_default();
        Ok(stream)
    }

    /// The next complete lines; `None` at the end.
    async fn next(&mut self) -> Result<Option<String>, SqlError> {
        loop {
            if let Some(end) = self.rest.iter().rposition(|byte| *byte == b'\n') {
                let lines = self.rest.drain(..=end).collect::<Vec<_>>();
                return Ok(Some(String::from_utf8_lossy(&lines).into_owned()));
            }
            match self.download.chunk().await? {
                Some(chunk) => self.rest.extend_from_slice(&chunk),
                None => return Ok(None),
            }
        }
    }

    /// Writes rows as soon as they arrive. The first rows determine the widths of the columns.
    pub(super) async fn write_table(mut self, expanded: bool) -> Result<(), SqlError> {
        let first = std::mem::take(&mut self.first);
        let Some((columns, rows)) = first.split_once('\n') else {
            return Ok(());
        };
        let schema: Vec<Column> = parse(columns)?;
        let mut lines = rows.to_owned();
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
        let mut layout = Layout::new(&schema, &rows, has_ended, view(expanded));
        let mut text = layout.head(&schema) + &layout.rows(&rows);
        let mut sink = Sink::for_table(height(&text, has_ended));
        loop {
            if sink.write(text.as_bytes()).await? == Written::ReaderLeft {
                return Ok(());
            }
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

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, SqlError> {
    let action = READING;
    let parsed = serde_json::from_str(text);
    Ok(parsed.map_err(|source| CallError::InvalidResponse { action, source })?)
}

async fn write_json(client: &Client, job: &str) -> Result<(), SqlError> {
    let mut page = client.page(job, 0, PAGE_ROWS, Format::Json).await?;
    let schema =
        serde_json::to_string(&page.schema).map_err(|source| CallError::InvalidResponse {
            action: "writing the schema",
            source,
        })?;
    let mut sink = Sink::stdout();
    let truncated = page.truncated;
    let mut text = format!("{{\"schema\":{schema},\"truncated\":{truncated},\"rows\":[");
    let mut separator = "\n";
    loop {
        text.push_str(&json_rows(&page, &mut separator));
        sink.write(text.as_bytes()).await?;
        text.clear();
        let Some(next) = page.next else { break };
        page = client.page(job, next, PAGE_ROWS, Format::Json).await?;
    }
    sink.write(b"\n]}\n").await?;
    sink.flush()
}

/// Formats the rows of a page as JSON, one row per line. The values are copied unchanged from the response.
fn json_rows(page: &ResultPage, separator: &mut &str) -> String {
    let mut text = String::new();
    for row in page.rows.cells() {
        let cells: Vec<_> = row.into_iter().map(RawValue::get).collect();
        text.push_str(separator);
        text.push_str(&format!("[{}]", cells.join(",")));
        *separator = ",\n";
    }
    text
}

async fn download(client: &Client, job: &str, format: Format) -> Result<(), SqlError> {
    let mut sink = Sink::stdout();
    let mut download = Download::new(client, job, format);
    while let Some(chunk) = download.chunk().await? {
        sink.write(&chunk).await?;
    }
    sink.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_cells_keep_all_their_digits() {
        let text = r#"{"jobId": "job-1", "schema": [], "offset": 0, "rowCount": 2, "truncated": false,
            "rows": [[12345678901234567890, 0.1], [null, "x"]]}"#;
        let page: ResultPage = serde_json::from_str(text).unwrap();
        let mut separator = "";
        assert_eq!(
            json_rows(&page, &mut separator),
            "[12345678901234567890,0.1],\n[null,\"x\"]"
        );
        assert_eq!(separator, ",\n");
    }
}
