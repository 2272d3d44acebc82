//! A notebook: a process with unmodified PySpark that runs `notebook.py`, and its parsed output.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result, bail};
use serde::Deserialize;

use crate::harness::{GroupProcess, pyspark};

/// The program of notebooks. PySpark does not support `python -c`.
const SCRIPT: &str = include_str!("notebook.py");

/// One line of a notebook's output.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Line {
    Opened {
        session: String,
    },
    Begun {
        cell: String,
        marker: u64,
        begun: u64,
    },
    Ended {
        ended: u64,
        error: Option<String>,
        operations: Vec<String>,
        attached: usize,
        sent: usize,
        uploads: usize,
    },
    Stopped {
        #[serde(rename = "stopped")]
        _at: u64,
    },
}

/// A cell that has begun.
#[derive(Debug, Clone, Default)]
pub(super) struct Cell {
    /// Name of the function in the script.
    pub(super) kind: String,
    /// Number that occurs in the plan of this cell only.
    pub(super) marker: u64,
    pub(super) begun_ms: u64,
    /// `None` while the cell runs.
    pub(super) ended_ms: Option<u64>,
    pub(super) error: Option<String>,
    /// The ids of its operations in Spark.
    pub(super) operations: Vec<String>,
    /// Number of times that the client reattached to an operation.
    pub(super) attached: usize,
    /// Number of times that the client sent a plan again.
    pub(super) sent: usize,
    /// Number of uploads that the client began.
    pub(super) uploads: usize,
}

/// A notebook process and its cells.
#[derive(Debug)]
pub(super) struct Notebook {
    pub(super) process: GroupProcess,
    pub(super) cells: Vec<Cell>,
    /// Whether the notebook has ended normally.
    pub(super) has_stopped: bool,
    log: PathBuf,
    read: u64,
    session: String,
}

impl Notebook {
    /// Starts the process. It connects to the first of these ports that answers.
    pub(super) fn open(seed: u64, number: u32, ports: &[u16], folder: &Path) -> Result<Self> {
        let addresses = ports.iter().map(|port| format!("127.0.0.1:{port}"));
        let target = format!("ipv4:{}", addresses.collect::<Vec<_>>().join(","));
        // A copy for each notebook: another process may be reading its script right now.
        let script = folder.join(format!("notebook-{number}.py"));
        std::fs::write(&script, SCRIPT)?;
        let mut command = pyspark()?;
        let numbers = [u64::from(number), seed].map(|number| number.to_string());
        command
            .args([&script, Path::new(&target)])
            .args(numbers)
            .arg(folder)
            .env("USER", format!("notebook-{number}"));
        let log = folder.join(format!("notebook-{number}.log"));
        Ok(Self {
            process: GroupProcess::start("a notebook", command, &log)?,
            cells: Vec::new(),
            has_stopped: false,
            log,
            read: 0,
            session: String::new(),
        })
    }

    /// Id of the notebook's session.
    pub(super) fn session(&self) -> &str {
        &self.session
    }

    /// Whether the notebook has begun its first cell.
    ///
    /// # Errors
    /// If the process has ended. The error holds its output.
    pub(super) fn has_begun(&mut self) -> Result<bool> {
        self.read()?;
        if let Some(status) = self.process.exited()? {
            bail!("a notebook ended with {status}:\n{}", self.process.tail(40));
        }
        Ok(!self.cells.is_empty())
    }

    /// The cell that is running.
    pub(super) fn current(&self) -> Option<&Cell> {
        self.cells.last().filter(|cell| cell.ended_ms.is_none())
    }

    /// Reads new output.
    pub(super) fn read(&mut self) -> Result<()> {
        let mut log = File::open(&self.log)?;
        log.seek(SeekFrom::Start(self.read))?;
        let mut text = Vec::new();
        log.read_to_end(&mut text)?;
        // The last line may be incomplete.
        let whole = text.iter().rposition(|byte| *byte == b'\n');
        let whole = whole.map_or(0, |end| end + 1);
        self.read += whole as u64;
        for line in text[..whole].split(|byte| *byte == b'\n') {
            // Other lines are warnings of libraries.
            if line.starts_with(b"{") {
                let line = serde_json::from_slice(line);
                self.on_line(line.context("a line of a notebook")?);
            }
        }
        Ok(())
    }

    fn on_line(&mut self, line: Line) {
        match line {
            Line::Opened { session } => self.session = session,
            Line::Begun {
                cell,
                marker,
                begun,
            } => self.cells.push(Cell {
                kind: cell,
                marker,
                begun_ms: begun,
                ..Cell::default()
            }),
            Line::Ended {
                ended,
                error,
                operations,
                attached,
                sent,
                uploads,
            } => {
                if let Some(cell) = self.cells.last_mut() {
                    cell.ended_ms = Some(ended);
                    cell.error = error;
                    cell.operations = operations;
                    cell.attached = attached;
                    cell.sent = sent;
                    cell.uploads = uploads;
                }
            }
            Line::Stopped { .. } => self.has_stopped = true,
        }
    }
}

/// Milliseconds since the Unix epoch, as notebooks and coordinators count them.
pub(super) fn now_ms() -> Result<u64> {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?;
    Ok(u64::try_from(now.as_millis())?)
}
