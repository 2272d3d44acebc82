//! Sends Spark the staged files that a statement reads with `uploaded_file()`.
//!
//! Spark cannot call Libra, so the runner keeps asking which part Spark waits for. Only Spark knows the position. So the
//! next owner of the session continues a transfer, and a second attempt on another server starts it again.
//!
//! **Invariant:** a statement gets only files of its own user, and only those that its text names.

use std::convert::Infallible;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use tokio::time::sleep;

use super::runner::Runner;
use crate::failpoint;
use crate::spark::{FilePart, WantedPart};

/// The start of the names of uploaded files that are for statements, not for batches.
pub const STAGED_PREFIX: &str = "staged~";
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl Runner {
    pub(super) fn names_staged_file(&self) -> bool {
        self.statement.code.contains(STAGED_PREFIX)
    }

    /// Answers Spark's requests for files. Never returns.
    pub(super) async fn serve_files(&self) -> Infallible {
        if !self.names_staged_file() {
            return std::future::pending().await;
        }
        let (operation, mut part) = (&self.statement.operation_id, None);
        loop {
            match Box::pin(self.spark.exchange_file(operation, part.take())).await {
                Ok(Some(wanted)) => part = self.read_part(wanted).await,
                Ok(None) => {}
                Err(error) => {
                    tracing::debug!(job_id = %self.job(), %error, "cannot send a file to Spark");
                    sleep(RETRY_PAUSE).await;
                }
            }
        }
    }

    /// Reads the requested part. `None` if no replica answers now: Spark then asks again, until its own time limit.
    async fn read_part(&self, wanted: WantedPart) -> Option<FilePart> {
        let WantedPart { name, offset } = wanted;
        if offset > 0 {
            failpoint::hit("sending-file");
        }
        let is_named = name.starts_with(STAGED_PREFIX) && self.statement.code.contains(&name);
        let content = self
            .ports
            .registry
            .uploaded_file(&self.statement.user, &name);
        let mut part = FilePart {
            name,
            offset,
            ..FilePart::default()
        };
        let Some(content) = content.filter(|_| is_named) else {
            return Some(part);
        };
        if offset < content.length {
            let Some(data) = self.ports.results.read_upload(&content, offset).await else {
                sleep(RETRY_PAUSE).await;
                return None;
            };
            part.data = BASE64_STANDARD.encode(data);
        }
        part.length = content.length;
        part.sha256 = BASE64_STANDARD.encode(&content.sha256);
        Some(part)
    }
}
