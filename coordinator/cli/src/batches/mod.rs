//! `libra submit` and `libra batches`: programs that run once on Spark.
//!
//! - `submit`: uploads and runs a program, and follows it to its end. `uploads`: its files. `settings`: its Spark settings.
//! - `show`: the other commands, and how batches are printed.

mod settings;
mod show;
mod submit;
mod uploads;

pub(super) use show::BatchesArguments;
pub(super) use show::batches;
pub(super) use submit::SubmitArguments;
pub(super) use submit::submit;

use std::io::{self, Write as _};

use libra_api::Batch;
use reqwest::Method;
use thiserror::Error;

use super::calls::{CallError, Calls, OnRefused};
use super::credential::Unreadable;
use super::report::Failure;
use super::token::TokenError;
use super::{EXIT_FAILED, EXIT_USAGE};

/// Why a command has failed.
#[derive(Debug, Error)]
enum BatchError {
    #[error(transparent)]
    Call(#[from] CallError),
    #[error(transparent)]
    Token(#[from] TokenError),
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("{0}")]
    Argument(String),
    #[error("cannot write the output")]
    Output(#[from] io::Error),
}

impl From<BatchError> for Failure {
    fn from(error: BatchError) -> Self {
        let code = match error {
            BatchError::Token(_) | BatchError::Unreadable(_) | BatchError::Argument(_) => {
                EXIT_USAGE
            }
            BatchError::Call(_) | BatchError::Output(_) => EXIT_FAILED,
        };
        Self::new(code, &error)
    }
}

/// Reads a batch. Waits up to `wait` seconds for its end.
async fn read(calls: &Calls, id: &str, wait: u32) -> Result<Batch, CallError> {
    let path = format!("/api/v1/batches/{id}?wait={wait}");
    let request = || calls.request(Method::GET, &path);
    calls
        .json("waiting for the batch", OnRefused::Retry, request)
        .await
}

async fn cancel(calls: &Calls, id: &str) -> Result<Batch, CallError> {
    let path = format!("/api/v1/batches/{id}/cancel");
    let request = || calls.request(Method::POST, &path);
    calls.json("cancelling", OnRefused::Retry, request).await
}

/// Writes a batch's log to standard output. If `follows` is set, keeps writing until the batch has ended. After a
/// broken connection, the log continues at the same byte.
async fn write_log(
    calls: &Calls,
    id: &str,
    attempt: Option<u32>,
    follows: bool,
) -> Result<(), BatchError> {
    let mut from = 0;
    let only = attempt
        .map(|it| format!("&attempt={it}"))
        .unwrap_or_default();
    loop {
        let path = format!("/api/v1/batches/{id}/log?from={from}&follow={follows}{only}");
        let request = || calls.request(Method::GET, &path);
        let mut log = calls
            .send("reading the log", OnRefused::Retry, request)
            .await?;
        let is_complete = loop {
            match log.chunk().await {
                Ok(Some(part)) => {
                    from += part.len();
                    let mut out = io::stdout().lock();
                    out.write_all(&part)?;
                    out.flush()?;
                }
                Ok(None) => break true,
                Err(_) => break false,
            }
        };
        if !is_complete {
            continue;
        }
        // A coordinator that shuts down ends the log early.
        let batch = read(calls, id, 0).await?;
        let runs =
            |attempt| attempt == batch.attempts && batch.state == libra_api::BatchState::Running;
        let has_ended = attempt.map_or(batch.state.has_ended(), |it| !runs(it));
        let log = batch.log.filter(|_| has_ended && attempt.is_none());
        if log.is_some_and(|log| (from as u64) < log.length) || (follows && !has_ended) {
            continue;
        }
        if log.is_some_and(|log| log.truncated) {
            crate::tell("the log ends here: the output was longer than libra.batches.log-bytes");
        }
        return Ok(());
    }
}
