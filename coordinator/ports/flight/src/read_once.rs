//! Results that are too large to be stored. The client reads all rows while Spark sends them, and cannot read them
//! again.

use std::time::Duration;

use futures::{TryStreamExt as _, stream};
use libra_service::{OneTimeResult, ServiceError, StatementSnapshot};
use libra_storage::Column;
use tokio::time::Instant;
use tonic::Status;

use super::call::Call;
use super::messages::{Messages, unframed};
use super::status;

/// How long to wait for a statement's end after the download of its result was interrupted. The statement's error may
/// explain the interruption.
const END_TIMEOUT: Duration = Duration::from_secs(10);

impl Call {
    /// The columns and all rows of a result that is not stored.
    pub(super) async fn read_once(
        &self,
        statement: &StatementSnapshot,
    ) -> Result<(Vec<Column>, Messages), ServiceError> {
        let reading = self
            .services
            .results
            .read_once(&self.caller, statement)
            .await?;
        let (call, job, columns) = (self.clone(), statement.job(), reading.columns());
        let messages = stream::try_unfold(reading, move |mut reading: OneTimeResult| {
            let call = call.clone();
            async move {
                match reading.next().await {
                    Ok(messages) => Ok(messages.map(|messages| (messages, reading))),
                    Err(error) => {
                        // If the statement has failed, the statement's error explains more than the download's error.
                        let until = Instant::now() + END_TIMEOUT;
                        let ended = call.services.statements.until_ended(job, None, until).await;
                        let failed = ended.ok().filter(|it| it.has_ended() && !it.has_result());
                        let failed = failed.map(|it| status::failed(&it.record));
                        Err(failed.unwrap_or_else(|| call.access.driver_status(error.into())))
                    }
                }
            }
        });
        let messages = messages.map_ok(|messages| {
            let messages = messages.iter().map(unframed).map(Ok::<_, Status>);
            stream::iter(messages.collect::<Vec<_>>())
        });
        Ok((columns, Box::pin(messages.try_flatten())))
    }
}
