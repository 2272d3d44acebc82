//! Writes the bytes of one result to standard output, a pager or a file.

use std::io::{self, Write as _};
use std::process::{Child, Command, Stdio};

use console::Term;
use indicatif::{ProgressBar, ProgressStyle};

use super::destination::Destination;
use super::error::SqlError;

/// Options of `less`, unless `LESS` is set: do not fold long lines (S), and do not clear the screen at the end (X).
const LESS_OPTIONS: &str = "SX";
/// Number of lines that the terminal shows below the rows: the table's border, the footer and the prompt.
const LINES_BELOW: usize = 3;

pub(super) struct Sink<'a> {
    destination: &'a Destination,
    /// The rows on the terminal, for a pager that may open later. `None` if none will.
    on_screen: Option<String>,
    pager: Option<Child>,
    /// Counts the bytes on standard error, if that is a terminal and the rows go elsewhere.
    progress: ProgressBar,
}

impl<'a> Sink<'a> {
    pub(super) fn of(destination: &'a Destination) -> Self {
        // In a pipe, the next program may write to the same terminal.
        let is_shown = destination.file().is_some() || is_redirected_to_file();
        let progress = if is_shown {
            ProgressBar::no_length()
        } else {
            ProgressBar::hidden()
        };
        let style =
            ProgressStyle::with_template("{spinner} {bytes} written, {bytes_per_sec} ({elapsed})");
        Self {
            destination,
            on_screen: destination.is_terminal().then(String::new),
            pager: None,
            progress: progress
                .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner())),
        }
    }

    /// Writes lines of a table. Once they do not fit on the terminal, a pager gets the table from its beginning. It opens
    /// no earlier, because it would take the keys that the user types ahead.
    pub(super) async fn write_rows(&mut self, text: &str) -> Result<(), SqlError> {
        if let Some(mut table) = self.on_screen.take() {
            table.push_str(text);
            if table.lines().count() + LINES_BELOW <= usize::from(Term::stdout().size().0) {
                self.on_screen = Some(table);
            } else if let Some(pager) = pager() {
                self.pager = Some(pager);
                return self.write(table.as_bytes()).await;
            }
        }
        self.write(text.as_bytes()).await
    }

    /// Writes `bytes`. Yields to other tasks first, so that Ctrl-C is handled.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<(), SqlError> {
        tokio::task::yield_now().await;
        self.progress.inc(bytes.len() as u64);
        let pager = self.pager.as_mut().and_then(|pager| pager.stdin.as_mut());
        let written = match (pager, self.destination.file()) {
            (Some(pager), _) => match pager.write_all(bytes) {
                Err(e) if e.kind() == io::ErrorKind::BrokenPipe => {
                    return Err(SqlError::ReaderLeft);
                }
                written => written,
            },
            (None, Some(mut file)) => file.write_all(bytes),
            (None, None) => io::stdout().write_all(bytes),
        };
        written.map_err(SqlError::Output)
    }

    /// Flushes standard output, so that the text so far is visible.
    pub(super) fn flush(&self) -> Result<(), SqlError> {
        if self.pager.is_some() {
            return Ok(());
        }
        io::stdout().flush().map_err(SqlError::Output)
    }
}

impl Drop for Sink<'_> {
    /// Waits until the user closes the pager.
    fn drop(&mut self) {
        self.progress.finish_and_clear();
        if let Some(pager) = &mut self.pager {
            drop(pager.stdin.take());
            let _ = pager.wait();
        }
    }
}

fn is_redirected_to_file() -> bool {
    let status = rustix::fs::fstat(io::stdout());
    status.is_ok_and(|it| rustix::fs::FileType::from_raw_mode(it.st_mode).is_file())
}

/// Starts `$PAGER`, or `less` by default. `None` if `PAGER` is empty or the program is missing.
fn pager() -> Option<Child> {
    let command = std::env::var("PAGER").unwrap_or_else(|_| "less".to_owned());
    let mut words = command.split_whitespace();
    let mut pager = Command::new(words.next()?);
    pager.args(words).stdin(Stdio::piped());
    if std::env::var_os("LESS").is_none() {
        pager.env("LESS", LESS_OPTIONS);
    }
    pager.spawn().ok()
}
