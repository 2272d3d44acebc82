//! Reads the result of a statement while it runs.
//!
//! A response that has no rows for minutes is ended by a proxy, or by this client's own read timeout. A coordinator can
//! also restart. Then the download goes on after the statement's end.
//!
//! **Invariant:** each byte of the result is returned once.

use bytes::Bytes;
use libra_proto::admin::StatementState;
use reqwest::Response;
use xxhash_rust::xxh3::Xxh3;

use super::client::Client;
use super::error::SqlError;
use crate::arguments::Format;
use crate::calls::CallError;

pub(super) const READING: &str = "reading the result";
/// How many responses may break before the download fails.
const MAX_BREAKS: u32 = 3;

pub(super) struct Download<'a> {
    client: &'a Client,
    job: &'a str,
    format: Format,
    response: Option<Response>,
    breaks: u32,
    /// The bytes that were returned.
    returned: Prefix,
    /// Those of them that the present response has sent again. `None` once it has caught up.
    repeated: Option<Prefix>,
}

/// Length and hash of the beginning of a result.
#[derive(Default)]
struct Prefix {
    length: usize,
    hash: Box<Xxh3>,
}

impl Prefix {
    fn add(&mut self, bytes: &[u8]) {
        self.length += bytes.len();
        self.hash.update(bytes);
    }
}

impl<'a> Download<'a> {
    pub(super) fn new(client: &'a Client, job: &'a str, format: Format) -> Self {
        Self {
            client,
            job,
            format,
            response: None,
            breaks: 0,
            returned: Prefix::default(),
            repeated: None,
        }
    }

    /// The next bytes; `None` at the end. If the future is dropped, no bytes are lost.
    pub(super) async fn chunk(&mut self) -> Result<Option<Bytes>, SqlError> {
        loop {
            match self.read().await {
                Ok(Some(chunk)) => {
                    let chunk = self.without_repeated(chunk)?;
                    self.returned.add(&chunk);
                    if !chunk.is_empty() {
                        return Ok(Some(chunk));
                    }
                }
                Ok(None) if self.repeated.is_some() => return Err(self.changed()),
                Ok(None) => return Ok(None),
                Err(SqlError::Call(error)) if error.is_transient() && self.breaks < MAX_BREAKS => {
                    self.breaks += 1;
                    self.response = None;
                    self.repeated = (self.returned.length > 0).then(Prefix::default);
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn read(&mut self) -> Result<Option<Bytes>, SqlError> {
        let response = match &mut self.response {
            Some(response) => response,
            None => {
                if self.breaks > 0 {
                    self.until_succeeded().await?;
                }
                self.response
                    .insert(self.client.download(self.job, self.format).await?)
            }
        };
        let action = READING;
        let chunk = response.chunk().await;
        Ok(chunk.map_err(|source| CallError::Connection { action, source })?)
    }

    async fn until_succeeded(&self) -> Result<(), SqlError> {
        loop {
            let statement = Box::new(
                self.client
                    .poll(self.job)
                    .await
                    .map_err(SqlError::end_unknown(self.job))?,
            );
            if statement.state == StatementState::Succeeded {
                return Ok(());
            }
            if statement.state.has_ended() {
                return Err(SqlError::Failed { statement });
            }
        }
    }

    /// Checks the repeated bytes, because a query that has run again can have its rows in another order.
    fn without_repeated(&mut self, mut chunk: Bytes) -> Result<Bytes, SqlError> {
        if let Some(repeated) = &mut self.repeated {
            let missing = self.returned.length - repeated.length;
            repeated.add(&chunk.split_to(missing.min(chunk.len())));
            if repeated.length == self.returned.length {
                if repeated.hash.digest() != self.returned.hash.digest() {
                    return Err(self.changed());
                }
                self.repeated = None;
            }
        }
        Ok(chunk)
    }

    fn changed(&self) -> SqlError {
        SqlError::ResultChanged {
            job: self.job.to_owned(),
        }
    }
}
