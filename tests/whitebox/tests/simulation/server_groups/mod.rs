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
pub(crate) use waking::only_statements_scale_a_group_from_zero_and_they_report_their_wait_reason;
