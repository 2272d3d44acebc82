//! Runs external programs to completion.
//!
//! **Invariant:** every run has a time limit, and an error holds the program's output.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;

const ENDED_WITHIN: Duration = Duration::from_secs(20);

/// Runs a program and returns its standard output.
///
/// # Errors
/// If it cannot be started, fails, or does not end in time.
pub(in super::super) async fn run(words: &[&str]) -> Result<String> {
    run_with(words, "").await
}

/// Like [`run`], with standard input.
///
/// # Errors
/// As [`run`].
pub(in super::super) async fn run_with(words: &[&str], input: &str) -> Result<String> {
    let command_line = words.join(" ");
    let (program, arguments) = words.split_first().context("no program")?;
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .with_context(|| command_line.clone())?;
    if let Some(mut stdin) = child.stdin.take() {
        // Writing fails if the program has ended. Its exit status shows why.
        let _ = stdin.write_all(input.as_bytes()).await;
    }
    let output = timeout(ENDED_WITHIN, child.wait_with_output())
        .await
        .with_context(|| format!("{command_line}: no end within {ENDED_WITHIN:?}"))??;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.success(),
        "{command_line}: {}: {}",
        output.status,
        stderr.trim()
    );
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether a program is on the `PATH`.
pub(in super::super) fn exists(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}
