//! Profiles of long statements. Spark forgets a plan after some time, and all plans when it restarts.

use libra_api::Profile;
use libra_proto::registry::StatementRecord;
use libra_proto::types::JobId;
use prost::Message as _;
use rusqlite::{OptionalExtension as _, params};

use super::store::{History, HistoryError, decode};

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
            let record = "SELECT record FROM records WHERE job = ?1";
            let record = transaction.query_row(record, [job.0], |row| row.get::<_, Vec<u8>>(0));
            if let Some(record) = record.optional()? {
                let record = StatementRecord {
                    profile: compressed,
                    ..decode(&record)?
                };
                let update = "UPDATE records SET record = ?2 WHERE job = ?1";
                transaction.execute(update, params![job.0, record.encode_to_vec()])?;
            }
            Ok(())
        })
        .await
    }
}

fn compress(profile: &Profile) -> std::io::Result<Vec<u8>> {
    zstd::encode_all(
        &serde_json::to_vec(profile)?[..],
        zstd::DEFAULT_COMPRESSION_LEVEL,
    )
}

/// The profile in a record of the history; `None` if it has none.
pub fn profile_of(record: &StatementRecord) -> Option<Profile> {
    let json = zstd::decode_all(&record.profile[..]).ok()?;
    serde_json::from_slice(&json).ok()
}
