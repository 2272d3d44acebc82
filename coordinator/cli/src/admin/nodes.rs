//! `libra admin status`, `nodes …` and `snapshot`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_doctor::LOCAL_TOKEN_CHECK;
use libra_proto::admin::{
    AddNodeRequest, ChangeMembersResponse, ClusterStatusRequest, ClusterStatusResponse,
    DiagnoseRequest, DrainNodeRequest, Member, Node, PromoteNodeRequest, RemoveNodeRequest, Totals,
    TransferLeadershipRequest, TriggerSnapshotRequest, UndrainNodeRequest,
};
use libra_proto::types::Address;
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments};
use super::client::{Client, change, read};
use super::confirm::confirm;
use super::error::AdminError;
use crate::output::{
    Cell, Change, Fields, Page, Printable, Sink, Tone, age, count, json_name, or_empty, state,
    watch,
};

#[derive(Debug, Args)]
pub(super) struct StatusArguments {
    /// Shows what the contacted node knows, without asking the leader.
    #[arg(long)]
    local: bool,
    /// Also shows the registry's hash, which is equal on all nodes at the same log index.
    #[arg(long)]
    hash: bool,
    #[command(flatten)]
    pub(super) watch: WatchArguments,
}

#[derive(Debug, Args)]
pub(super) struct SnapshotArguments {
    /// The node's id [default: the contacted node].
    #[arg(value_name = "NODE", default_value = "0", hide_default_value = true)]
    node: u64,
}

#[derive(Debug, Subcommand)]
pub(super) enum NodesCommand {
    /// Lists the nodes with their role, state and load.
    List(WatchArguments),
    /// Shows details of one node: build, disk, clock, Spark servers, settings, lease.
    Show {
        /// The node's id [default: the contacted node].
        #[arg(value_name = "NODE", default_value = "0", hide_default_value = true)]
        node: u64,
        #[command(flatten)]
        watch: WatchArguments,
    },
    /// Adds a node to the cluster as a non-voting member; the node need not run yet.
    ///
    /// Then start the node with the other nodes' addresses in libra.cluster.peers. It copies the
    /// registry by itself. Then promote it.
    Add {
        /// The node's id (libra.node.id), which no other node uses or has used.
        #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
        node: u64,
        /// The gRPC address at which the other nodes reach it.
        #[arg(value_name = "HOST:PORT")]
        address: Address,
        /// Also gives the node a vote once it has caught up; the node must be running.
        #[arg(long)]
        promote: bool,
    },
    /// Gives a node a vote, once it has caught up with the leader.
    Promote(NodeArguments),
    /// Removes a node from the cluster; its sessions move to other nodes first.
    Remove(SureNodeArguments),
    /// Moves a node's sessions and leadership to other nodes. It takes no sessions until it is
    /// undrained or restarted.
    Drain(SureNodeArguments),
    /// Lets a drained node accept sessions again.
    Undrain(NodeArguments),
    /// Makes a node the leader.
    Transfer {
        /// The node's id [default: the most up-to-date voter].
        #[arg(value_name = "NODE", default_value = "0", hide_default_value = true)]
        node: u64,
    },
}

#[derive(Debug, Args)]
pub(super) struct NodeArguments {
    /// The node's id.
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
}

#[derive(Debug, Args)]
pub(super) struct SureNodeArguments {
    #[command(flatten)]
    node: NodeArguments,
    #[command(flatten)]
    sure: SureArguments,
}

/// Runs `libra admin status`.
pub(super) async fn status(
    client: &mut Client,
    sink: &Sink,
    arguments: StatusArguments,
) -> Result<(), AdminError> {
    let read = async || cluster(client, arguments.local, arguments.hash).await;
    watch(sink, arguments.watch.every, "libra admin status", read).await
}

async fn cluster(
    client: &mut Client,
    local: bool,
    with_state_hash: bool,
) -> Result<ClusterStatusResponse, AdminError> {
    let request = ClusterStatusRequest {
        local,
        with_state_hash,
    };
    read!(client, "show the cluster", cluster_status(request))
}

