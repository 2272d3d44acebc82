//! Profiles of long statements. Spark forgets a plan after some time, and all plans when it restarts.

use libra_api::Profile;
use libra_proto::registry::StatementRecord;
use libra_proto::types::JobId;

use super::store::{History, HistoryError, find_record, update_record};

/// Maximum size of a compressed profile, in bytes. Larger profiles are not kept.
const MAX_BYTES: usize = 64 << 10;

impl History {
    /// Adds the profile of a statement. Does nothing if the history does not have the statement.
    ///
    /// # Errors
    /// When the history's file cannot be used.
    pub async fn put_profile(&self, job: JobId, profile: &Profile) -> Result<(), HistoryError> {
        let compressed = compress(profile).ok();
        let Some(compressed) = compressed.filter(|it| it.len() <= MAX_BYTES) else {
            return Ok(());
        };
        self.change(move |transaction| {
            if let Some(mut record) = find_record(transaction, job.0)? {
                record.profile = compressed;
                update_record(transaction, &record)?;
            }
            Ok(())
        })
        .await
    }
}

pub(super) fn compress(document: &impl serde::Serialize) -> std::io::Result<Vec<u8>> {
    zstd::encode_all(
        &serde_json::to_vec(document)?[..],
        zstd::DEFAULT_COMPRESSION_LEVEL,
    )
}

/// The profile in a record of the history; `None` if it has none.
pub fn profile_of(record: &StatementRecord) -> Option<Profile> {
    let json = zstd::decode_all(&record.profile[..]).ok()?;
    serde_json::from_slice(&json).ok()
}
