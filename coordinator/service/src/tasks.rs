//! Background tasks, which the node starts in its `run/tasks.rs`. The code of each is in the directory of its subject.
//!
//! A port cannot start them, because it has no [`crate::RaftRegistry`].

pub use crate::auth::first_token::run as first_token;
pub use crate::batches::maintenance::clean as batch_files;
pub use crate::batches::maintenance::run as batch_limits;
pub use crate::cluster::leader_announcement::run as leader_announcement;
pub use crate::failover::released_uploads::run as released_uploads;
pub use crate::failover::session_moves::run as session_moves;
pub use crate::failover::session_state::watch_caches as session_caches;
pub use crate::failover::shared_session::run as shared_session;
pub use crate::failover::unreachable_servers::run as unreachable_servers;
pub use crate::lineage::run as lineage;
pub use crate::privileges::grant_requests::run as grants;
pub use crate::privileges::ranger_poller::run as ranger;
pub use crate::results::cleaner::run as result_cleaner;
pub use crate::results::repair::run as result_repair;
pub use crate::setup::unresolved::run as unresolved_policies;
pub use crate::spark::scaling::run as scaling;
pub use crate::statements::express_slots::run as express_slots;
pub use crate::statements::read_limits::run as read_limits;
pub use crate::statements::usage_recorder::run as usage;
pub use crate::system_tables::run as system_tables;
pub use crate::writes::lock_requests::run as locks;
pub use crate::writes::recovery::run as write_recovery;
