//! Settings of the stub: Spark's limits, and the server version that it simulates.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Millis;

/// The server that the stub simulates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Profile {
    /// Spark 4.2 and later: remembers ended operations, answers `GetStatus`.
    Spark43,
    /// Spark 4.1: remembers ended operations, has no `GetStatus`.
    Spark41,
    /// Spark 4.0: forgets released operations, so their ids can run again.
    Spark40,
    /// An engine like Sail: runs a repeated id again, and drops an operation when its client
    /// disconnects.
    Sail,
}

impl Profile {
    /// Whether a session remembers the ids of operations that ended and were released.
    #[must_use]
    pub fn remembers_operations(self) -> bool {
        matches!(self, Self::Spark43 | Self::Spark41)
    }

    /// Whether large batches are split into chunks if the client supports that.
    #[must_use]
    pub fn sends_chunks(self) -> bool {
        matches!(self, Self::Spark43 | Self::Spark41)
    }

    /// Whether the server supports `GetStatus`.
    #[must_use]
    pub fn has_get_status(self) -> bool {
        matches!(self, Self::Spark43)
    }

    /// Whether operations outlive their clients and can be found by id.
    #[must_use]
    pub fn keeps_operations(self) -> bool {
        !matches!(self, Self::Sail)
    }
}

/// Number of rows of the initial tables.
const TABLE_ROWS: u64 = 10;

/// Limits and switches, with Spark's defaults. 0 = no limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// The simulated server.
    pub profile: Profile,
    /// `spark.connect.progress.reportInterval`, ms.
    pub progress_interval_ms: Millis,
    /// `spark.connect.execute.reattachable.senderMaxStreamDuration`, ms.
    pub sender_max_stream_ms: Millis,
    /// `spark.connect.execute.reattachable.senderMaxStreamSize`, bytes.
    pub sender_max_stream_bytes: u64,
    /// `spark.connect.execute.manager.detachedTimeout`, ms.
    pub detached_timeout_ms: Millis,
    /// `spark.connect.{execute,session}.manager.maintenanceInterval`, ms.
    pub maintenance_interval_ms: Millis,
    /// `spark.connect.session.manager.defaultSessionTimeout`, ms.
    pub session_timeout_ms: Millis,
    /// `spark.connect.session.inactiveOperations.cacheExpiration`, ms since the last access.
    pub operation_memory_ms: Millis,
    /// `spark.connect.execute.manager.abandonedTombstonesSize`, operations.
    pub tombstones: usize,
    /// Result of `AnalyzePlan(spark_version)`.
    pub spark_version: String,
    /// Additional duration of every statement, in ms.
    pub statement_delay_ms: Millis,
    /// Duration of each push of the plug-in's state until one has succeeded, in ms.
    pub first_push_ms: Millis,
    /// Time during which the port refuses connections after the driver has died, in ms.
    pub restart_ms: Millis,
    /// Whether Libra's scheduler plug-in is installed, which can cancel the jobs of a command.
    pub plug_in: bool,
    /// Whether the plug-in tracks the state of sessions, so that they can continue on another server.
    pub keeps_state: bool,
    /// The id of its catalog. Sessions move for load between servers with the same id. Empty = a private catalog.
    pub catalog_id: String,
    /// Whether the tasks of cancelled statements go on, like those of Spark's generated code, which
    /// ignore interrupts. They end when this becomes false.
    pub ignores_interrupts: bool,
    /// What Libra's plug-in reports about the plans and stages of each operation.
    pub plans: Value,
    /// What Libra's plug-in reports as the log of each statement.
    pub log: Value,
    /// What Libra's plug-in reports as the causes of each error.
    pub causes: Option<Value>,
    /// What Libra's plug-in reports about all operations. `None` = it does not know them, and runs statements without a
    /// pushed state.
    pub operations: Option<Value>,
    /// Whether the plug-in has requests for grants, and confirms each pushed state. Otherwise it confirms a state only
    /// while authorization is on. The stub never checks a privilege.
    pub has_authorization: bool,
    /// What the plug-in hands out until Libra answers it.
    pub grant_request: Option<Value>,
    /// Whether the SparkContext has stopped although the process is still listening.
    pub context_stopped: bool,
    /// Whether the server answers as Spark 3.5 does: without the server-side ids of its sessions.
    pub is_spark_3: bool,
    /// The protocol version of the plug-in, which refuses the calls and statements of any other.
    pub protocol: u32,
    /// Names of the initial tables.
    pub tables: Vec<String>,
}

impl Settings {
    /// The initial tables with their numbers of rows.
    pub(super) fn tables(&self) -> BTreeMap<String, u64> {
        let names = self.tables.iter().cloned();
        names.map(|name| (name, TABLE_ROWS)).collect()
    }
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            profile: Profile::Spark43,
            progress_interval_ms: 2_000,
            sender_max_stream_ms: 120_000,
            sender_max_stream_bytes: 1 << 30,
            detached_timeout_ms: 300_000,
            maintenance_interval_ms: 30_000,
            session_timeout_ms: 3_600_000,
            operation_memory_ms: 1_800_000,
            tombstones: 10_000,
            spark_version: "4.3.0".into(),
            statement_delay_ms: 0,
            first_push_ms: 0,
            restart_ms: 500,
            plug_in: true,
            keeps_state: false,
            catalog_id: String::new(),
            ignores_interrupts: false,
            plans: json!({"plans": [[]], "stages": [], "coreWaitMs": 0}),
            log: json!({"lines": [], "droppedLines": 0}),
            causes: None,
            operations: None,
            has_authorization: false,
            grant_request: None,
            context_stopped: false,
            is_spark_3: false,
            protocol: libra_proto::types::PLUGIN_PROTOCOL,
            tables: vec!["mydata".into(), "large_table".into()],
        }
    }
}