/// Runs a command for nodes.
pub(super) async fn nodes(
    client: &mut Client,
    sink: &Sink,
    command: NodesCommand,
) -> Result<(), AdminError> {
    match command {
        NodesCommand::List(every) => {
            let read = async || {
                let nodes = cluster(client, false, false).await?.nodes;
                Ok(Nodes { nodes })
            };
            watch(sink, every.every, "libra admin nodes list", read).await
        }
        NodesCommand::Show { node, watch: every } => {
            let action = match node {
                0 => "show the node".to_owned(),
                node => format!("show node {node}"),
            };
            let request = DiagnoseRequest { node_id: node };
            let read = async || read!(client, &action, diagnose(request));
            watch(sink, every.every, "libra admin nodes show", read).await
        }
        NodesCommand::Add {
            node,
            address,
            promote: also_promote,
        } => {
            let request = AddNodeRequest {
                node_id: node,
                address: address.to_string(),
            };
            let response = change!(client, &format!("add node {node}"), add_node(request))?;
            if also_promote {
                return promote(client, sink, node).await;
            }
            let votes = |member: &Member| member.node_id == node && member.voter;
            let done = if response.members.iter().any(votes) {
                format!("node {node} is already in the cluster and has a vote")
            } else {
                format!(
                    "node {node} is in the cluster, without a vote; next: libra admin nodes \
                     promote {node}"
                )
            };
            sink.show(&Change::new(done, None, response))
        }
        NodesCommand::Promote(NodeArguments { node }) => promote(client, sink, node).await,
        NodesCommand::Remove(SureNodeArguments {
            node: NodeArguments { node },
            sure,
        }) => {
            let action = format!("remove node {node}");
            confirm_leaving(client, node, &sure, &action).await?;
            let request = RemoveNodeRequest { node_id: node };
            let response = change!(client, &action, remove_node(request))?;
            let done = format!("node {node} is no longer in the cluster: you can stop its process");
            sink.show(&Change::new(done, None, response))
        }
        NodesCommand::Drain(arguments) => drain(client, sink, arguments).await,
        NodesCommand::Undrain(NodeArguments { node }) => {
            let action = format!("undrain node {node}");
            let request = UndrainNodeRequest { node_id: node };
            let response = change!(client, &action, undrain_node(request))?;
            let done = if response.changed {
                format!(
                    "node {node} accepts sessions again; to move some back: libra admin sessions rebalance"
                )
            } else {
                format!("node {node} was not draining")
            };
            sink.show(&Change::new(done, response.changed, ()))
        }
        NodesCommand::Transfer { node } => transfer(client, sink, node).await,
    }
}

async fn promote(client: &mut Client, sink: &Sink, node: u64) -> Result<(), AdminError> {
    let action = format!("promote node {node}");
    let request = PromoteNodeRequest { node_id: node };
    let response = change!(client, &action, promote_node(request))?;
    let done = format!("node {node} has a vote");
    sink.show(&Change::new(done, None, response))
}

/// Asks for confirmation before a node loses its sessions and its leadership.
async fn confirm_leaving(
    client: &mut Client,
    node: u64,
    sure: &SureArguments,
    action: &str,
) -> Result<(), AdminError> {
    if sure.yes {
        return Ok(());
    }
    let cluster = cluster(client, false, false).await?;
    let Some(it) = cluster.nodes.iter().find(|it| it.node_id == node) else {
        return confirm(false, action, &format!("Node {node} is not known."));
    };
    let leads = if cluster.leader == node {
        " It is the leader: another node takes over the leadership first."
    } else {
        ""
    };
    let consequence = format!(
        "Node {node} ({}, {}, {}) owns {} with {}. The sessions will move to other nodes.{leads}",
        it.grpc,
        json_name(it.role()),
        json_name(it.state()),
        count(it.sessions, "session"),
        count(it.running, "running statement")
    );
    confirm(false, action, &consequence)
}

async fn drain(
    client: &mut Client,
    sink: &Sink,
    arguments: SureNodeArguments,
) -> Result<(), AdminError> {
    let node = arguments.node.node;
    let action = format!("drain node {node}");
    confirm_leaving(client, node, &arguments.sure, &action).await?;
    let request = DrainNodeRequest { node_id: node };
    let response = change!(client, &action, drain_node(request))?;
    let left = match response.sessions_left {
        0 => "none are left".to_owned(),
        left => format!("{left} remain because no other node can take them"),
    };
    let leader = match response.leader {
        0 => "no leader is known".to_owned(),
        leader => format!("node {leader} leads"),
    };
    let moved = count(response.sessions_moved, "session");
    let already = if response.changed { "" } else { " already" };
    let done = format!("node {node} is draining{already}: {moved} moved, {left}; {leader}");
    sink.show(&Change::new(done, response.changed, ()))
}

async fn transfer(client: &mut Client, sink: &Sink, node: u64) -> Result<(), AdminError> {
    let action = match node {
        0 => "transfer leadership".to_owned(),
        node => format!("transfer leadership to node {node}"),
    };
    let request = TransferLeadershipRequest { to_node: node };
    let response = change!(client, &action, transfer_leadership(request))?;
    let changed = response.leader != response.from_node;
    let before = match (changed, response.from_node) {
        (false, _) => ", as before".to_owned(),
        (true, 0) => String::new(),
        (true, from) => format!(", before it node {from}"),
    };
    let (leader, term) = (response.leader, response.term);
    let done = format!("node {leader} leads in term {term}{before}");
    sink.show(&Change::new(done, changed, ()))
}

