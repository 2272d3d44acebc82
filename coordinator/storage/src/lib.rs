//! The results of statements: stored as Spark sent them, converted when clients read them.
//!
//! The modules, from top to bottom. Each module uses only the ones below it:
//!
//! - [`PeerService`]: the service for calls from other nodes.
//! - [`history`]: stores ended statements without their rows.
//! - [`files`]: the logs of batches, and the files that users have uploaded for them.
//! - `write`: writes results. A result is durable before the end of its statement is committed.
//! - [`replicate`]: sends replicas of results to other nodes, while they are written and afterwards.
//! - [`read`]: reads results as pages, CSV or one Arrow stream, with one batch in memory at a time.
//! - [`store`]: the files with the results, one append-only file per (job, epoch).
//! - [`peer`]: the client for calls to other nodes. [`live`]: the progress of running statements.
//! - [`render`]: Spark's types as DDL text, and their values as JSON and CSV. `ipc`: Arrow streams.
//!
//! **Invariant:** a sealed (finished) file is never written again. A file that does not match its manifest is never
//! served. Rows never pass through an actor's mailbox or the Raft log.

mod empty;
pub mod files;
#[cfg(feature = "fuzzing")]
pub mod fuzz;
pub mod history;
mod ipc;
pub mod live;
mod metrics;
pub mod peer;
mod peer_service;
pub mod read;
pub mod render;
pub mod replicate;
pub mod store;
mod write;

#[cfg(test)]
pub(crate) mod testing;

pub use empty::{empty_result, empty_schema};
pub use libra_proto::peer::ReadPosition;
pub use metrics::ResultMetrics;
pub use peer_service::PeerService;
pub use read::{
    DownloadFormat, GrowingDownload, OutgoingFile, arrow_schema, decode_message, texts,
};
pub use read::{LineFormat, MAX_SHEET_ROWS, Page, ReadError, ResultReader};
pub use render::{Column, RenderOptions};
pub(crate) use replicate::IncomingReplica;
pub use replicate::ReplicationError;
pub use store::cache::file_id;
pub use store::growth::Segment;
pub use store::{Disk, Threads};
pub use store::{Limits, ReplicaRegistry, ResultStore, StoreOptions, StoredResult};
