//! Asks Libra's plug-in what the driver has logged for a statement.

use std::time::Duration;

use libra_proto::registry::{ErrorCause, StatementRecord};
use serde::{Deserialize, Serialize};

use super::client::Client;
use super::error::SparkError;
use super::plugin_protocol::{Call, StatementKey};

/// How long a call may take, retries included.
const CALL_LIMIT: Duration = Duration::from_secs(3);

/// The driver's last warnings and errors for one statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DriverLog {
    pub lines: Vec<DriverLogLine>,
    /// The number of earlier lines that were dropped.
    pub dropped_lines: u64,
    /// Why the server collects no logs. `None` if it does.
    pub problem: Option<String>,
}

/// One event of the driver's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DriverLogLine {
    pub at_ms: u64,
    pub level: String,
    pub logger: String,
    pub message: String,
    /// The exception of the event, and its causes.
    pub causes: Vec<ErrorCause>,
}

impl Client {
    /// The log of a statement, not yet redacted. `None` if Spark does not know the statement, or has no plug-in.
    ///
    /// # Errors
    /// When Spark gives no answer in time.
    pub async fn statement_log(
        &self,
        statement: &StatementRecord,
    ) -> Result<Option<DriverLog>, SparkError> {
        let call = Call::StatementLog(StatementKey {
            user: &statement.user,
            operation: &statement.operation_id,
        });
        Ok(self.call_plugin(call, CALL_LIMIT).await?.flatten())
    }
}
