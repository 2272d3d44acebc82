//! Gives the actors of this node access to the replicated registry, by implementing their trait `RegistryPort`.

pub(crate) mod changes;
pub(crate) mod consensus;
pub(crate) mod secrets;
mod session_limit;
pub(crate) mod waits;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::{self, CommandClock};
use async_trait::async_trait;
use libra_actors::ports::{
    ChangeFeed, Feed, ProbeNeed, Proposed, RegistryPort, Retirable, SessionView,
};
use libra_config::cluster_settings::{RegistrySettings, SettingsSource};
use libra_proto::registry::{
    Applied, Command, ContentRecord, NodeRecord, PoolRecord, ResultManifest, ScanLimit, Settings,
    StatementRecord, applied, command,
};
use libra_proto::trace::{self, TraceContext};
use libra_proto::types::{
    CacheRequest, Epoch, JobId, NodeId, QueueEntry, QueueId, ServerDemand, SessionId,
};
use libra_raft::registry::{Registry, SHARED_SESSION, UnderReplicatedPage};
use libra_raft::{FeedEvent, Handle, ProposeError, ReadError};
use libra_storage::history::History;
use tokio::sync::watch;
use tracing::Span;

/// Maximum number of statements in one command of the reaper. The reaper ends overdue statements and deletes old ones.
const MAX_BATCH: usize = 500;
/// Other nodes get this many milliseconds to write an ended statement to their histories. They write once a second.
const HISTORY_DELAY_MS: u64 = 3_000;

pub(crate) fn stored_settings(registry: &Registry) -> RegistrySettings {
    RegistrySettings {
        level: registry.feature_level(),
        level_of_nodes: registry.level_of_nodes().unwrap_or_default(),
        settings: registry.settings().copied(),
        chosen: registry.chosen_settings().cloned(),
        has_policies: registry.policies().next().is_some(),
    }
}

pub(crate) struct StoredSettings(pub(crate) Handle);

impl SettingsSource for StoredSettings {
    fn version(&self) -> u64 {
        self.0.view(|it| it.settings().map_or(0, |it| it.version))
    }

    fn read(&self) -> RegistrySettings {
        self.0.view(stored_settings)
    }
}

/// Access to the registry on this node, for its actors and its service.
#[derive(Clone)]
pub struct RaftRegistry {
    pub(crate) handle: Handle,
    node: NodeId,
    pub(crate) history: History,
    clock: Arc<CommandClock>,
}

impl RaftRegistry {
    pub fn new(handle: Handle, node: NodeId, history: History) -> Self {
        let clock = Arc::new(CommandClock::default());
        Self {
            handle,
            node,
            history,
            clock,
        }
    }

    pub(crate) fn command(&self, kind: command::Kind) -> Command {
        Command {
            proposed_at_ms: self.now_ms(),
            proposer_node: self.node.0,
            kind: Some(kind),
            ..Command::default()
        }
    }

    /// Opens a tracing span for each statement that the command would start, if the statement belongs to a trace.
    fn assignment_spans(&self, term: u64, kind: &command::Kind) -> Vec<Span> {
        let command::Kind::StartStatements(batch) = kind else {
            return Vec::new();
        };
        if !trace::is_on() {
            return Vec::new();
        }
        let context = |registry: &Registry, job: &u64| {
            let statement = registry.statement(JobId(*job))?;
            let (parent, state) = (&statement.traceparent, &statement.tracestate);
            Some((JobId(*job), TraceContext::read(parent, Some(state))?))
        };
        let contexts: Vec<_> = self.view(|registry| {
            let jobs = batch.jobs.iter().chain(&batch.express_jobs);
            jobs.filter_map(|job| context(registry, job)).collect()
        });
        let span = |(job, context): (JobId, TraceContext)| {
            let span =
                tracing::debug_span!(target: trace::TARGET, "statement.grant", job_id = %job, term);
            trace::child_of(span, Some(&context))
        };
        contexts.into_iter().map(span).collect()
    }

