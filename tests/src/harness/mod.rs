//! Controls Libra from outside: real Spark Connect servers and `libra` processes, each in its own
//! process group, and a typed client of the REST API.
//!
//! - [`SparkServer`] is a Spark server of one test, which may kill it. [`SharedSpark`] and [`BorrowedSpark`] are
//!   for the tests that kill nothing.
//! - [`Metastore`] is a catalog that several Spark servers share. [`Lake`] adds an object store and table formats.
//! - [`Standalone`] is a Spark Standalone cluster, for servers that Libra launches. [`Yarn`] is a
//!   Hadoop cluster, and [`SecureHadoop`] one with Kerberos.
//! - [`Libra`] is one coordinator process with its own data directory.
//! - [`Cluster`] is a cluster of coordinators. [`Links`] controls the network between them.
//! - [`pyspark()`] runs Spark's own client. [`Api`] calls one coordinator. [`Certificates`] are for
//!   coordinators with TLS.
//! - [`IdentityProvider`] is an OpenID Connect provider. [`Directory`] is an LDAP server. [`Kdc`] is a Kerberos realm.
//!
//! **Invariant:** the harness uses public interfaces of Libra only. Every wait has a deadline, and
//! no process outlives its test, even if the test is killed.

mod api;
mod cluster;
mod command;
mod directory;
mod disk;
mod emulator;
mod jdbc;
mod kdc;
mod lake;
mod lakehouse;
mod libra;
mod marker;
mod metastore;
mod past;
mod ports;
mod process;
mod provider;
mod proxy;
mod pyspark;
mod secure_hadoop;
mod shared_spark;
mod spark;
mod spark_rest;
mod standalone;
mod store_proxy;
mod terminal;
mod tls;
mod variables;
mod wait;
mod yarn;

pub use api::{
    Api, ClusterStatus, Error, Node, NodeState, Pool, PoolList, Problem, Reply, ResultPage,
    Session, SessionList, SessionState, State, Statement, StatementList, Submit, UsageList,
    WaitReason,
};
pub use cluster::{Cluster, ClusterBuilder};
pub use command::{CommandOutput, create_token, libra, libra_on_terminal};
pub use directory::Directory;
pub use disk::bytes_below;
pub use emulator::{Cloud, Emulator, StoreSecret};
pub use jdbc::HiveDriver;
pub use kdc::Kdc;
pub use lake::{Catalog, Lake, ObjectStore};
pub use lakehouse::lakehouse_script;
pub use libra::{
    ADMIN_TOKEN, Libra, LibraBuilder, ProcessOptions, Timings, built_binary, libra_binary,
};
pub use marker::Marker;
pub use metastore::Metastore;
pub use past::{admin_request, restore_past};
pub use ports::{free_port, free_ports};
pub use process::{GroupProcess, Signal};
pub use provider::IdentityProvider;
pub use proxy::{Flow, Links};
pub use pyspark::{pyspark, python_with_kit, run_users, tokens_of_users};
pub use secure_hadoop::{Drivers, SecureHadoop};
pub(crate) use shared_spark::serve_sparks;
pub use shared_spark::{BorrowedSpark, SharedSpark};
pub use spark::{SparkBuilder, SparkServer, build_plugin};
pub use spark_rest::{SparkRest, Work};
pub use standalone::{MasterApplication, MasterDriver, MasterView, Standalone};
pub use store_proxy::{HeldRequest, StoreProxy};
pub use terminal::Terminal;
pub use tls::Certificates;
pub use wait::{sleep_for, until, until_some};
pub use yarn::Yarn;
