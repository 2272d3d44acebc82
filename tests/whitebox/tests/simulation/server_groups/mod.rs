//! Servers that come and go with the load: two server groups on one cluster, each with a pool.

mod clients;
mod groups;
mod random_days;
mod spares;
mod waking;
mod watch;

pub(crate) use groups::SETUP;
pub(crate) use random_days::servers_come_and_go;
pub(crate) use spares::a_spare_server_frees_capacity_for_another_group;
pub(crate) use waking::only_statements_wake_a_group_and_they_say_why_they_wait;