    /// Reads this node's copy of the registry, without asking the leader.
    pub fn view<T>(&self, read: impl FnOnce(&Registry) -> T) -> T {
        self.handle.view(read)
    }

    /// Whether the node is up, and has not restarted since it had this boot id.
    pub fn is_up(&self, node: u64, boot_id: &str) -> bool {
        self.view(|registry| {
            let node = registry.node(NodeId(node));
            node.is_some_and(|node| node.state().is_up() && node.boot_id == boot_id)
        })
    }

    /// Waits until this node has applied every change that was acknowledged before the call.
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        self.handle.read_index().await
    }

    /// Results with too few replicas, according to the part of the registry's log that this node has applied so far. See
    /// [`Registry::under_replicated`].
    pub(crate) fn under_replicated(
        &self,
        from: JobId,
        max_checked: usize,
        max_found: usize,
    ) -> UnderReplicatedPage {
        self.view(|registry| registry.under_replicated(from, max_checked, max_found))
    }

    /// Returns the session epoch in which an ended statement's result was written. `None` if the statement has no
    /// result, or has not ended.
    pub(crate) fn result_epoch(&self, job: JobId) -> Option<Epoch> {
        self.view(|registry| {
            let statement = registry.statement(job)?;
            let ended = statement.state().has_ended();
            let manifest = statement.result.as_ref().filter(|_| ended)?;
            Some(Epoch(manifest.epoch))
        })
    }

    pub(crate) fn has_statement(&self, job: JobId) -> bool {
        self.view(|registry| registry.statement(job).is_some())
    }

    /// Whether the cluster has one session for all users, which the nodes must keep open.
    pub fn has_shared_session(&self) -> bool {
        self.view(Registry::has_shared_session)
    }

    /// Whether the shared session accepts statements, now or as soon as it has started.
    pub fn shared_session_is_live(&self) -> bool {
        let Ok(id) = SHARED_SESSION.parse() else {
            return false;
        };
        self.view(|registry| {
            let session = registry.session(&id);
            session.is_some_and(|session| session.state().is_live())
        })
    }

    /// Returns the id and the epoch of the shared session if it should move to another server. `None` if its
    /// server is not drained, if it has queued or running statements, or if it has state that would be lost.
    pub(crate) fn shared_session_to_relocate(&self) -> Option<(String, u64)> {
        let id = SHARED_SESSION.parse().ok()?;
        self.view(|registry| {
            let session = registry.session(&id)?;
            let server = registry.server(&session.server).filter(|it| it.is_fixed());
            let leaves = server.is_some_and(|server| server.draining);
            let is_idle = registry.active_of(&id).next().is_none();
            let wanted = leaves && is_idle && !session.has_state && session.state().is_live();
            wanted.then(|| (session.session_id.clone(), session.epoch))
        })
    }

    /// The cluster's settings in the registry.
    pub fn settings(&self) -> Option<Settings> {
        self.view(|registry| registry.settings().cloned())
    }

    /// The cluster's settings in the registry, with the values that were chosen for the cluster, and the feature
    /// level.
    pub fn known_settings(&self) -> RegistrySettings {
        self.view(stored_settings)
    }

    pub fn pools(&self) -> Vec<PoolRecord> {
        self.view(|registry| registry.pools().cloned().collect())
    }

    pub fn pool(&self, name: &str) -> Option<PoolRecord> {
        self.view(|registry| registry.pool(name).cloned())
    }
}

#[async_trait]
impl RegistryPort for RaftRegistry {
    async fn propose(&self, kind: command::Kind) -> Proposed {
        proposed(self.handle.propose(self.command(kind)).await)
    }

    async fn propose_as_leader(&self, term: u64, kind: command::Kind) -> Proposed {
        // The command may start many statements. Each of them gets a tracing span of its own.
        let _spans = self.assignment_spans(term, &kind);
        let command = self.command(kind);
        proposed(self.handle.propose_as_leader(term, command).await)
    }

