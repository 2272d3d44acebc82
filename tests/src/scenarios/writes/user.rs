//! A user: a process that runs `client.py` with unmodified clients.

use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use super::places::Place;
use crate::harness::{Cluster, Libra, pyspark};

const SCRIPT: &str = include_str!("client.py");
/// Time limit of a statement, including the time in which clients load their packages.
const ANSWER_WITHIN: Duration = Duration::from_secs(180);

/// A port of Libra.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Port {
    Rest,
    PySpark,
    Flight,
}

impl Port {
    pub(super) const ALL: [Self; 3] = [Self::Rest, Self::PySpark, Self::Flight];

    fn name(self) -> &'static str {
        match self {
            Self::Rest => "rest",
            Self::PySpark => "pyspark",
            Self::Flight => "flight",
        }
    }
}

pub(super) type Row = Vec<Value>;

/// How a statement has ended.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Answer {
    /// Success. Only queries have rows.
    Rows(Vec<Row>),
    Failed(String),
    /// Libra cannot know whether Spark has run the statement.
    Unknown(String),
}

/// The process of one user.
pub(super) struct User {
    pub(super) name: String,
    requests: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
    _process: Child,
    _script: NamedTempFile,
}

impl User {
    pub(super) fn open(name: &str, cluster: &Cluster, place: &Place) -> Result<Self> {
        let mut script = NamedTempFile::with_suffix(".py")?;
        script.write_all(SCRIPT.as_bytes())?;
        let ids = cluster.ids().into_iter();
        let nodes = ids.map(|id| cluster.node(id));
        let nodes: Vec<&Libra> = nodes.collect::<Result<_>>()?;
        let addresses = |address: fn(&Libra) -> String| {
            let all: Vec<String> = nodes.iter().map(|node| address(node)).collect();
            all.join(",")
        };
        let mut process = Command::from(pyspark()?)
            .arg(script.path())
            .args([name, place.pool, &place.address])
            .arg(addresses(|node| node.api.base().to_owned()))
            .arg(addresses(|node| format!("127.0.0.1:{}", node.connect())))
            .arg(addresses(|node| format!("127.0.0.1:{}", node.flight())))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let answers = process.stdout.take().context("no output")?;
        Ok(Self {
            name: name.to_owned(),
            requests: process.stdin.take().context("no input")?,
            answers: BufReader::new(answers).lines(),
            _process: process,
            _script: script,
        })
    }

    /// Runs a query and waits for its rows.
    ///
    /// # Errors
    /// If the client has ended or hangs.
    pub(super) async fn read(&mut self, port: Port, sql: &str) -> Result<Answer> {
        self.run(json!(["read", port.name(), sql])).await
    }

    /// Runs a statement that is not a query, and waits for its end.
    ///
    /// # Errors
    /// If the client has ended or hangs.
    pub(super) async fn write(&mut self, port: Port, sql: &str) -> Result<Answer> {
        self.run(json!(["write", port.name(), sql])).await
    }

    /// Runs statements that have to succeed.
    ///
    /// # Errors
    /// If a statement fails.
    pub(super) async fn write_all(&mut self, port: Port, statements: &[String]) -> Result<()> {
        for sql in statements {
            let answer = self.write(port, sql).await?;
            ensure!(
                matches!(answer, Answer::Rows(_)),
                "`{sql}` by {port:?} of {}: {answer:?}",
                self.name
            );
        }
        Ok(())
    }

    /// Runs an action of `client.py`: its name, and its arguments.
    ///
    /// # Errors
    /// If the client has ended or hangs.
    pub(super) async fn run(&mut self, action: Value) -> Result<Answer> {
        let name = &self.name;
        self.requests
            .write_all(format!("{action}\n").as_bytes())
            .await?;
        let line = timeout(ANSWER_WITHIN, self.answers.next_line()).await;
        let line = line.with_context(|| format!("no answer to {action} of {name}"))??;
        let Some(line) = line else {
            bail!("the client of {name} has ended at {action}");
        };
        Ok(serde_json::from_str(&line)?)
    }
}
