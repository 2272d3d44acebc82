//! Tests of coordinators as processes, on real Spark. `tests/run` installs and starts what they need.

mod applications;
mod batches;
mod browser;
mod catalog;
mod compare;
mod connect;
mod exactly_once;
mod failover;
mod isolated;
mod lake;
mod livy;
mod lost_server;
mod mcp;
mod pools;
mod profile;
mod proto_descriptors;
mod reserves;
mod reuse;
mod rights;
mod runaways;
mod server_groups;
mod skeleton;
mod spark_conformance;
mod sql;
mod thrift;
mod usage;
