//! Spark servers and their groups.
//!
//! Commands: [`fixed_servers`], [`launched_servers`] and [`server_groups`]. Reads: [`reads`].

mod fixed_servers;
mod launched_servers;
pub(crate) mod reads;
mod server_groups;
