//! Use cases: the facts for `libra admin doctor`, and the problems that the console finds in the same facts.
//!
//! While somebody looks at the console, a background task asks the other nodes and Spark again and again. An unwatched
//! cluster makes no such calls. So the first page relies only on what this node knows.
//!
//! **Invariant:** no page waits for these calls, so a node or a Spark server that hangs does not slow it down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use libra_doctor::{Check, Facts, Finding, Severity, evaluate};
use libra_proto::admin::{GatherFactsResponse, NodeReply, ServerState};
use libra_proto::peer::diagnostics_client::DiagnosticsClient;
use libra_proto::peer::{CheckNodeRequest, CheckNodeResponse};
use libra_proto::types::NodeId;
use libra_storage::peer::Peers;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::clock::now_ms;
use crate::cluster::server_status::ServerReport;
use crate::{BackgroundService, Caller, ClusterService, ServiceError};

/// The pause between two runs of the diagnostics.
const PAUSE: Duration = Duration::from_secs(2);
/// Diagnostics keep running for this long after a page has asked for them.
const WATCHED_FOR: Duration = Duration::from_secs(120);
/// The deadline for reading this node's own facts.
const READ_TIMEOUT: Duration = Duration::from_secs(1);
/// How long another node may take to answer.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster's problems, and the states of its Spark servers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Diagnostics {
    /// What `doctor` calls problems. Empty for a plain user, because the texts can name the work of others.
    pub problems: Vec<Finding>,
    /// The checks that have found problems. All callers get them.
    pub failed_checks: Vec<Check>,
    /// The numbers of Spark servers that work, that this node cannot use, and that have not started yet.
    pub servers_up: usize,
    pub servers_down: usize,
    pub servers_starting: usize,
}

#[derive(Debug, Default)]
pub(crate) struct DiagnosticsMonitor {
    /// `None` while nobody watches.
    latest: watch::Sender<Option<(Diagnostics, ServerReports)>>,
    asked_at: Mutex<Option<Instant>>,
    asked: Notify,
}

type ServerReports = Arc<BTreeMap<String, ServerReport>>;

impl DiagnosticsMonitor {
    pub(crate) fn server_reports(&self) -> ServerReports {
        self.latest
            .borrow()
            .as_ref()
            .map(|(_, reports)| Arc::clone(reports))
            .unwrap_or_default()
    }

    fn is_watched(&self) -> bool {
        self.asked_at
            .lock()
            .is_some_and(|at| at.elapsed() < WATCHED_FOR)
    }
}

/// Tells an open page when the diagnostics have changed.
pub struct DiagnosticsChanges(watch::Receiver<Option<(Diagnostics, ServerReports)>>);

impl DiagnosticsChanges {
    /// Waits for the next change. May be dropped and called again.
    pub async fn next(&mut self) {
        // An error means that the node stops, and the page's stream ends anyway.
        let _ = self.0.changed().await;
    }
}

impl ClusterService {
    /// Returns the cluster's diagnostics. They are a few seconds old at most.
    pub async fn diagnostics(&self, caller: &Caller) -> Diagnostics {
        let monitor = &self.diagnostics_monitor;
        *monitor.asked_at.lock() = Some(Instant::now());
        monitor.asked.notify_one();
        let latest = monitor.latest.borrow().clone();
        let mut diagnostics = match latest {
            Some((diagnostics, _)) => diagnostics,
            None => diagnostics_of(self.add_own_facts(GatherFactsResponse::default()).await),
        };
        if caller.may_observe().is_err() {
            diagnostics.problems.clear();
        }
        diagnostics
    }

    /// Follows the changes of [`ClusterService::diagnostics`].
    pub fn diagnostics_changes(&self) -> DiagnosticsChanges {
        DiagnosticsChanges(self.diagnostics_monitor.latest.subscribe())
    }

    /// Collects the facts about the cluster now. Needs no quorum.
    ///
    /// # Errors
    /// When the caller is neither an admin nor a viewer.
    pub async fn gather_facts(
        &self,
        caller: &Caller,
        peers: &Peers,
    ) -> Result<GatherFactsResponse, ServiceError> {
        caller.may_observe()?;
        let limit = NODE_TIMEOUT.min(caller.time_left() / 3);
        let brief = Caller::anonymous(Instant::now() + limit);
        let has_quorum =
            async { self.core.leader().is_some() && self.core.catch_up(&brief).await.is_ok() };
        let (others, has_quorum) = tokio::join!(ask_nodes(peers, limit), has_quorum);
        let mut facts = self.add_own_facts(others).await;
        if !has_quorum {
            // The caller's token may be revoked, so nothing about the work of users is shown.
            facts.cluster = Some(self.cluster());
            facts.locks.clear();
            facts.cache_blockers.clear();
            facts.lineage = None;
            facts.policies = None;
            facts.server_groups.clear();
        }
        Ok(facts)
    }

