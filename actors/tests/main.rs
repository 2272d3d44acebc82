//! Tests of the actors of several nodes in one process, and of the client of Spark.

mod cluster;
mod spark_client;
