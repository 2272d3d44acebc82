//! What Libra's plug-in in Spark reports about operations: their tasks, what they have consumed, and the table that
//! they wait for. Each node asks the plug-ins itself, and keeps the reports only in memory.
//!
//! **Invariant:** a Spark server is asked only while statements run on it, and for a moment afterwards. Without the
//! plug-in, it is asked every 30 s.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use libra_actors::spark::{
    Client, ClientOptions, GrantMessage, PushedState, SparkError, SparkErrorKind, SparkOperation,
};
use libra_proto::types::JobId;
use libra_raft::registry::Registry;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{BackgroundService, ServerService};

const INTERVAL: Duration = Duration::from_secs(1);
/// Time between two calls to a server that has no plug-in.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// How long a server is still polled after its last statement has ended. The final usage numbers arrive late.
const LAST_NUMBERS: Duration = Duration::from_secs(3);
/// An operation is forgotten this long after its last change, unless it still has tasks or waits.
const KEPT_FOR: Duration = Duration::from_secs(600);
/// Time between two searches for operations to forget. A search takes milliseconds, because it visits all of them.
const FORGET_INTERVAL: Duration = Duration::from_secs(30);
/// Maximum number of ended operations of each server that are left after a search.
const MAX_ENDED: usize = 10_000;

/// The known operations of each server, by id.
#[derive(Debug, Default)]
pub(crate) struct SparkOperations(Mutex<BTreeMap<String, BTreeMap<String, Known>>>);

#[derive(Debug)]
struct Known {
    operation: Arc<SparkOperation>,
    changed_at: Instant,
}

impl Known {
    fn is_active(&self) -> bool {
        self.operation.running_tasks > 0 || self.operation.waits_for.is_some()
    }
}

impl SparkOperations {
    /// Stores operations that have changed on a server. `are_all` is true if the server has no other operations.
    /// Returns the ids of the operations that have started or stopped waiting for a table, a core or shared work.
    fn put(
        &self,
        server: &str,
        are_all: bool,
        changed: BTreeMap<String, SparkOperation>,
        now: Instant,
    ) -> Vec<String> {
        let mut servers = self.0.lock();
        let known = servers.entry(server.to_owned()).or_default();
        if are_all {
            known.retain(|id, _| changed.contains_key(id));
        }
        let mut waits_changed = Vec::new();
        for (id, mut operation) in changed {
            let before = known.get(&id).map(|before| &before.operation);
            // A late task can be reported after the plug-in has forgotten the rest of its operation.
            if let Some(before) = before.filter(|_| operation.policies.is_empty()) {
                operation.policies.clone_from(&before.policies);
            }
            if before.and_then(|it| it.waits_for.as_ref()) != operation.waits_for.as_ref()
                || before.and_then(|it| it.core_wait.as_ref()) != operation.core_wait.as_ref()
                || before.and_then(|it| it.shared_work.as_ref()) != operation.shared_work.as_ref()
            {
                waits_changed.push(id.clone());
            }
            let operation = Known {
                operation: Arc::new(operation),
                changed_at: now,
            };
            known.insert(id, operation);
        }
        waits_changed
    }

    /// The privileges that the known operations lacked.
    pub(crate) fn missing_privileges(&self) -> Vec<GrantMessage> {
        let servers = self.0.lock();
        let known = servers.values().flat_map(BTreeMap::values);
        let missing = known.flat_map(|it| &it.operation.missing_privileges);
        missing.cloned().collect()
    }

    fn forget_old(&self, now: Instant) {
        let mut servers = self.0.lock();
        for known in servers.values_mut() {
            known.retain(|_, it| it.is_active() || now.duration_since(it.changed_at) < KEPT_FOR);
            let ended = known.iter().filter(|(_, it)| !it.is_active());
            let excess = ended.clone().count().saturating_sub(MAX_ENDED);
            if excess > 0 {
                let mut times: Vec<_> = ended.map(|(_, it)| it.changed_at).collect();
                let last_forgotten = *times.select_nth_unstable(excess - 1).1;
                known.retain(|_, it| it.is_active() || it.changed_at > last_forgotten);
            }
        }
        servers.retain(|_, known| !known.is_empty());
    }
}

