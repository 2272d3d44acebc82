//! Servers that come and go with the load: two server groups on one cluster, each with a pool.

mod clients;
mod groups;
mod random_days;
mod spares;
mod waking;
mod watch;

pub(crate) use groups::SETUP;
pub(crate) use random_days::server_groups_scale_within_their_limits_under_random_load_and_faults;
pub(crate) use spares::a_spare_server_frees_capacity_for_another_group;
pub(crate) use waking::a_group_scales_up_from_zero_only_for_a_statement;
