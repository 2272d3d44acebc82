//! Loads `application.yml`, `LIBRA_*` variables and `--set` into one typed [`Config`].
//!
//! [`KEYS`] lists every key with its default, documentation and parser. [`Config::load`] reads all sources, and
//! reports all mistakes in one error.
//!
//! **Invariant:** this crate never reads the process environment (callers pass it in) and never opens a socket. No
//! input makes the loader panic.

mod allocation;
mod binder;
mod catalog;
pub mod cluster_settings;
pub mod data_directory;
mod declaration;
mod encoding;
mod error;
mod group_launch;
mod hadoop;
mod keys;
mod launch;
mod launch_keys;
mod launch_limits;
pub mod listeners;
mod load;
mod locked_settings;
mod parse;
mod placeholders;
mod pools;
mod ports;
mod proxy_users;
mod relaxed;
mod remote;
pub mod server_groups;
mod settings;
mod single;
mod validate;
pub mod yaml;

#[cfg(test)]
mod tests;

pub use allocation::{Allocations, InvalidAllocation, read_allocations};
pub use binder::shorten;
pub use catalog::Catalog;
pub use declaration::Declaration;
pub use error::{ConfigError, InvalidValue, Origin};
pub use group_launch::GroupLaunch;
pub use hadoop::{Hadoop, RunAs};
pub use keys::{KEYS, Key};
pub use launch::{DeployMode, Launch, Manager, STOP_SETTINGS, is_own_key, quantity};
pub use launch_keys::{BatchKey, ignored_commit_protocol};
pub use launch_limits::{EXECUTOR_INSTANCES, has_dynamic_allocation};
pub use libra_proto::types::{Address, InvalidAddress};
pub use load::{LoadOptions, Loaded};
pub use locked_settings::why_locked;
pub(crate) use parse::show_bytes;
pub use pools::default_pools;
pub use ports::{PORTS, Port, PortRow};
pub use proxy_users::{ProxyHost, ProxyUser};
pub use remote::{InvalidRemote, Remote};
pub use settings::{
    Audit, AuditedSql, Authentication, Batches, CatalogLogin, Cluster, Config, ExchangeGrant,
    GivenKeys, History, Http, Issuer, Jwt, Kerberos, Ldap, Limits, Lineage, Log, LogFormat, Login,
    McpMode, Node, Protection, REDACTION_KEY, Ranger, Results, Scheduler, Secret, Security,
    Session, Spark, Tables, Telemetry, Tls, TokenExchange,
};
