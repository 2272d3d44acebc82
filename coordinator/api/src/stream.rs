//! The API type of streaming queries.

use libra_proto::registry::StreamProgress;
use serde::{Deserialize, Serialize};

use crate::Timestamp;

/// The last known progress of a streaming query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Stream {
    /// The name that `queryName` gave, or else the query's id in Spark.
    #[schema(example = "orders")]
    pub name: String,
    /// The number of the last completed micro-batch. It is -1 until the query has reported one.
    pub batch_id: i64,
    /// When the query last completed a micro-batch, or found no new input. Until then, this is its start time.
    pub last_progress_at: Timestamp,
    /// The rate at which rows arrived at that time.
    pub input_rows_per_second: f64,
    /// How far the query was behind its input at that time. Missing if its sources do not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<f64>,
}

impl From<&StreamProgress> for Stream {
    fn from(progress: &StreamProgress) -> Self {
        Self {
            name: progress.name.clone(),
            batch_id: progress.batch_id,
            last_progress_at: Timestamp::at(progress.last_progress_at_ms),
            input_rows_per_second: progress.input_rows_per_second(),
            lag_seconds: progress.lag_ms.map(|ms| ms as f64 / 1_000.0),
        }
    }
}
