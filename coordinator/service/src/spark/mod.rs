//! Spark servers and server groups, and what Libra asks them.

pub(crate) mod clients;
pub(crate) mod directory;
pub(crate) mod drivers;
pub(crate) mod group_load;
pub(crate) mod guarantees;
pub(crate) mod names;
pub(crate) mod operations;
pub(crate) mod placement;
pub(crate) mod plugin_state;
pub(crate) mod scaling;
pub(crate) mod server_commands;
pub(crate) mod server_groups;
pub(crate) mod tickets;
