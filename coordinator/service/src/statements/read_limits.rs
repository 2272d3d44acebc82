//! Stops statements that have read more than their pools allow, while this node is the leader.
//!
//! Libra's plug-in in Spark counts the bytes. Without the plug-in, this task stops nothing.

use std::time::Duration;

use libra_actors::LeaderRounds;
use libra_actors::ports::RegistryPort as _;
use libra_proto::registry::{BytesRead, TimeOut, command};
use libra_raft::registry::Registry;

use crate::{BackgroundService, RaftRegistry};

/// Interval between two checks. The interval is short, because the byte counts may already be a second old.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Checks the running statements again and again. Never returns.
pub async fn run(registry: RaftRegistry, service: BackgroundService) {
    let mut rounds = LeaderRounds::new(registry.leadership(), CHECK_INTERVAL);
    loop {
        let term = rounds.next().await;
        let reads = over_limit(&registry, &service);
        if !reads.is_empty() {
            let time_out = TimeOut {
                reads,
                ..TimeOut::default()
            };
            let time_out = command::Kind::TimeOut(time_out);
            let stopped = registry.propose_as_leader(term, time_out).await;
            tracing::debug!(?stopped, "statements have read more than their pools allow");
        }
    }
}

/// The statements that have read more than their pools allow.
fn over_limit(registry: &RaftRegistry, service: &BackgroundService) -> Vec<BytesRead> {
    let readers = registry.view(Registry::limited_readers).into_iter();
    let reads = readers.filter_map(|(statement, limit)| {
        let operation = service
            .servers
            .spark_operation(&statement.server, &statement.operation_id)?;
        // The command stays in the log, which must not have the bytes of a statement that a policy binds.
        let (job, bytes) = (statement.job, limit.saturating_add(1));
        (operation.read_bytes > limit).then_some(BytesRead { job, bytes })
    });
    reads.collect()
}
