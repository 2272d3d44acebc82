//! The sections for sessions, statements and batches, and their limits.

use std::collections::BTreeMap;
use std::time::Duration;

use libra_config_derive::Section;
use libra_proto::registry::{Mode, TableWriters};
use libra_proto::types::{MAX_STATEMENT_BYTES, PoolName};

use crate::declaration::Stored;
use crate::launch::master;
use crate::parse::{
    Allowed, MAX_COUNT, TEN_YEARS, bytes, flag, memory, minutes, ratio, read, seconds, some, whole,
    word,
};

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.session")]
pub struct Session {
    /// SHARED: one Spark session for all; ISOLATED: one for each session id.
    ///
    /// Never unspecified.
    #[key(default = "SHARED", one = |v| word(v, &[("SHARED", Mode::Shared), ("ISOLATED", Mode::Isolated)]))]
    pub mode: Mode,
    /// Maximum number of open sessions in the whole cluster; SHARED mode has limits.client-sessions instead.
    #[key(default = "10", one = |v| whole(v, 1, 1_000_000))]
    pub max_sessions: u32,
    /// Idle time after which a session is closed; 0 = never; the shared session is never closed.
    ///
    /// `None` = never.
    #[key(name = "timeout-minutes", default = "30", one = idle_timeout)]
    pub idle_timeout: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.scheduler")]
pub struct Scheduler {
    /// Maximum number of statements that run at once on one Spark server.
    #[key(default = "10", one = |v| whole(v, 1, 100_000))]
    pub slots: u32,
    /// Additional slots of each Spark server, on which small queries pass the queue; 0 = none.
    #[key(default = "4", one = |v| whole(v, 0, 100))]
    pub express_slots: u32,
    /// Maximum number of queued statements in one pool; more are refused with 429.
    #[key(default = "10000", one = |v| whole(v, 1, 10_000_000))]
    pub max_queued: u32,
    /// Default pool of each user, such as {alice: reports}; `libra admin pools set` takes precedence.
    ///
    /// Entries for a pool are ignored once an operator has set the pool's `defaultForUsers`.
    #[key(default = "{}", map = insert_default_pool)]
    pub default_pools: BTreeMap<String, String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.results")]
pub struct Results {
    /// Maximum number of rows in a stored result; 0 = no limit. Beyond it, the rules of max-bytes apply.
    #[key(default = "0", one = |v| whole(v, 0, 1_000_000_000_000))]
    pub max_rows: u64,
    /// Maximum size of a stored result; a larger one goes once to a client that follows it, or its statement fails.
    ///
    /// Measured in Arrow format.
    #[key(default = "1GiB", one = |v| bytes(v, 1 << 10, 1 << 50))]
    pub max_bytes: u64,
    /// Results up to this size are kept in the memory of all nodes (128MiB in total); 0B = only in files.
    #[key(default = "1KiB", one = |v| bytes(v, 0, 4 << 10))]
    pub inline_bytes: u64,
    /// How long ended statements and their results are kept.
    #[key(name = "retention-minutes", default = "1440", one = |v| minutes(v, 1, TEN_YEARS))]
    pub retention: Duration,
    /// Minimum time for which the Idempotency-Key of a write is kept after the write has ended.
    #[key(name = "idempotency-minutes", default = "1440", one = |v| minutes(v, 1, TEN_YEARS))]
    pub key_retention: Duration,
    /// Maximum number of ended statements to keep; fewer if their texts exceed 512MiB in total.
    #[key(default = "100000", one = |v| whole(v, 1, 10_000_000))]
    pub retention_statements: u32,
    /// Replication factor of results: the number of nodes that store each result, at most all nodes.
    #[key(default = "2", one = |v| whole(v, 1, 100))]
    pub replicas: u32,
    /// Enables the result cache: equal queries share a result until their tables change.
    #[key(default = "true", one = flag)]
    pub cache: bool,
}

impl Results {
    /// The most rows that a stored result can have.
    pub fn row_limit(&self) -> u64 {
        if self.max_rows == 0 {
            u64::MAX
        } else {
            self.max_rows
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.tables")]
pub struct Tables {
    /// Declares who writes the tables; plugin lets Spark cache file lists, and cluster also enables the coordinator cache; see docs/catalog.md.
    #[key(default = "any", one = |v| word(v, &TABLE_WRITERS))]
    pub writers: TableWriters,
}

pub(crate) const TABLE_WRITERS: [(&str, TableWriters); 3] = [
    ("any", TableWriters::Any),
    ("plugin", TableWriters::Plugin),
    ("cluster", TableWriters::Cluster),
];

/// Limits of the history, which keeps ended statements without their results.
#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.history")]
pub struct History {
    /// Retention of the query history in days; the history has ended statements without their results.
    #[key(name = "days", default = "30", one = days)]
    pub time: Duration,
    /// Maximum number of statements in the query history; each takes about 1KiB of disk.
    #[key(default = "1000000", one = |v| whole(v, 1, 1_000_000_000))]
    pub statements: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.batches")]
pub struct Batches {
    /// Spark master for batches; default: spark.launch.master; the other settings of spark.launch still apply.
    #[key(one = some(master))]
    pub master: Option<String>,
    /// Maximum number of batches that run at once in the whole cluster; each has a driver of its own.
    #[key(default = "4", one = |v| whole(v, 1, MAX_COUNT))]
    pub max_running: u32,
    /// Maximum backoff before a batch restarts; the backoff begins at one second and doubles.
    #[key(name = "max-restart-pause-seconds", default = "300", one = |v| seconds(v, 1))]
    pub max_restart_pause: Duration,
    /// Maximum size of the log of one attempt of a batch; further output is dropped.
    #[key(default = "64MiB", one = |v| bytes(v, 1 << 10, 1 << 40))]
    pub log_bytes: u64,
    /// Total size of all files that users have uploaded for batches; more are refused with 429.
    #[key(default = "10GiB", one = |v| bytes(v, 1 << 10, 1 << 50))]
    pub upload_bytes: u64,
}

impl Batches {
    /// Maximum size of the stored output of all ended batches on one node, in bytes. Beyond this, the node deletes the
    /// oldest logs.
    pub fn all_log_bytes(&self) -> u64 {
        self.log_bytes.saturating_mul(100)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Section)]
#[key(prefix = "libra.limits")]
pub struct Limits {
    /// Largest request body, each JSON escape counted as one byte; a larger one is refused with 413.
    #[key(default = "8MiB", one = |v| memory(v, 1 << 10, 1 << 30))]
    pub body_bytes: usize,
    /// Longest statement text, at most 8MiB; a longer one is refused with 413.
    #[key(default = "4MiB", one = |v| memory(v, 1, MAX_STATEMENT_BYTES))]
    pub code_bytes: usize,
    /// Total size of all queued statement texts; more are refused with 429.
    #[key(default = "256MiB", one = |v| bytes(v, 1 << 10, 1 << 40))]
    pub queued_bytes: u64,
    /// Total size of a request's headers; more are refused with 431.
    #[key(default = "32KiB", one = |v| memory(v, 8 << 10, 1 << 20))]
    pub header_bytes: usize,
    /// Maximum number of concurrent requests, long polls included; more are refused with 429.
    #[key(default = "2000", one = |v| whole(v, 1, 1_000_000))]
    pub concurrent_requests: usize,
    /// Maximum number of open event streams, downloads and client operations; more are refused with 429.
    #[key(default = "2000", one = |v| whole(v, 1, 1_000_000))]
    pub open_streams: usize,
    /// Maximum number of client connections, at most half of the process's limit of open files.
    #[key(default = "8000", one = |v| whole(v, 1, 1_000_000))]
    pub connections: u64,
    /// Memory for requests and for the plans that wait for a slot; more are refused with 429.
    #[key(default = "512MiB", one = |v| bytes(v, 1 << 20, 1 << 40))]
    pub request_bytes: u64,
    /// Memory for results that clients are reading; further readers wait, and then get 429.
    #[key(default = "512MiB", one = |v| bytes(v, 1 << 20, 1 << 40))]
    pub response_bytes: u64,
    /// Per-user quota, as a fraction of each limit; requests without a user are exempt; 1 = no quota.
    ///
    /// In thousandths.
    #[key(default = "0.5", one = share)]
    pub user_share: u16,
    /// Maximum number of Spark Connect clients on shared servers, in the whole cluster.
    #[key(default = "1000", one = |v| whole(v, 1, MAX_COUNT))]
    pub client_sessions: u32,
    /// Maximum number of streaming queries that run at once on each Spark server; they take no slots.
    #[key(default = "20", one = |v| whole(v, 1, MAX_COUNT))]
    pub streaming_queries: u32,
    /// Maximum number of queued and running statements of one session; more are refused with 429.
    #[key(default = "20000", one = |v| whole(v, 1, MAX_COUNT))]
    pub statements_per_session: u32,
    /// Maximum number of queued and running statements of one user; more are refused with 429.
    #[key(default = "20000", one = |v| whole(v, 1, MAX_COUNT))]
    pub statements_per_user: u32,
    /// Request timeout, long polls included; a slower request fails with 504.
    #[key(name = "request-seconds", default = "58", one = |v| seconds(v, 56))]
    pub request_timeout: Duration,
    /// A client that reads nothing of its response for this long is disconnected.
    #[key(name = "stalled-reader-seconds", default = "300", one = |v| seconds(v, 1))]
    pub stalled_reader: Duration,
}

fn idle_timeout(value: &str) -> Result<Option<Duration>, Allowed> {
    Ok(Some(minutes(value, 0, TEN_YEARS)?).filter(|time| !time.is_zero()))
}

fn insert_default_pool(pools: &mut BTreeMap<String, String>, user: &str, pool: &str) -> Stored {
    pools.insert(user.to_owned(), read::<PoolName>(pool)?.to_string());
    Ok(())
}

fn days(value: &str) -> Result<Duration, Allowed> {
    whole(value, 1, 3_650).map(|days: u64| Duration::from_hours(days * 24))
}

/// Parses a share of a limit, such as `0.5`, and returns the share in thousandths.
fn share(value: &str) -> Result<u16, Allowed> {
    let share = ratio(value).ok().filter(|share| *share > 0);
    share.ok_or_else(|| "a number from 0.001 to 1, such as 0.5".to_owned())
}