    fn leadership(&self) -> watch::Receiver<Option<u64>> {
        self.handle.leadership()
    }

    fn predecessor(&self) -> Option<(NodeId, Duration)> {
        let before = self.handle.predecessor()?;
        Some((before.node_id, before.silent_for))
    }

    fn subscribe(&self) -> Box<dyn ChangeFeed> {
        Box::new(RaftFeed(self.handle.subscribe()))
    }

    fn owned_sessions(&self) -> Vec<SessionId> {
        self.view(|registry| {
            let owned = registry.sessions_owned_by(self.node);
            owned
                .filter_map(|session| session.session_id.parse().ok())
                .collect()
        })
    }

    fn session(&self, id: &SessionId) -> Option<SessionView> {
        self.view(|registry| {
            Some(SessionView {
                index: registry.applied_index(),
                session: registry.session(id)?.clone(),
                running: {
                    let running = registry.running_of(id);
                    running.filter(|it| !it.waits_again).cloned().collect()
                },
                state: registry.session_state(id).cloned(),
                orphaned_operations: registry.orphaned_operations_of(id).cloned().collect(),
                launched_with: launched_with(registry, id),
            })
        })
    }

    async fn confirm_epoch(&self, id: &SessionId, epoch: Epoch) -> Option<bool> {
        self.handle.read_index().await.ok()?;
        Some(self.view(|registry| {
            registry.session(id).is_some_and(|session| {
                session.epoch == epoch.0 && session.owner_node == self.node.0
            })
        }))
    }

    fn cache_request(&self, statement: &StatementRecord) -> Option<CacheRequest> {
        self.view(|registry| registry.cache_request(statement))
    }

    fn scan_limits(&self, statement: &StatementRecord) -> Vec<ScanLimit> {
        self.view(|registry| registry.scan_limits(statement.pools()))
    }

    fn unprobed_statements(&self, id: &SessionId) -> Vec<Arc<StatementRecord>> {
        self.view(|registry| registry.unprobed_of(id))
    }

    fn awaited_analyses(&self, id: &SessionId) -> Vec<Arc<StatementRecord>> {
        self.view(|registry| registry.awaited_analyses(id))
    }

    fn probe_need(&self, job: JobId, spark_session_id: &str) -> ProbeNeed {
        self.view(|registry| {
            let is_in_session = |statement: &StatementRecord| {
                let id = statement.session_id.parse().ok();
                let session = id.and_then(|id| registry.session(&id));
                session.is_some_and(|it| it.spark_session_id == spark_session_id)
            };
            let statement = registry.statement(job);
            match statement.filter(|it| Registry::lacks_probe_verdict(it) && is_in_session(it)) {
                Some(statement) if registry.is_worth_probing(statement) => ProbeNeed::Now,
                Some(_) => ProbeNeed::Later,
                None => ProbeNeed::Never,
            }
        })
    }

    fn uploaded_file(&self, user: &str, name: &str) -> Option<ContentRecord> {
        self.view(|registry| {
            let file = registry.file(user, name)?.file.as_ref()?;
            registry.content(&file.sha256).cloned()
        })
    }

    fn cached_result(
        &self,
        statement: &StatementRecord,
        key: &str,
    ) -> Option<(JobId, ResultManifest)> {
        self.view(|registry| {
            let source = registry.cached_result(statement, key)?;
            Some((JobId(source.job), source.result.clone()?))
        })
    }

    fn servers_in_use(&self) -> Vec<String> {
        self.view(|registry| registry.servers_in_use().map(str::to_owned).collect())
    }

    fn servers_waiting_for_pools(&self) -> Vec<String> {
        self.view(Registry::servers_waiting_for_pools)
    }

    fn demand(&self, server: &str) -> ServerDemand {
        self.view(|registry| registry.demand(server))
    }