/// Runs `libra admin snapshot`.
pub(super) async fn snapshot(
    client: &mut Client,
    sink: &Sink,
    arguments: SnapshotArguments,
) -> Result<(), AdminError> {
    let request = TriggerSnapshotRequest {
        node_id: arguments.node,
    };
    let response = change!(client, "write a snapshot", trigger_snapshot(request))?;
    let (node, index) = (response.node_id, response.snapshot_index);
    let done = if response.written {
        format!("node {node} has written a snapshot at log index {index}")
    } else {
        format!("node {node} already has a snapshot at log index {index}")
    };
    sink.show(&Change::new(done, response.written, ()))
}

#[derive(Debug, Clone, Serialize)]
struct Nodes {
    nodes: Vec<Node>,
}

impl Printable for ChangeMembersResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |member: &Member| {
            let vote = if member.voter { "voter" } else { "learner" };
            vec![
                ("NODE", Cell::number(member.node_id)),
                ("VOTE", Cell::key(vote)),
                ("LAG", Cell::number(or_empty(member.lag))),
                ("GRPC", Cell::text(&member.address)),
            ]
        };
        Page::default().grid("no members are left", self.members.iter().map(row))
    }
}

impl Printable for Nodes {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let row = |node| node_row(node, now);
        Page::default().grid("no nodes", self.nodes.iter().map(row))
    }
}

fn node_row(node: &Node, now: DateTime<Utc>) -> Fields {
    let millis = |millis: Option<u64>| or_empty(millis.map(|millis| format!("{millis} ms")));
    vec![
        ("NODE", Cell::number(node.node_id)),
        ("ROLE", Cell::key(json_name(node.role()))),
        ("STATE", state(node.state())),
        ("FOR", Cell::number(age(node.state_since_ms, now))),
        ("LAG", Cell::number(or_empty(node.lag))),
        ("HEARD", Cell::number(millis(node.heard_ms_ago)).optional()),
        ("LEASE", Cell::number(millis(node.lease_left_ms)).optional()),
        ("SESSIONS", Cell::number(node.sessions)),
        ("RUNNING", Cell::number(node.running)),
        ("VERSION", Cell::text(&node.version).optional()),
        ("GRPC", Cell::key(&node.grpc)),
        ("REST", Cell::text(&node.http).optional()),
    ]
}

/// The number of sessions, with the setting that limits it in the cluster's mode.
fn sessions_text(totals: &Totals) -> String {
    let (used, limit) = totals.limited_sessions();
    let shared = if totals.unlimited_sessions > 0 {
        ", and the shared one"
    } else {
        ""
    };
    format!("{used} of {limit} ({}){shared}", totals.session_setting())
}

impl Printable for ClusterStatusResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let totals = self.totals.unwrap_or_default();
        let leader = match self.leader {
            0 => Cell::text("none").toned(Tone::Bad),
            leader => Cell::text(format!("node {leader}, term {}", self.term)),
        };
        let applied = format!(
            "{} of {} log entries, feature level {}",
            self.applied_index, self.last_log_index, self.feature_level
        );
        let sessions = sessions_text(&totals);
        let statements = format!(
            "{} running, {} queued, {} ended and kept",
            totals.running, totals.queued, totals.ended
        );
        let mut facts = vec![
            ("cluster", Cell::text(&self.cluster_name)),
            ("leader", leader),
            ("applied", Cell::text(applied)),
            ("sessions", Cell::text(sessions)),
            ("statements", Cell::text(statements)),
        ];
        if totals.orphaned_operations > 0 {
            let held = format!("{} held by orphaned operations", totals.orphaned_operations);
            facts.push(("slots", Cell::text(held).toned(Tone::Warn)));
        }
        if totals.waiting_for_lock > 0 {
            let waiting = format!(
                "{} of the running statements wait for a table lock",
                totals.waiting_for_lock
            );
            facts.push(("locks", Cell::text(waiting).toned(Tone::Warn)));
        }
        if self.checks_tokens_locally {
            facts.push(("tokens", Cell::text(LOCAL_TOKEN_CHECK).toned(Tone::Warn)));
        }
        if self.state_hash != 0 {
            let hash = format!("{:016x}", self.state_hash);
            facts.push(("state hash", Cell::text(hash)));
        }
        if !self.from_leader {
            let seen = format!("as seen by node {}, may be out of date", self.node_id);
            facts.push(("seen", Cell::text(seen).toned(Tone::Warn)));
        }
        let row = |node| node_row(node, now);
        Page::default()
            .facts(facts)
            .grid("no nodes", self.nodes.iter().map(row))
    }
}