/// A Spark server on which statements run, or have run lately.
struct Server {
    client: Client,
    /// The server returns only changes after this number; 0 = all operations.
    since: u64,
    /// The state that this node has pushed.
    pushed: Option<Arc<PushedState>>,
    busy_at: Instant,
    /// The server is not asked before this time.
    next_call_at: Instant,
}

impl Server {
    /// Pushes changed pools to Spark at once, so that the changes also apply to the tasks of running statements.
    async fn push_changes(&mut self) -> Result<(), SparkError> {
        if let Some(state) = self.client.state()
            && self
                .pushed
                .as_ref()
                .is_none_or(|it| !Arc::ptr_eq(it, &state))
        {
            self.client.push(&state).await?;
            self.pushed = Some(state);
        }
        Ok(())
    }
}

impl ServerService {
    /// What the plug-in last reported about an operation. `None` if it has reported nothing, or if Spark has no
    /// plug-in. `server` and `operation_id` are those of the statement.
    pub(crate) fn spark_operation(
        &self,
        server: &str,
        operation_id: &str,
    ) -> Option<Arc<SparkOperation>> {
        let servers = self.spark_operations.0.lock();
        let known = servers.get(server)?.get(operation_id)?;
        Some(Arc::clone(&known.operation))
    }

    /// The servers on which statements run, or have ended from `next_end` on. Advances `next_end`. A short statement can
    /// begin and end between two polls, and its usage and its tables must be recorded too.
    fn used_servers(&self, next_end: &mut (u64, JobId)) -> BTreeSet<String> {
        self.core.view(|registry| {
            let ended = registry.ended_from(*next_end, usize::MAX);
            if let Some(last) = ended.last() {
                *next_end = (last.completed_at_ms, JobId(last.job + 1));
            }
            let ran = ended
                .iter()
                .filter(|it| it.started_at_ms != 0 && !it.is_coordinator_hit())
                .map(|it| it.server.as_str());
            registry
                .busy_servers()
                .chain(ran)
                .map(str::to_owned)
                .collect()
        })
    }

    fn record_busy_servers(
        &self,
        busy: BTreeSet<String>,
        servers: &mut BTreeMap<String, Server>,
        options: ClientOptions,
        now: Instant,
    ) {
        for name in busy {
            let Ok(Some(address)) = self.core.options.servers.of_session(&name) else {
                continue;
            };
            if let Some(server) = servers.get_mut(&name)
                && server.client.address() == &*address
            {
                server.busy_at = now;
            } else if let Ok(client) = Client::new(&address, options) {
                let server = Server {
                    client,
                    since: 0,
                    pushed: None,
                    busy_at: now,
                    next_call_at: now,
                };
                servers.insert(name, server);
            }
        }
        servers.retain(|_, server| now.duration_since(server.busy_at) < KEPT_FOR);
    }

    async fn ask(&self, name: &str, server: &mut Server) {
        let answer = server.client.operations(server.since).await;
        let are_all = server.since == 0;
        // After an error, Spark may have restarted. A new Spark process numbers its changes from the start.
        server.since = 0;
        match answer {
            Ok(Some(answer)) => {
                server.since = answer.next;
                let operations = &self.spark_operations;
                let waits_changed =
                    operations.put(name, are_all, answer.operations, Instant::now());
                if !waits_changed.is_empty() {
                    let jobs = self
                        .core
                        .view(|registry| registry.jobs_of_operations(&waits_changed));
                    self.core.live.notify(jobs);
                }
                if let Err(error) = server.push_changes().await {
                    tracing::debug!(server = name, %error, "cannot push the pools to Spark");
                }
            }
            Err(error)
                if matches!(
                    error.kind,
                    SparkErrorKind::Refused | SparkErrorKind::Unreachable
                ) => {}
            Ok(None) | Err(_) => server.next_call_at = Instant::now() + RETRY_INTERVAL,
        }
    }
}

