//! Writes log lines and counters for the registry's stream of events.
//!
//! The owner of a session logs events of the session and its statements. The leader logs all other events. So each
//! event is logged by one node. Most changes by administrators have the same name and details as in the audit log.
//!
//! **Invariant:** events from before the start of this process are neither logged nor counted.

use std::sync::Arc;

use libra_proto::events::event::Kind;
use libra_proto::events::{Event, NodeState, Position, ServerGroupChanged};
use libra_proto::registry::{NodeRecord, SessionRecord};
use libra_proto::secrets;
use libra_proto::types::{JobId, NodeId};
use libra_raft::{Events, Handle};
use libra_service::{BackgroundService, describe_change};
use prometheus::{IntCounter, IntCounterVec, Opts, Registry as Metrics};

use crate::pool_metrics::PoolMetrics;

/// Maximum number of events that are read at once.
const PAGE_SIZE: usize = 256;

/// Values of the label `event` in the metric `libra_session_events_total`.
const SESSION_EVENTS: [&str; 7] = [
    "created",
    "reopened",
    "taken-over",
    "moved",
    "reset",
    "closed",
    "failed",
];

/// Logs and counts the events of the registry.
pub(crate) struct EventLog {
    handle: Handle,
    node: NodeId,
    events: Events,
    /// The last event that has been logged.
    position: Position,
    session_events: IntCounterVec,
    batch_restarts: IntCounter,
    pools: PoolMetrics,
    service: BackgroundService,
}

impl EventLog {
    /// Registers the metrics. Only events after this call will be logged and counted.
    ///
    /// # Errors
    /// If the name of a metric is in use.
    pub(crate) fn new(
        metrics: &Metrics,
        service: BackgroundService,
        handle: Handle,
        node: NodeId,
    ) -> Result<Self, prometheus::Error> {
        let session_events = Opts::new(
            "libra_session_events_total",
            "Session events on this node, by event type",
        );
        let session_events = IntCounterVec::new(session_events, &["event"])?;
        for event in SESSION_EVENTS {
            let _ = session_events.with_label_values(&[event]);
        }
        metrics.register(Box::new(session_events.clone()))?;
        let batch_restarts = IntCounter::new(
            "libra_batch_restarts_total",
            "Failed batch attempts that triggered a restart, counted while this node was the leader",
        )?;
        metrics.register(Box::new(batch_restarts.clone()))?;
        let events = handle.events();
        Ok(Self {
            position: events.newest(),
            node,
            events,
            session_events,
            batch_restarts,
            pools: PoolMetrics::new(metrics)?,
            service,
            handle,
        })
    }

    /// Logs and counts events until the future is dropped.
    ///
    /// # Cancel safety
    /// May be dropped at any time.
    pub(crate) async fn run(mut self) {
        loop {
            match self.events.after(self.position, PAGE_SIZE) {
                Ok(page) if page.reached == self.position => {
                    self.events.wait_beyond(self.position).await;
                }
                Ok(page) => {
                    for event in page.events {
                        self.service.audit(&event);
                        self.log(&secrets::redact_event(&event));
                    }
                    self.position = page.reached;
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot read some events, so they are not logged");
                    self.position = self.events.newest();
                }
            }
        }
    }

    fn log(&self, event: &Event) {
        let Some(kind) = &event.kind else { return };
        let log_index = event.position.unwrap_or_default().index;
        let job_id = match kind {
            Kind::StatementAccepted(it) => &it.job_id,
            Kind::StatementStarted(it) => &it.job_id,
            Kind::StatementEnded(it) => &it.job_id,
            _ => "",
        };
        if matches!(
            kind,
            Kind::BatchAccepted(_) | Kind::BatchRestarting(_) | Kind::BatchEnded(_)
        ) {
            // Each node has the event, and only the leader logs it.
            if self.handle.leadership().borrow().is_some() {
                log_batch(kind, log_index);
                if matches!(kind, Kind::BatchRestarting(_)) {
                    self.batch_restarts.inc();
                }
            }
        } else if let Ok(job) = job_id.parse::<JobId>() {
            self.log_statement(kind, job, log_index);
        } else if let Some(id) = kind.session_id() {
            let session = id.parse().ok();
            let session = session.and_then(|id| self.handle.view(|it| it.session(&id).cloned()));
            if let Some(session) = session {
                self.log_session(kind, event.at_ms, &session, log_index);
            }
        } else {
            if let Kind::PoolRemoved(it) = kind {
                self.pools.remove_pool(&it.name);
            }
            if let Some(term) = *self.handle.leadership().borrow() {
                self.log_cluster(kind, event.at_ms, term, log_index);
            }
        }
    }

    fn log_statement(&self, kind: &Kind, job: JobId, log_index: u64) {
        let owned = self.handle.view(|registry| {
            let statement = registry.statement(job)?;
            let session = registry.session(&statement.session_id.parse().ok()?)?;
            let is_ours = session.owner_node == self.node.0;
            is_ours.then(|| (Arc::clone(statement), session.epoch))
        });
        if let Some((statement, epoch)) = owned {
            self.pools.record(kind, &statement, epoch, log_index);
        }
    }

