//! Results that are too large to be stored. The client reads all rows while Spark sends them, and cannot read them
//! again.

use std::time::Duration;

use bytes::Bytes;
use futures::{TryStreamExt as _, stream};
use libra_front::Failure;
use libra_service::{OneTimeResult, ServiceError, StatementSnapshot};
use tokio::time::Instant;
use tonic::Status;

use super::call::Call;
use super::messages::{Messages, unframed};
use super::{months, status};

/// How long to wait for a statement's end after the download of its result was interrupted. The statement's error may
/// explain the interruption.
const END_TIMEOUT: Duration = Duration::from_secs(10);

impl Call {
    /// The schema of a result that is not stored, as an Arrow message.
    pub(super) async fn schema_once(
        &self,
        statement: &StatementSnapshot,
    ) -> Result<Bytes, ServiceError> {
        let (columns, schema) = self
            .services
            .results
            .columns_once(&self.caller, statement)
            .await?;
        if months::are_in(&columns) {
            months::readable_schema(&schema)
        } else {
            Ok(schema)
        }
    }

    /// All rows of a result that is not stored.
    pub(super) async fn read_once(
        &self,
        statement: &StatementSnapshot,
    ) -> Result<Messages, Failure> {
        let reading = self
            .services
            .results
            .read_once(&self.caller, statement)
            .await?;
        let has_months = months::are_in(&reading.columns());
        let (flight, job) = (self.clone(), statement.job());
        let access = self.access.clone();
        let messages = stream::try_unfold(reading, move |mut reading: OneTimeResult| {
            let (flight, access) = (flight.clone(), access.clone());
            async move {
                match reading.next().await {
                    Ok(messages) => Ok(messages.map(|messages| (messages, reading))),
                    Err(error) => {
                        // If the statement has failed, the statement's error explains more than the download's error.
                        let until = Instant::now() + END_TIMEOUT;
                        let ended = flight
                            .services
                            .statements
                            .until_ended(job, None, until)
                            .await;
                        let failed = ended.ok().filter(|it| it.has_ended() && !it.has_result());
                        let failed = failed.map(|it| status::failed(&it.record));
                        Err(failed.unwrap_or_else(|| access.driver_status(error.into())))
                    }
                }
            }
        });
        let messages = messages.map_ok(|messages| {
            let messages = messages.iter().map(unframed).map(Ok::<_, Status>);
            stream::iter(messages.collect::<Vec<_>>())
        });
        let access = &self.access;
        let messages = access.stream_while_valid(access.has_submitted(job), messages.try_flatten());
        if has_months {
            Ok(months::readable(messages).await?)
        } else {
            Ok(messages)
        }
    }
}
