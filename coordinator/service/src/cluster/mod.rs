//! Use cases of operators: nodes, health, settings, events and backups.

pub(crate) mod backup;
pub(crate) mod diagnosis;
pub(crate) mod diagnostics;
pub(crate) mod events;
pub(crate) mod health;
pub(crate) mod leader_announcement;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod overview;
pub(crate) mod restore;
pub(crate) mod server_status;
pub(crate) mod settings;
#[cfg(test)]
mod settings_tests;