    async fn add_own_facts(&self, mut facts: GatherFactsResponse) -> GatherFactsResponse {
        let this_node = Caller::anonymous(Instant::now() + READ_TIMEOUT).with_stale_reads(true);
        let reply = NodeReply {
            sent_at_ms: now_ms(),
            diagnosis: self.diagnose(&this_node).await.ok(),
            received_at_ms: now_ms(),
            error: String::new(),
        };
        facts.replies.insert(self.core.options.node_id.0, reply);
        facts.cluster.get_or_insert_with(|| self.cluster());
        facts.locks = self.servers.locks(&this_node).await.unwrap_or_default();
        let at_ms = self.core.now_ms();
        facts.cache_blockers = self.core.view(|it| it.cache_blockers(at_ms));
        facts.lineage = self.core.view(|it| it.lineage_status(at_ms));
        facts.policies = self.core.view(|it| it.policy_status(at_ms));
        facts.server_groups = self
            .servers
            .server_groups(&this_node)
            .await
            .unwrap_or_default();
        facts
    }
}

impl BackgroundService {
    /// Repeats the diagnostics while somebody watches. Never returns.
    pub async fn run_diagnostics(self, peers: Peers) {
        let monitor = &self.cluster.diagnostics_monitor;
        loop {
            monitor.asked.notified().await;
            while monitor.is_watched() {
                let (nodes, servers) =
                    tokio::join!(ask_nodes(&peers, NODE_TIMEOUT), self.cluster.ask_servers());
                let new = Some((
                    diagnostics_of(self.cluster.add_own_facts(nodes).await),
                    Arc::new(servers),
                ));
                monitor
                    .latest
                    .send_if_modified(|latest| std::mem::replace(latest, new) != *latest);
                sleep(PAUSE).await;
            }
            monitor.latest.send_replace(None);
        }
    }
}

/// Asks all other nodes at once, so that dead nodes do not delay the others.
async fn ask_nodes(peers: &Peers, limit: Duration) -> GatherFactsResponse {
    let sent_at_ms = now_ms();
    let calls = peers.others().into_iter().map(|it| async move {
        (
            it.node_id,
            ask_node(peers, it.node_id, limit).await,
            now_ms(),
        )
    });
    let mut facts = GatherFactsResponse::default();
    for (node, answer, received_at_ms) in join_all(calls).await {
        let error = answer.as_ref().err().cloned().unwrap_or_default();
        let CheckNodeResponse { diagnosis, cluster } = answer.unwrap_or_default();
        facts.cluster = facts.cluster.or(cluster.filter(|it| it.from_leader));
        facts.replies.insert(
            node.0,
            NodeReply {
                diagnosis,
                error,
                sent_at_ms,
                received_at_ms,
            },
        );
    }
    facts
}

async fn ask_node(
    peers: &Peers,
    node: NodeId,
    limit: Duration,
) -> Result<CheckNodeResponse, String> {
    let mut client =
        DiagnosticsClient::new(peers.calls_channel(node).map_err(|it| it.to_string())?);
    let call = peers.peer_identity().call(node);
    match timeout(limit, client.check_node(CheckNodeRequest { call })).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status.message().to_owned()),
        Err(_) => Err(format!("no answer within {} s", limit.as_secs())),
    }
}

/// Leaves out Spark's guarantees, because a broken one is only a warning.
fn diagnostics_of(gathered: GatherFactsResponse) -> Diagnostics {
    let facts = Facts::new(gathered, Vec::new());
    let mut diagnostics = Diagnostics {
        problems: evaluate(&facts),
        ..Diagnostics::default()
    };
    diagnostics
        .problems
        .retain(|it| it.severity == Severity::Problem);
    diagnostics.failed_checks = diagnostics.problems.iter().map(|it| it.check).collect();
    diagnostics.failed_checks.dedup();
    for server in facts.server_groups.iter().flat_map(|it| &it.servers) {
        match server.state() {
            _ if server.unreachable => diagnostics.servers_down += 1,
            ServerState::Ready | ServerState::Draining => diagnostics.servers_up += 1,
            ServerState::Starting | ServerState::Warming => diagnostics.servers_starting += 1,
            ServerState::Ending | ServerState::Unspecified => {}
        }
    }
    diagnostics
}
