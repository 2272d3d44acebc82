//! Use case: the problems of the cluster, by the rules of `libra admin doctor`.
//!
//! While somebody looks at the console, a background task asks the other nodes and Spark again and again. An unwatched
//! cluster makes no such calls. So the first page is judged by what this node knows alone.
//!
//! **Invariant:** no page waits for these calls, so a node or a Spark server that hangs does not slow it down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_doctor::{Check, Clock, Facts, Finding, NodeFacts, Reply, Severity, judge};
use libra_proto::admin::{ClusterStatusResponse, Node, NodeState, ServerState};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::cluster::server_status::ServerReport;
use crate::{BackgroundService, Caller, ClusterService};

/// The pause between two checkups.
const PAUSE: Duration = Duration::from_secs(2);
/// Checkups go on for this long after a page has asked for one.
const WATCHED_FOR: Duration = Duration::from_secs(120);
/// The deadline for reading this node's own facts.
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// How the cluster is.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Checkup {
    /// What `doctor` calls problems. Empty for a plain user, because the texts can name the work of others.
    pub problems: Vec<Finding>,
    /// The checks that have found problems. All callers get them.
    pub failed_checks: Vec<Check>,
    /// The numbers of Spark servers that work, that this node cannot use, and that have not started yet.
    pub servers_up: usize,
    pub servers_down: usize,
    pub servers_starting: usize,
}

/// What the other nodes have answered.
#[derive(Debug, Default)]
pub struct NodeReplies {
    /// By node id.
    pub replies: BTreeMap<u64, Reply>,
    /// Only the leader knows how far each node lags.
    pub status_of_leader: Option<ClusterStatusResponse>,
}

#[derive(Debug, Default)]
pub(crate) struct Checkups {
    /// `None` while nobody watches.
    latest: watch::Sender<Option<(Checkup, ServerReports)>>,
    asked_at: Mutex<Option<Instant>>,
    asked: Notify,
}

type ServerReports = Arc<BTreeMap<String, ServerReport>>;

impl Checkups {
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

/// Tells an open page when the checkup has changed.
pub struct CheckupChanges(watch::Receiver<Option<(Checkup, ServerReports)>>);

impl CheckupChanges {
    /// Waits for the next change. May be dropped and called again.
    pub async fn next(&mut self) {
        // An error means that the node stops, and the page's stream ends anyway.
        let _ = self.0.changed().await;
    }
}

impl ClusterService {
    /// Returns how the cluster is. The answer is a few seconds old at most.
    pub async fn checkup(&self, caller: &Caller) -> Checkup {
        let checkups = &self.checkups;
        *checkups.asked_at.lock() = Some(Instant::now());
        checkups.asked.notify_one();
        let latest = checkups.latest.borrow().clone();
        let mut checkup = match latest {
            Some((checkup, _)) => checkup,
            None => checkup_of(&self.facts(NodeReplies::default()).await),
        };
        if caller.may_observe().is_err() {
            checkup.problems.clear();
        }
        checkup
    }

    /// Follows the changes of [`ClusterService::checkup`].
    pub fn checkup_changes(&self) -> CheckupChanges {
        CheckupChanges(self.checkups.latest.subscribe())
    }

    /// Adds what this node knows. Leaves out Spark's promises, because a broken one is only a warning.
    async fn facts(&self, others: NodeReplies) -> Facts {
        let NodeReplies {
            mut replies,
            status_of_leader,
        } = others;
        let this_node = Caller::anonymous(Instant::now() + READ_TIMEOUT).with_stale_reads(true);
        if let Ok(diagnosis) = self.diagnose(&this_node).await {
            replies.insert(
                diagnosis.node_id,
                Reply::Direct {
                    diagnosis: Box::new(diagnosis),
                    clock: Clock::default(),
                },
            );
        }
        let cluster = status_of_leader.unwrap_or_else(|| self.cluster());
        let nodes = cluster.nodes.iter().map(|entry| NodeFacts {
            reply: replies
                .remove(&entry.node_id)
                .unwrap_or_else(|| assumed_reply(entry)),
            entry: entry.clone(),
        });
        let nodes = nodes.collect();
        Facts {
            nodes,
            cluster,
            promises: Vec::new(),
            locks: self.servers.locks(&this_node).await.unwrap_or_default(),
            server_groups: self
                .servers
                .server_groups(&this_node)
                .await
                .unwrap_or_default(),
        }
    }
}

impl BackgroundService {
    /// Repeats the checkup while somebody watches. Never returns.
    pub async fn run_checkups<F: Future<Output = NodeReplies>>(self, ask_nodes: impl Fn() -> F) {
        let checkups = &self.cluster.checkups;
        loop {
            checkups.asked.notified().await;
            while checkups.is_watched() {
                let (nodes, servers) = tokio::join!(ask_nodes(), self.cluster.ask_servers());
                let new = Some((
                    checkup_of(&self.cluster.facts(nodes).await),
                    Arc::new(servers),
                ));
                checkups
                    .latest
                    .send_if_modified(|latest| std::mem::replace(latest, new) != *latest);
                sleep(PAUSE).await;
            }
            checkups.latest.send_replace(None);
        }
    }
}

/// What stands for the reply of a node that was not asked.
fn assumed_reply(node: &Node) -> Reply {
    if node.state() == NodeState::Down {
        Reply::Nothing {
            reason: "its lease has expired".to_owned(),
        }
    } else {
        Reply::Unknown
    }
}

fn checkup_of(facts: &Facts) -> Checkup {
    let mut checkup = Checkup {
        problems: judge(facts),
        ..Checkup::default()
    };
    checkup
        .problems
        .retain(|it| it.severity == Severity::Problem);
    checkup.failed_checks = checkup.problems.iter().map(|it| it.check).collect();
    checkup.failed_checks.dedup();
    for server in facts.server_groups.iter().flat_map(|it| &it.servers) {
        match server.state() {
            _ if server.unreachable => checkup.servers_down += 1,
            ServerState::Ready | ServerState::Draining => checkup.servers_up += 1,
            ServerState::Starting | ServerState::Warming => checkup.servers_starting += 1,
            ServerState::Ending | ServerState::Unspecified => {}
        }
    }
    checkup
}
