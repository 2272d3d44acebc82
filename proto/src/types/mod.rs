//! Ids, addresses, the tables of allowed state transitions, and Libra's own error classes.

mod address;
mod agents;
mod attempts;
mod cancellation;
mod causes;
mod change;
mod cluster_secrets;
mod coordinator_cache;
mod demand;
mod error_class;
mod express;
mod fair_share;
mod grants;
mod guarded_write;
mod ids;
mod job_properties;
mod levels;
mod limits;
mod lineage;
mod locks;
mod own_keys;
mod plugin;
mod policies;
mod pool_terms;
mod reservations;
mod result_cache;
mod servers;
mod session_state;
mod setting;
mod size;
mod streams;
mod totals;
mod transitions;
mod upload;
mod users;
mod written;

pub use address::{Address, InvalidAddress, client_network, comparable_address, is_host_name};
pub use cancellation::{CLIENT_IS_GONE, MAX_CANCEL_REASON_BYTES, cancellation};
pub use causes::with_causes;
pub use change::Change;
pub use demand::{EntryState, PoolDemand, QueueEntry, QueueId, ServerDemand};
pub use error_class::ErrorClass;
pub use express::{DEFAULT_EXPRESS_SLOTS, ExpressClaim, ExpressDemand};
pub use fair_share::{PoolShare, compare_pools, shares};
pub use grants::{
    DEFAULT_CATALOG_KEY, EVERYONE, GrantError, Naming, PRIVILEGES, SESSION_CATALOG, folded_name,
    quoted_name,
};
pub use guarded_write::{CommitLookup, CommitQuery};
pub use ids::{
    BatchId, Epoch, FileName, InvalidId, JobId, NodeId, PoolName, ServerGroupName, SessionId,
    UserName,
};
pub use job_properties::{is_job_property, refusal_of_key, refusal_of_set};
pub use levels::*;
pub use limits::{MAX_STATEMENT_BYTES, admin_reserve, user_share};
pub use lineage::{LineageRun, PARENT_TAG, ParentRun};
pub use locks::{AbandonedCommit, LOCK_TIMEOUT, LockAnswer, LockReport, QueuedLock};
pub use own_keys::{is_thrift_key, why_own_key_is_refused, why_plugin_key_is_unknown};
pub use plugin::PLUGIN_PROTOCOL;
pub use policies::RANGER_DECIDES;
pub use reservations::{fit_reservations, free_for_pool};
pub use result_cache::CacheRequest;
pub use servers::{
    AS_USER_PREFIX, DEFAULT_GROUP, FILE_HASH_KEY, MAX_FAILED_STARTS, exclusive_name, group_name,
    session_of_server, stored_group, suspended_server_name,
};
pub use session_state::{
    CACHE_OBJECT, LOST_OBJECT, MAX_SESSION_STATE_BYTES, UPLOAD_OBJECT, lost_views,
};
pub use setting::AUTHORIZATION_SETTING;
pub use size::parse_bytes;
pub use upload::UploadReference;
pub use users::sorted_names;
