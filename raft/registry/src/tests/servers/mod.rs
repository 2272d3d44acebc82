//! Tests of Spark servers and their groups.

mod exclusive_servers;
pub(super) mod fixed_servers;
pub(super) mod server_groups;
