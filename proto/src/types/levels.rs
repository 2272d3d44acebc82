//! Feature levels: which rules of the registry a cluster follows.

/// The newest feature level that this build knows. A feature level says how `apply` treats commands and records.
/// `apply` follows the level in the registry, which rises once all nodes know the next level. So the nodes of a
/// cluster can be replaced by newer versions one by one.
///
/// **Rule:** users upgrade one released version at a time. So a build only needs to know the level of the previous
/// released version ([`OLDEST_LEVEL`]) and all later levels, up to its own. Code for lower levels is deleted. If a
/// released version knows a command or a record, any change to what `apply` does with it needs a new level.
///
/// - 10: the previous released version, 48bcabc.
/// - 11 to 16: the changes that have a constant with this value.
pub const FEATURE_LEVEL: u32 = 16;

/// From this feature level on, a restore takes over the tokens of the backup.
pub const RESTORED_TOKENS_LEVEL: u32 = 11;

/// From this feature level on, the registry stores the setting `session.default`.
pub const DEFAULT_SESSION_LEVEL: u32 = 11;

/// From this feature level on, a pool's `maxRunning` holds in the whole cluster. Below, it holds on each endpoint.
pub const POOL_LIMIT_LEVEL: u32 = 11;

/// From this feature level on, statements of a Livy session run in order. The registry also keeps the name of such a
/// session, and the tables that a batch uses.
pub const LIVY_LEVEL: u32 = 11;

/// From this feature level on, the registry has the locks and versions of tables.
pub const TABLE_LOCKS_LEVEL: u32 = 12;

/// From this feature level on, pools have reserves and preemption, and the usage has waits for cores.
pub const RESERVES_LEVEL: u32 = 13;

/// From this feature level on, the results of queries can be reused.
pub const REUSE_LEVEL: u32 = 14;

/// From this feature level on, the registry has the sessions and cursors of Thrift clients.
pub const THRIFT_LEVEL: u32 = 14;

/// From this feature level on, the registry has server groups, and sessions move for load.
pub const SERVER_GROUPS_LEVEL: u32 = 15;

/// From this feature level on, groups belong to users instead of tokens, users can be disabled, and tokens have a name
/// and a last use.
pub const USERS_LEVEL: u32 = 16;

/// From this feature level on, statements can come through MCP, with Idempotency-Keys that Libra derives.
pub const MCP_LEVEL: u32 = 16;

/// The feature level of the oldest build that can be upgraded to this one. New registries start with this level.
pub const OLDEST_LEVEL: u32 = 10;
