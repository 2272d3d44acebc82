//! Commands and reads for the cluster: its [`settings`], a change of its whole [`setup`], and the [`restore`] of a
//! backup, for which [`backup_records`] converts the records.

pub(crate) mod backup_records;
mod restore;
mod settings;
mod setup;
