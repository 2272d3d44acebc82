//! The history keeps ended statements for weeks, without their rows. Each node has the whole history in its own SQLite
//! file.
//!
//! The registry has only the newest statements, in memory. [`mod@record`] writes each statement to the history soon after
//! the statement's end, and the registry keeps the statement until then. [`mod@exchange`] asks other nodes for statements
//! that are missing in this node's history.
//!
//! A trigram index (FTS5) finds any part of a statement's text. [`UsageReport`] reads daily sums, which are kept for 13
//! months.

mod batch_table;
mod batches;
mod blocks;
mod exchange;
mod filter;
mod index;
mod lineage;
mod load;
mod logs;
mod profiles;
mod record;
mod retention;
mod scan;
mod search;
mod store;
mod sums;
#[cfg(test)]
mod tests;

pub use scan::{Search, TIME_LIMIT};
pub use search::{PAGE_CODE_BYTES, RunTime, RunTimes, SearchPage};
pub use store::decode;
pub use store::{History, HistoryError};
pub use sums::{DAY_MS, DailyCoreTimes, NamedUsage, UsageBy, UsageReport};

pub use batches::{BatchSearch, record_batches};
pub use exchange::exchange;
pub use filter::{CONDITIONS, Condition, STATES, StatementFilter, Values, run_time_ms};
pub use index::TableUser;
pub use lineage::{LINEAGE_PAGE, lineage_runs_of};
pub use load::{Load, LoadReport, Loads};
pub use logs::log_of;
pub use profiles::profile_of;
pub use record::{record, record_streams, record_usage};