    fn queue_ids(&self, jobs: &[JobId]) -> Vec<Option<QueueId>> {
        self.view(|registry| jobs.iter().map(|job| registry.queue_id(*job)).collect())
    }

    fn queue_entries(&self, jobs: &[JobId]) -> Vec<Option<QueueEntry>> {
        self.view(|registry| jobs.iter().map(|job| registry.queue_entry(*job)).collect())
    }

    fn backlog(&self, place: &QueueId) -> Vec<QueueEntry> {
        self.view(|registry| registry.backlog(place))
    }

    fn are_open(&self, sessions: &[SessionId]) -> Vec<bool> {
        self.view(|registry| {
            let sessions = sessions.iter();
            sessions.map(|id| registry.is_session_open(id)).collect()
        })
    }

    fn overdue(&self, now_ms: u64) -> Vec<JobId> {
        self.view(|registry| registry.overdue(now_ms, MAX_BATCH))
    }

    fn idle_sessions(&self, now_ms: u64) -> Vec<(SessionId, u64)> {
        self.view(|registry| registry.idle_sessions(now_ms))
    }

    fn retirable(&self, now_ms: u64) -> Retirable {
        let (jobs, sessions) = self.view(|registry| {
            let (mut jobs, sessions) = registry.retirable(now_ms, MAX_BATCH);
            // Statements stay in the registry until this node's history has them, and the other nodes have had time to
            // write them too.
            let has_peers = registry.nodes().nth(1).is_some();
            let min_age_ms = if has_peers { HISTORY_DELAY_MS } else { 0 };
            jobs.retain(|job| {
                let ended_ms = registry.statement(*job).map(|it| it.completed_at_ms);
                ended_ms.is_none_or(|ended_ms| {
                    now_ms.saturating_sub(ended_ms) >= min_age_ms
                        && self.history.has(*job, ended_ms)
                })
            });
            (jobs, sessions)
        });
        Retirable { jobs, sessions }
    }

    fn nodes(&self) -> Vec<NodeRecord> {
        self.view(|registry| registry.nodes().cloned().collect())
    }

    fn clock_ms(&self) -> u64 {
        self.view(Registry::clock_ms)
    }

    fn node_id(&self) -> NodeId {
        self.node
    }

    fn now_ms(&self) -> u64 {
        self.clock.now_ms(self.clock_ms())
    }

    fn uptime_ms(&self) -> u64 {
        clock::uptime_ms()
    }
}

/// Returns the Spark settings with which the server was launched for this session. Empty for an elastic server,
/// which has the defaults of all sessions from its launch. `None` for other servers.
fn launched_with(registry: &Registry, id: &SessionId) -> Option<BTreeMap<String, String>> {
    let session = registry.session(id)?;
    if registry
        .server(&session.server)
        .is_some_and(|it| it.is_elastic())
    {
        return Some(BTreeMap::new());
    }
    Some(registry.server(&session.exclusive_server_id)?.conf.clone())
}

/// Converts the answer to a proposal into the form that the actors expect. A command without an answer may still have
/// been applied. The actors see this in later changes of the registry.
fn proposed(answer: Result<Applied, ProposeError>) -> Proposed {
    match answer {
        Ok(applied) => match applied.result {
            Some(applied::Result::Rejected(rejection)) => Proposed::Rejected(Box::new(rejection)),
            _ => Proposed::Applied(Box::new(applied)),
        },
        Err(error) => Proposed::Unknown(error.to_string()),
    }
}

struct RaftFeed(libra_raft::ChangeFeed);

#[async_trait]
impl ChangeFeed for RaftFeed {
    async fn next(&mut self) -> Feed {
        match self.0.next().await {
            FeedEvent::Changes(changes, _) => Feed::Changes(changes),
            FeedEvent::Lagged => Feed::Lagged,
            FeedEvent::Closed => Feed::Closed,
        }
    }
}
