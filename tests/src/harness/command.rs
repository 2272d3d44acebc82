//! Runs the command `libra` as a user or script does, and captures exit code, standard output and
//! standard error.
//!
//! **Invariant:** every run has a time limit, and none inherits `LIBRA_*` variables from the test.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

use super::libra::{Libra, libra_binary};
use super::wait::until_some;

const ENDS_WITHIN: Duration = Duration::from_secs(60);
/// Time limit for a node to accept tokens. It does so after its first contact with the leader.
const TAKEN_WITHIN: Duration = Duration::from_secs(20);

/// Exit code and output of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandOutput {
    /// The exit code.
    pub code: i32,
    /// Standard output. On a terminal, it includes standard error.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl CommandOutput {
    /// Checks the exit code.
    ///
    /// # Errors
    /// If the exit code is another. The error holds the output.
    pub fn expect(self, code: i32) -> Result<Self> {
        if self.code != code {
            bail!(
                "exit code {}, not {code}: {}{}",
                self.code,
                self.out,
                self.err
            );
        }
        Ok(self)
    }

    /// Standard output as JSON, if the run succeeded.
    ///
    /// # Errors
    /// If the run failed, or the output is not JSON.
    pub fn json(self) -> Result<Value> {
        let ended = self.expect(0)?;
        serde_json::from_str(&ended.out).with_context(|| ended.out.clone())
    }
}

/// Runs `libra` with these arguments, without a terminal.
///
/// # Errors
/// If it does not end within a minute.
pub async fn libra<A: AsRef<str>>(arguments: &[A]) -> Result<CommandOutput> {
    let mut command = Command::new(libra_binary()?);
    command.args(arguments.iter().map(AsRef::as_ref));
    run(command, "").await
}

/// Runs `libra` on its own terminal of 80 columns, with `typed` as keyboard input. Needs script(1).
///
/// # Errors
/// If it does not end within a minute, or there is no script(1).
pub async fn libra_on_terminal<A: AsRef<str>>(
    arguments: &[A],
    typed: &str,
) -> Result<CommandOutput> {
    run(on_terminal(arguments, 40)?, typed).await
}

/// A command that runs `libra` on a terminal of 80 columns.
pub(super) fn on_terminal<A: AsRef<str>>(arguments: &[A], rows: u16) -> Result<Command> {
    let binary = libra_binary()?.display().to_string();
    let words = std::iter::once(binary.as_str()).chain(arguments.iter().map(AsRef::as_ref));
    let words: Vec<String> = words.map(|word| format!("'{word}'")).collect();
    let line = format!("stty cols 80 rows {rows}; exec {}", words.join(" "));
    let mut command = Command::new("script");
    command.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    command.env("TERM", "xterm");
    Ok(command)
}

/// Creates a token for `user` with the administrator's token `admin`. `ca` is the CA file of a node
/// with TLS.
///
/// # Errors
/// If the node does not accept the administrator's token in time.
pub async fn create_token(
    node: &Libra,
    admin: &str,
    user: &str,
    ca: Option<&Path>,
) -> Result<String> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, admin)?;
    let (endpoint, file) = (
        format!("127.0.0.1:{}", node.grpc()),
        file.path().display().to_string(),
    );
    let mut words = vec!["admin", "--endpoint", &endpoint, "--token-file", &file];
    let ca = ca.map(|ca| ca.display().to_string());
    if let Some(ca) = &ca {
        words.extend(["--ca", ca]);
    }
    words.extend(["tokens", "create", "--user"]);
    words.extend(user.split(' '));
    until_some(
        "the administrator's token to count",
        TAKEN_WITHIN,
        || async {
            let created = libra(&words).await?;
            let token = created.out.split_whitespace().last();
            Ok(token.filter(|_| created.code == 0).map(str::to_owned))
        },
    )
    .await
}

async fn run(mut command: Command, typed: &str) -> Result<CommandOutput> {
    for (key, _) in std::env::vars() {
        if key.starts_with("LIBRA_") {
            command.env_remove(key);
        }
    }
    let input = if typed.is_empty() {
        Stdio::null()
    } else {
        Stdio::piped()
    };
    let command_line = format!("{command:?}");
    let mut child = command
        .stdin(input)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| command_line.clone())?;
    // Keep the input open until the program ends. Otherwise the terminal would close.
    let mut keyboard = child.stdin.take();
    if let Some(keyboard) = &mut keyboard {
        keyboard.write_all(typed.as_bytes()).await?;
        keyboard.flush().await?;
    }
    let ended = timeout(ENDS_WITHIN, child.wait_with_output()).await;
    let ended = ended.with_context(|| format!("did not end: {command_line}"))??;
    drop(keyboard);
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
    Ok(CommandOutput {
        code: ended.status.code().context("ended by a signal")?,
        out: text(ended.stdout),
        err: text(ended.stderr),
    })
}
