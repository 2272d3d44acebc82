//! Runs a program on its own terminal, to send keys and read the screen. Needs script(1).
//!
//! **Invariant:** dropping the terminal ends the program, and every wait has a limit.

use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{Child, ChildStdin};
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use super::command::on_terminal;
use super::wait::until;

const TIMEOUT: Duration = Duration::from_secs(40);

/// A running program and its output.
#[derive(Debug)]
pub struct Terminal {
    child: Child,
    keyboard: ChildStdin,
    written: Arc<Mutex<Vec<u8>>>,
    /// Number of bytes of `written` that earlier calls have consumed.
    seen: usize,
    /// While a test holds this lock, the program's output is not read.
    reading: Arc<tokio::sync::Mutex<()>>,
}

impl Terminal {
    /// Starts `libra` with these arguments and environment variables, on 24 lines of 80 characters.
    ///
    /// # Errors
    /// If the program does not start.
    pub fn libra(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Self> {
        let mut child = on_terminal(arguments, 24)?
            .envs(variables.iter().copied())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("script(1) does not start")?;
        let keyboard = child.stdin.take().context("no keyboard")?;
        let mut screen = child.stdout.take().context("no screen")?;
        let written = Arc::<Mutex<Vec<u8>>>::default();
        let writing = Arc::clone(&written);
        let reading = Arc::<tokio::sync::Mutex<()>>::default();
        let reader = Arc::clone(&reading);
        tokio::spawn(async move {
            let mut bytes = vec![0; 1 << 16];
            while let Ok(length @ 1..) = screen.read(&mut bytes).await {
                writing
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .extend_from_slice(&bytes[..length]);
                drop(reader.lock().await);
            }
        });
        Ok(Self {
            child,
            keyboard,
            written,
            seen: 0,
            reading,
        })
    }

    /// Stops reading until the guard is dropped. A program with much output then blocks.
    pub async fn stop_reading(&self) -> OwnedMutexGuard<()> {
        Arc::clone(&self.reading).lock_owned().await
    }

    /// Sends key presses.
    ///
    /// # Errors
    /// If the program has ended.
    pub async fn press(&mut self, keys: &str) -> Result<()> {
        self.keyboard.write_all(keys.as_bytes()).await?;
        Ok(self.keyboard.flush().await?)
    }

    /// Waits until `text` is written. Returns the output between the previous match and this one.
    ///
    /// # Errors
    /// If it is not written in time. The error holds the output.
    pub async fn shows(&mut self, text: &str) -> Result<String> {
        let position_of_text = || {
            let written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
            let new = &written[self.seen..];
            let mut windows = new.windows(text.len());
            windows.position(|window| window == text.as_bytes())
        };
        let shown = until(text, TIMEOUT, || {
            let is_there = position_of_text().is_some();
            async move { Ok(is_there) }
        });
        shown.await.with_context(|| self.last_output())?;
        let length = position_of_text().unwrap_or_default();
        let before = self.written()[self.seen..self.seen + length].to_vec();
        self.seen += length + text.len();
        Ok(String::from_utf8_lossy(&before).into_owned())
    }

    /// Waits for the end of the program and returns its exit code.
    ///
    /// # Errors
    /// If it does not end in time. The error holds the last output.
    pub async fn ends(mut self) -> Result<Option<i32>> {
        let ended = timeout(TIMEOUT, self.child.wait()).await;
        Ok(ended.with_context(|| self.last_output())??.code())
    }

    fn written(&self) -> Vec<u8> {
        let written = self.written.lock();
        written.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The last output that no call has consumed.
    fn last_output(&self) -> String {
        let written = self.written();
        let from = self.seen.max(written.len().saturating_sub(2_000));
        format!(
            "on the screen: {:?}",
            String::from_utf8_lossy(&written[from..])
        )
    }
}