impl BackgroundService {
    /// Asks the plug-ins about their operations, and pushes changed pools to them. Never returns.
    pub async fn watch_spark_operations(self, options: ClientOptions) {
        let mut servers = BTreeMap::new();
        let mut clock = libra_actors::every(INTERVAL);
        let mut next_end = (self.view(Registry::clock_ms), JobId(0));
        let mut forgotten_at = Instant::now();
        loop {
            let now = clock.tick().await;
            self.servers.record_busy_servers(
                self.servers.used_servers(&mut next_end),
                &mut servers,
                options,
                now,
            );
            let due = servers.iter_mut().filter(|(_, server)| {
                now.duration_since(server.busy_at) < LAST_NUMBERS && server.next_call_at <= now
            });
            join_all(due.map(|(name, server)| self.servers.ask(name, server))).await;
            if now.saturating_duration_since(forgotten_at) >= FORGET_INTERVAL {
                forgotten_at = now;
                self.servers.spark_operations.forget_old(Instant::now());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use libra_actors::spark::TableWait;

    use super::*;

    const SERVER: &str = "sc://spark:15002";

    fn with_tasks(running_tasks: u64) -> SparkOperation {
        SparkOperation {
            running_tasks,
            ..SparkOperation::default()
        }
    }

    fn waiting() -> SparkOperation {
        SparkOperation {
            waits_for: Some(TableWait {
                table: "t".to_owned(),
                operations: vec!["b".to_owned()],
            }),
            ..SparkOperation::default()
        }
    }

    fn known(operations: &SparkOperations) -> Vec<String> {
        let servers = operations.0.lock();
        servers
            .values()
            .flat_map(|known| known.keys().cloned())
            .collect()
    }

    fn put(
        operations: &SparkOperations,
        are_all: bool,
        changed: &[(&str, SparkOperation)],
        now: Instant,
    ) -> Vec<String> {
        let changed = changed.iter();
        let changed = changed.map(|(id, operation)| ((*id).to_owned(), operation.clone()));
        operations.put(SERVER, are_all, changed.collect(), now)
    }

    #[test]
    fn only_ended_operations_expire() {
        let operations = SparkOperations::default();
        let begun = Instant::now();
        let three = [
            ("ended", with_tasks(0)),
            ("running", with_tasks(1)),
            ("waiting", waiting()),
        ];
        assert_eq!(put(&operations, true, &three, begun), ["waiting"]);
        operations.forget_old(begun + KEPT_FOR / 2);
        assert_eq!(known(&operations).len(), 3);
        operations.forget_old(begun + KEPT_FOR);
        assert_eq!(known(&operations), ["running", "waiting"]);

        let waits_no_more = [("waiting", with_tasks(1))];
        assert_eq!(put(&operations, false, &waits_no_more, begun), ["waiting"]);
        assert!(put(&operations, false, &waits_no_more, begun).is_empty());
        assert_eq!(known(&operations), ["running", "waiting"]);
        put(&operations, true, &[("new", with_tasks(1))], begun);
        assert_eq!(known(&operations), ["new"], "Spark was restarted");
    }

    #[test]
    fn the_oldest_ended_operations_are_evicted_when_the_limit_is_exceeded() {
        let operations = SparkOperations::default();
        let begun = Instant::now();
        put(&operations, false, &[("first", with_tasks(0))], begun);
        put(&operations, false, &[("active", with_tasks(1))], begun);
        let many = (0..MAX_ENDED).map(|n| (n.to_string(), with_tasks(0)));
        operations.put(SERVER, false, many.collect(), begun + INTERVAL);
        operations.forget_old(begun + INTERVAL);
        let known = known(&operations);
        assert_eq!(known.len(), MAX_ENDED + 1);
        assert!(known.contains(&"active".to_owned()) && !known.contains(&"first".to_owned()));
    }
}
