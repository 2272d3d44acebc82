//! The argument of the plug-in's call `probe`.

use libra_proto::types::CacheRequest;
use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ProbeRequest {
    pub(super) user: String,
    pub(super) session: String,
    /// In Base64.
    pub(super) plan: String,
    pub(super) is_analysis: bool,
    pub(super) cache: Option<CacheRequest>,
}
