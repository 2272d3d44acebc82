//! The destination of results: standard output or a pager.

use std::io::{self, IsTerminal as _, Write as _};
use std::process::{Child, Command, Stdio};

use console::Term;

use super::error::SqlError;

/// Options of `less`, unless `LESS` is set: do not fold long lines (S), and do not clear the screen at the end (X).
const LESS_OPTIONS: &str = "SX";

/// Writes the bytes of one result.
pub(super) struct Sink {
    pager: Option<Child>,
}

/// Result of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Written {
    All,
    /// The user has closed the pager, so that nothing more can be written.
    ReaderLeft,
}

impl Sink {
    pub(super) fn stdout() -> Self {
        Self { pager: None }
    }

    /// Returns the destination for a table of `lines` lines: a pager if the table does not fit on the terminal, else
    /// standard output.
    pub(super) fn for_table(lines: usize) -> Self {
        let height = Term::stdout().size().0;
        let is_long = io::stdout().is_terminal() && lines > usize::from(height);
        Self {
            pager: is_long.then(pager).flatten(),
        }
    }

    /// Writes `bytes`. Yields to other tasks first, so that Ctrl-C is handled.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<Written, SqlError> {
        tokio::task::yield_now().await;
        let pager = self.pager.as_mut().and_then(|pager| pager.stdin.as_mut());
        match pager {
            Some(pager) => match pager.write_all(bytes) {
                Err(e) if e.kind() == io::ErrorKind::BrokenPipe => Ok(Written::ReaderLeft),
                written => written.map(|()| Written::All).map_err(SqlError::Output),
            },
            None => {
                let written = io::stdout().write_all(bytes);
                written.map(|()| Written::All).map_err(SqlError::Output)
            }
        }
    }

    /// Flushes standard output, so that the text so far is visible.
    pub(super) fn flush(&self) -> Result<(), SqlError> {
        if self.pager.is_some() {
            return Ok(());
        }
        io::stdout().flush().map_err(SqlError::Output)
    }
}

impl Drop for Sink {
    /// Waits until the user closes the pager.
    fn drop(&mut self) {
        if let Some(pager) = &mut self.pager {
            drop(pager.stdin.take());
            let _ = pager.wait();
        }
    }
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
