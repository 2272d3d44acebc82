//! Tests of coordinators as processes, with the stub in place of Spark.

mod admin_cli;
mod black_box;
mod cluster;
mod dev;
mod endpoints;
mod failover;
mod flood;
mod kills;
mod livy;
mod lost_servers;
mod nginx;
mod pools;
mod process;
mod readers;
mod recovery;
mod security;
mod spark_conformance;
mod sql;
mod telemetry;
mod tls;
