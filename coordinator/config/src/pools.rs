//! The pools of a new cluster without an allocation file.

use libra_proto::registry::PoolRecord;

/// Name, weight and minShare of each default pool. All of these pools are FAIR, and have no limit for running
/// statements.
const DEFAULT_POOLS: [(&str, u32, u32); 4] = [
    ("default", 1, 2),
    ("high-priority", 3, 4),
    ("low-priority", 1, 1),
    ("interactive", 2, 2),
];

/// Returns the default pools.
pub fn default_pools() -> Vec<PoolRecord> {
    DEFAULT_POOLS
        .iter()
        .map(|(name, weight, min_share)| PoolRecord {
            weight: *weight,
            min_share: *min_share,
            ..PoolRecord::named(name)
        })
        .collect()
}