    fn log_session(&self, kind: &Kind, at_ms: u64, session: &SessionRecord, log_index: u64) {
        let (session_id, user) = (&session.session_id, &session.user);
        let mode = session.mode().label();
        let count = |event: &str| self.session_events.with_label_values(&[event]).inc();
        let is_owner = session.owner_node == self.node.0;
        match kind {
            Kind::SessionCreated(it) if it.owner_node == self.node.0 => {
                let (epoch, server) = (it.epoch, &it.server);
                // A reopened session keeps its first creation time.
                let is_new = session.created_at_ms == at_ms;
                let what = if is_new { "created" } else { "reopened" };
                count(what);
                tracing::info!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    server,
                    log_index,
                    "session {what}"
                );
            }
            Kind::SessionMoved(it) if it.to_node == self.node.0 => {
                count("taken-over");
                let (epoch, from_node) = (it.epoch, it.from_node);
                tracing::info!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    from_node,
                    log_index,
                    "session taken over"
                );
            }
            Kind::SessionReset(it) if is_owner && !it.continues_on.is_empty() => {
                count("moved");
                let (epoch, reason, server) = (session.epoch, &it.reason, &it.continues_on);
                tracing::info!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    reason,
                    server,
                    log_index,
                    "session continues in another Spark session, with the same state"
                );
            }
            Kind::SessionReset(it) if is_owner => {
                count("reset");
                let (epoch, reason) = (session.epoch, &it.reason);
                tracing::warn!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    reason,
                    log_index,
                    "Spark session lost; the session gets a new one"
                );
            }
            Kind::SessionEnded(it) if is_owner && it.failed => {
                count("failed");
                let error = session.error.clone().unwrap_or_default();
                let (epoch, error_class, reason) =
                    (session.epoch, error.error_class, error.message);
                tracing::warn!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    error_class,
                    reason,
                    log_index,
                    "session failed"
                );
            }
            Kind::SessionEnded(it) if is_owner => {
                count("closed");
                let (epoch, statements) = (session.epoch, session.total_statements);
                let reason = &it.reason;
                tracing::info!(
                    session_id,
                    user,
                    mode,
                    epoch,
                    statements,
                    reason,
                    log_index,
                    "session closed"
                );
            }
            _ => {}
        }
    }

    fn log_cluster(&self, kind: &Kind, at_ms: u64, term: u64, log_index: u64) {
        match kind {
            Kind::NodeRegistered(it) => {
                let (node_id, grpc, boot_id) = (it.node_id, &it.grpc, &it.boot_id);
                tracing::info!(node_id, grpc, boot_id, term, log_index, "node up");
            }
            Kind::NodeStateChanged(it) => {
                let node_id = it.node_id;
                let NodeRecord {
                    grpc,
                    boot_id,
                    registered_at_ms,
                    ..
                } = self
                    .handle
                    .view(|registry| registry.node(NodeId(node_id)).cloned())
                    .unwrap_or_default();
                match it.after() {
                    NodeState::Down => {
                        tracing::warn!(node_id, grpc, boot_id, term, log_index, "node down");
                    }
                    NodeState::Draining => {
                        tracing::info!(node_id, term, log_index, "node draining");
                    }
                    // The node has just registered, and that event has been logged.
                    _ if registered_at_ms == at_ms => {}
                    _ => tracing::info!(node_id, grpc, boot_id, term, log_index, "node up"),
                }
            }
            Kind::ServerGroupChanged(it) => log_server_group(it, term, log_index),
            Kind::SettingsChanged(it) => {
                let settings = self.handle.view(|registry| registry.settings().copied());
                let version = it.version;
                tracing::info!(version, ?settings, term, log_index, "settings changed");
            }
            _ => {
                if let Some((name, change)) = describe_change(kind) {
                    tracing::info!(%change, term, log_index, "{}", name.replace('-', " "));
                }
            }
        }
    }
}

fn log_server_group(change: &ServerGroupChanged, term: u64, log_index: u64) {
    let ServerGroupChanged {
        name: server_group,
        action,
        server,
        desired_servers,
        servers,
        reason,
        ..
    } = change;
    if server.is_empty() {
        tracing::info!(
            server_group,
            reason,
            term,
            log_index,
            "server group {action}"
        );
    } else if matches!(action.as_str(), "failed" | "abandoned" | "lost") {
        tracing::warn!(
            server_group,
            server,
            reason,
            desired_servers,
            servers,
            term,
            log_index,
            "server {action}"
        );
    } else {
        tracing::info!(
            server_group,
            server,
            reason,
            desired_servers,
            servers,
            term,
            log_index,
            "server {action}"
        );
    }
}

/// Logs an event of a batch. The line contains neither arguments nor messages, because these may contain secrets.
fn log_batch(kind: &Kind, log_index: u64) {
    match kind {
        Kind::BatchAccepted(it) => {
            let (batch_id, pool, user) = (&it.batch_id, &it.pool, &it.user);
            tracing::info!(batch_id, pool, user, log_index, "batch accepted");
        }
        Kind::BatchRestarting(it) => {
            let (batch_id, attempt, error_class) = (&it.batch_id, it.attempt, &it.error_class);
            let (evidence, pause_ms) = (&it.termination_evidence, it.pause_ms);
            tracing::warn!(
                batch_id,
                attempt,
                error_class,
                evidence,
                pause_ms,
                log_index,
                "batch restarts"
            );
        }
        Kind::BatchEnded(it) => {
            let (batch_id, pool, user) = (&it.batch_id, &it.pool, &it.user);
            let (state, exit_code, run_ms) = (&it.state, it.exit_code, it.execution_time_ms);
            let error_class = Some(&it.error_class).filter(|class| !class.is_empty());
            tracing::info!(
                batch_id,
                pool,
                user,
                state,
                exit_code,
                error_class,
                run_ms,
                log_index,
                "batch ended"
            );
        }
        _ => {}
    }
}
