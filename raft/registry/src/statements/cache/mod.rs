//! Answers a statement with the result of an earlier one. Spark validates a hit in the [`result_cache`]. A hit in the
//! [`coordinator_cache`] needs no Spark.

mod coordinator_cache;
pub(crate) mod coordinator_cache_reads;
mod result_cache;
mod result_cache_reads;
