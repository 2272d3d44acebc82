//! Real MCP clients, as processes that take one call on each line.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::{Instant, timeout};

pub(super) const KINDS: [&str; 5] = ["mcp", "openai-agents", "langchain", "npm-sdk", "npm-client"];
pub(super) const TIME_LIMIT: Duration = Duration::from_secs(180);
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/mcp");

/// Returns the directory of the clients.
pub(super) async fn install() -> Result<PathBuf> {
    let installed = Command::new(format!("{SOURCES}/install.sh"))
        .output()
        .await?;
    ensure!(
        installed.status.success(),
        "install.sh: {}",
        String::from_utf8_lossy(&installed.stderr)
    );
    Ok(String::from_utf8(installed.stdout)?.trim().into())
}

pub(super) struct Client {
    pub(super) kind: &'static str,
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Client {
    /// Connects, and checks the list of tools.
    pub(super) async fn start(
        kind: &'static str,
        directory: &Path,
        url: &str,
        token: &str,
    ) -> Result<Self> {
        let (program, script) = match kind.starts_with("npm") {
            true => ("node".into(), directory.join("client.mjs")),
            false => (
                directory.join("bin/python"),
                Path::new(SOURCES).join("client.py"),
            ),
        };
        let mut process = Command::new(program)
            .arg(script)
            .args([kind, url, token])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let answers = BufReader::new(process.stdout.take().context("no output")?).lines();
        let mut client = Self {
            kind,
            process,
            answers,
        };
        let tools = client.next_answer().await?;
        ensure!(
            tools == "query execute result cancel tables describe",
            "{kind} lists {tools}"
        );
        Ok(client)
    }

    /// Calls a tool once, and returns its text.
    pub(super) async fn call(&mut self, tool: &str, arguments: Value) -> Result<String> {
        let line = format!("{}\n", json!({"name": tool, "arguments": arguments}));
        self.process
            .stdin
            .as_mut()
            .context("no input")?
            .write_all(line.as_bytes())
            .await?;
        self.next_answer().await.context(line)
    }

    /// Calls a tool, and then `result` for as long as the answer says so. The last text must contain `expected`.
    pub(super) async fn finish(
        &mut self,
        tool: &str,
        arguments: Value,
        expected: &str,
    ) -> Result<String> {
        let (mut text, deadline) = (
            self.call(tool, arguments).await?,
            Instant::now() + TIME_LIMIT,
        );
        while text.contains("call result")
            && !text.contains(" succeeded")
            && Instant::now() < deadline
        {
            text = self
                .call("result", json!({"jobId": job_in(&text)?}))
                .await?;
        }
        ensure!(
            text.contains(expected),
            "{tool} of {} lacks {expected:?}: {text}",
            self.kind
        );
        Ok(text)
    }

    async fn next_answer(&mut self) -> Result<String> {
        let line = timeout(TIME_LIMIT, self.answers.next_line()).await??;
        Ok(serde_json::from_str(
            &line.with_context(|| format!("{} has ended", self.kind))?,
        )?)
    }
}

pub(super) fn job_in(text: &str) -> Result<&str> {
    text.split([' ', '.'])
        .find(|it| it.starts_with("job-"))
        .with_context(|| format!("no job in {text}"))
}
