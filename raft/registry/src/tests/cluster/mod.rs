//! Tests of setups, backups and snapshots.

pub(super) mod restores;
mod setup;
mod snapshots;
