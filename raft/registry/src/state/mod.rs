//! The state of the registry: its records, and the indexes that are derived from them.

pub(crate) mod batch_index;
mod idempotency;
mod index_maps;
pub(crate) mod indexes;
pub(crate) mod lost_state;
pub(crate) mod reads;
pub(crate) mod records;
pub(crate) mod session_kinds;
pub(crate) mod snapshot;
#[cfg(any(test, feature = "simulation"))]
mod testing;
pub(crate) mod update;

use libra_proto::types::FIRST_LEVEL;

use indexes::Indexes;
use records::{FEATURE_LEVEL, Records};

/// The replicated registry.
///
/// A clone shares the records of sessions, statements and requests with the original. All other records are copied,
/// but they are small.
#[derive(Debug, Clone)]
pub struct Registry {
    pub(crate) records: Records,
    pub(crate) index: Indexes,
    /// The newest feature level that this build knows. This field is not part of the replicated state.
    pub(crate) known_level: u32,
    /// Registry time and log index of the last change of settings, pools, grants or users. This field is not part of
    /// the replicated state. After a snapshot is restored, the field holds the snapshot's position.
    pub(crate) settings_changed_at: (u64, u64),
}

impl Default for Registry {
    fn default() -> Self {
        Self {
            records: Records {
                feature_level: FIRST_LEVEL,
                ..Records::default()
            },
            index: Indexes::default(),
            known_level: FEATURE_LEVEL,
            settings_changed_at: (0, 0),
        }
    }
}
