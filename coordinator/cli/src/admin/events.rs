//! `libra admin events`.

use std::time::Duration;

use chrono::{DateTime, Utc};
use clap::Args;
use libra_proto::admin::watch_events_request::Begin;
use libra_proto::admin::{WatchEventsRequest, WatchEventsResponse};
use libra_proto::events::event::Kind;
use libra_proto::events::{Event, EventKind, Position, StatementEnded, StatementState};
use libra_proto::json::rfc3339;
use serde::Serialize;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status, Streaming};

use super::arguments::one_of;
use super::client::{Client, Stub};
use super::error::AdminError;
use crate::output::{Page, Printable, Sink, count, json_name};
use crate::time::point;
use crate::{shutdown, tell};

const ACTION: &str = "show events";
/// Delay before the next attempt to connect.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

/// Shows the stored events, and with `--follow` also new ones until Ctrl-C.
pub(super) async fn events(
    client: &mut Client,
    sink: &Sink,
    arguments: EventsArguments,
) -> Result<(), AdminError> {
    let shutdown = shutdown::requested().map_err(AdminError::Output)?;
    tokio::select! {
        () = shutdown => Ok(()),
        ended = Box::pin(show_events(client, sink, &arguments)) => ended,
    }
}

async fn show_events(
    client: &mut Client,
    sink: &Sink,
    arguments: &EventsArguments,
) -> Result<(), AdminError> {
    let mut begin = arguments.from;
    let since_ms = arguments.since.unwrap_or_default();
    if !arguments.follow {
        let stream = open(client, arguments, begin).await?;
        return show_stored(sink, stream, client.timeout(), since_ms).await;
    }
    let mut connected = false;
    loop {
        let ended = match open(client, arguments, begin).await {
            Ok(stream) => {
                connected = true;
                show_stream(sink, stream, &mut begin, since_ms).await
            }
            Err(error) => Err(error),
        };
        match ended {
            // Retry only after a first successful connection: otherwise the address is probably wrong.
            Err(error) if !connected || !is_transient(&error) => return Err(error),
            Err(error) => tell(&format!("libra: {error}; trying again")),
            Ok(()) => {}
        }
        sleep(RECONNECT_DELAY).await;
    }
}

fn is_transient(error: &AdminError) -> bool {
    match error {
        AdminError::Unreachable { .. } | AdminError::TimedOut { .. } => true,
        AdminError::Refused { status, .. } => matches!(
            status.code(),
            Code::Unavailable
                | Code::Unknown
                | Code::Internal
                | Code::Cancelled
                | Code::DeadlineExceeded
                | Code::ResourceExhausted
        ),
        _ => false,
    }
}

async fn open(
    client: &mut Client,
    arguments: &EventsArguments,
    begin: Begin,
) -> Result<Streaming<WatchEventsResponse>, AdminError> {
    let request = WatchEventsRequest {
        kinds: arguments.kind.iter().map(|it| (*it).into()).collect(),
        session_id: arguments.session.clone().unwrap_or_default(),
        begin: Some(begin),
        stored_only: !arguments.follow,
    };
    let open = async |admin: &mut Stub, request| admin.watch_events(request).await;
    client.open(ACTION, request, open).await
}

/// Shows events until the stream ends. Updates `begin`, so that the next stream continues after the last event.
async fn show_stream(
    sink: &Sink,
    mut stream: Streaming<WatchEventsResponse>,
    begin: &mut Begin,
    since_ms: u64,
) -> Result<(), AdminError> {
    while let Some(response) = stream.message().await.map_err(refused)? {
        if let Some(event) = response.event.filter(|event| event.at_ms >= since_ms) {
            sink.append(&EventView::from(event))?;
        }
        if let Some(position) = response.position {
            *begin = Begin::After(position);
        }
    }
    Ok(())
}

/// Shows events until the node ends the stream. Fails if the node is silent for `limit`.
async fn show_stored(
    sink: &Sink,
    mut stream: Streaming<WatchEventsResponse>,
    limit: Duration,
    since_ms: u64,
) -> Result<(), AdminError> {
    let silent = |_| {
        refused(Status::deadline_exceeded(
            "the node stopped sending events, so the list is incomplete",
        ))
    };
    loop {
        let response = timeout(limit, stream.message()).await.map_err(silent)?;
        let Some(response) = response.map_err(refused)? else {
            return Ok(());
        };
        if let Some(event) = response.event.filter(|event| event.at_ms >= since_ms) {
            sink.append(&EventView::from(event))?;
        }
    }
}

fn refused(status: Status) -> AdminError {
    AdminError::refused(ACTION, status)
}

#[derive(Debug, Args)]
pub(super) struct EventsArguments {
    /// Where to start: `oldest`, `now`, or after the position of an event, such as 1042.0.
    #[arg(long, value_name = "POSITION", value_parser = parse_position, default_value = "oldest")]
    from: Begin,
    /// Only events of this time or later, such as 24h, yesterday or 2026-08-23T10:15.
    #[arg(long, value_name = "TIME", value_parser = point)]
    since: Option<u64>,
    /// Shows new events until Ctrl-C, and switches to another node if the connection is lost.
    #[arg(long, short)]
    follow: bool,
    /// Only events of this session and its statements.
    #[arg(long, value_name = "SESSION")]
    session: Option<String>,
    /// Only events of these kinds, such as session-moved, separated by commas.
    #[arg(long, value_parser = one_of::<EventKind>(), value_name = "KIND", value_delimiter = ',')]
    kind: Vec<EventKind>,
}

fn parse_position(text: &str) -> Result<Begin, String> {
    match text {
        "oldest" => return Ok(Begin::Oldest(true)),
        "now" => return Ok(Begin::Now(true)),
        _ => {}
    }
    let (index, ordinal) = text.split_once('.').unwrap_or((text, "0"));
    match (index.parse(), ordinal.parse()) {
        (Ok(index), Ok(ordinal)) => Ok(Begin::After(Position { index, ordinal })),
        (Err(_), _) | (_, Err(_)) => {
            Err("allowed: oldest, now, or a position such as 1042.0".to_owned())
        }
    }
}

/// An event as `libra admin events` shows it.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct EventView {
    /// Position of the event in the log, in the format that `--from` accepts.
    position: String,
    at: Option<String>,
    /// Kind such as `session-moved`, which `--kind` accepts.
    kind: String,
    /// Description of the event.
    text: String,
    node_id: Option<u64>,
    session_id: Option<String>,
    job_id: Option<String>,
    pool: Option<String>,
    user: Option<String>,
    epoch: Option<u64>,
    from_node: Option<u64>,
    to_node: Option<u64>,
    /// State of the node or statement after the event.
    state: Option<String>,
    error_class: Option<String>,
    queue_time_ms: Option<u64>,
    execution_time_ms: Option<u64>,
}

impl From<Event> for EventView {
    fn from(event: Event) -> Self {
        let position = event.position.unwrap_or_default();
        let mut view = Self {
            position: format!("{}.{}", position.index, position.ordinal),
            at: rfc3339(event.at_ms),
            ..Self::default()
        };
        if let Some(kind) = &event.kind {
            view.kind = json_name(kind.kind());
            view.session_id = kind.session_id().map(str::to_owned);
            view.text = view.describe(kind);
        } else {
            view.kind = json_name(EventKind::Unspecified);
            view.text = "unknown event: this CLI version is older than the cluster's".to_owned();
        }
        view
    }
}

impl EventView {
    /// Sets the fields that events of this kind have, and returns the description of the event.
    fn describe(&mut self, kind: &Kind) -> String {
        match kind {
            Kind::LeaderElected(it) => {
                self.node_id = Some(it.node_id);
                format!("node {} leads, term {}", it.node_id, it.term)
            }
            Kind::MembersChanged(it) => {
                let learners = match it.learners.as_slice() {
                    [] => String::new(),
                    learners => format!(", learners {}", list(learners)),
                };
                format!("members are now: voters {}{learners}", list(&it.voters))
            }
            Kind::NodeRegistered(it) => {
                self.node_id = Some(it.node_id);
                let (node, http, grpc) = (it.node_id, &it.http, &it.grpc);
                format!("node {node} registered, REST {http}, gRPC {grpc}")
            }
            Kind::NodeStateChanged(it) => {
                self.node_id = Some(it.node_id);
                self.state = Some(json_name(it.after()));
                let (before, after) = (json_name(it.before()), json_name(it.after()));
                format!("node {} is {after}, was {before}", it.node_id)
            }
            Kind::NodeRemoved(it) => {
                self.node_id = Some(it.node_id);
                format!("node {} was removed", it.node_id)
            }
            Kind::FailedOver(it) => {
                self.node_id = Some(it.node_id);
                let left = match it.sessions_left {
                    0 => String::new(),
                    left => format!("; {left} remain because no other node can take them"),
                };
                let moved = count(it.sessions_moved, "session");
                format!(
                    "the lease of node {} expired: {moved} moved{left}",
                    it.node_id
                )
            }
            Kind::SessionCreated(it) => {
                (self.to_node, self.epoch) = (Some(it.owner_node), Some(it.epoch));
                self.user = Some(it.user.clone());
                let (session, user) = (&it.session_id, &it.user);
                format!(
                    "session {session} of {user} on node {}, {}",
                    it.owner_node, it.server
                )
            }
            Kind::SessionOpened(it) => {
                self.epoch = Some(it.epoch);
                format!(
                    "session {} is open in Spark {}",
                    it.session_id, it.spark_version
                )
            }
            Kind::SessionMoved(it) => {
                (self.from_node, self.to_node) = (Some(it.from_node), Some(it.to_node));
                self.epoch = Some(it.epoch);
                format!(
                    "session {} moved from node {} to node {}, epoch {}, with {} still running",
                    it.session_id,
                    it.from_node,
                    it.to_node,
                    it.epoch,
                    count(it.running, "statement")
                )
            }
            Kind::SessionReset(it) if !it.continues_on.is_empty() => {
                format!(
                    "session {} continues on {}: {}",
                    it.session_id, it.continues_on, it.reason
                )
            }
            Kind::SessionReset(it) => {
                format!(
                    "session {} lost its Spark session: {}",
                    it.session_id, it.reason
                )
            }
            Kind::SessionEnded(it) => {
                let how = if it.failed { "failed" } else { "is closed" };
                format!("session {} {how}: {}", it.session_id, it.reason)
            }
            Kind::StatementAccepted(it) => {
                self.user = Some(it.user.clone());
                let subject = self.statement(&it.job_id, &it.session_id, &it.pool);
                format!("{subject} accepted")
            }
            Kind::StatementStarted(it) => {
                self.queue_time_ms = Some(it.queue_time_ms);
                let subject = self.statement(&it.job_id, &it.session_id, &it.pool);
                format!(
                    "{subject} started after {} ms in the queue",
                    it.queue_time_ms
                )
            }
            Kind::StatementEnded(it) => self.ended(it),
            Kind::BatchAccepted(it) => {
                (self.pool, self.user) = (Some(it.pool.clone()), Some(it.user.clone()));
                format!("{} in pool {} accepted: {}", it.batch_id, it.pool, it.file)
            }
            Kind::BatchRestarting(it) => {
                (self.pool, self.user) = (Some(it.pool.clone()), Some(it.user.clone()));
                self.error_class = Some(it.error_class.clone());
                format!(
                    "{} restarts in {} ms: attempt {} failed with {}",
                    it.batch_id, it.pause_ms, it.attempt, it.error_class
                )
            }
            Kind::BatchEnded(it) => {
                (self.pool, self.user) = (Some(it.pool.clone()), Some(it.user.clone()));
                self.error_class = Some(it.error_class.clone()).filter(|class| !class.is_empty());
                self.queue_time_ms = Some(it.queue_time_ms);
                self.execution_time_ms = Some(it.execution_time_ms);
                let reason = self
                    .error_class
                    .as_ref()
                    .map(|class| format!(" with {class}"));
                format!(
                    "{} {}{} after {} ms, {} ms in the queue",
                    it.batch_id,
                    it.state,
                    reason.unwrap_or_default(),
                    it.execution_time_ms,
                    it.queue_time_ms
                )
            }
            Kind::PoolChanged(change) => {
                let it = change.pool.clone().unwrap_or_default();
                self.pool = Some(it.name.clone());
                let how = if change.made { "made" } else { "set" };
                let paused = if it.paused { ", paused" } else { "" };
                let group = match it.server_group.as_str() {
                    "" => String::new(),
                    group => format!(", server group {group}"),
                };
                let (weight, min_share) = (it.weight, it.min_share);
                format!(
                    "pool {} {how}: weight {weight}, minShare {min_share}{group}{paused}",
                    it.name
                )
            }
            Kind::PoolRemoved(it) => {
                self.pool = Some(it.name.clone());
                format!("pool {} was removed", it.name)
            }
            Kind::ServerChanged(it) => {
                let how = if it.made { "added" } else { "changed" };
                let slots = match it.slots {
                    0 => String::new(),
                    slots => format!(", {slots} slots"),
                };
                let drained = if it.draining { ", drained" } else { "" };
                format!("server {} {how}{slots}{drained}", it.name)
            }
            Kind::ServerRemoved(it) => format!("server {} was removed", it.name),
            Kind::ServerGroupChanged(it) => match it.server.as_str() {
                "" => format!("server group {} was {}: {}", it.name, it.action, it.reason),
                server => format!(
                    "server group {} (desired {}, servers {}): {} {server}: {}",
                    it.name, it.desired_servers, it.servers, it.action, it.reason
                ),
            },
            Kind::TokenCreated(it) => format!(
                "token {} was created for {} by {}",
                it.id, it.user, it.created_by
            ),
            Kind::TokenRevoked(it) => format!("token {} of {} was revoked", it.id, it.user),
            Kind::GroupChanged(it) => {
                let verb = if it.removed { "left" } else { "joined" };
                format!("{} {verb} the group {}", it.users.join(", "), it.group)
            }
            Kind::UserChanged(it) if it.disabled => format!("user {} was disabled", it.user),
            Kind::UserChanged(it) => format!("user {} was enabled", it.user),
            Kind::GrantsChanged(it) => {
                let how = if it.revoked { "revoked" } else { "granted" };
                format!("{how}: {}", it.grants.join("; "))
            }
            Kind::PolicyChanged(it) => format!("policy {}: {}", it.action, it.policy),
            Kind::OwnerChanged(it) if it.owner.is_empty() => {
                format!("{} has no recorded owner", it.object)
            }
            Kind::OwnerChanged(it) => format!("{} belongs to {}", it.object, it.owner),
            Kind::RangerChanged(it) => match it.policy_version {
                Some(version) => format!(
                    "Ranger's service {} is at policy version {version}",
                    it.service
                ),
                None => format!(
                    "Ranger's service {} at {} is {}",
                    it.service, it.url, it.action
                ),
            },
            Kind::SettingsChanged(it) => format!("settings are at version {}", it.version),
            Kind::FeatureLevelRaised(it) => format!("the feature level is {}", it.level),
            Kind::Restored(it) => {
                let sessions = count(it.sessions, "session");
                let statements = count(it.statements, "statement");
                format!(
                    "a backup of cluster {} was restored: {sessions}, {statements}",
                    it.cluster_name
                )
            }
        }
    }

    fn statement(&mut self, job_id: &str, session_id: &str, pool: &str) -> String {
        self.job_id = Some(job_id.to_owned());
        self.pool = Some(pool.to_owned());
        format!("{job_id} of session {session_id} in pool {pool}")
    }

    fn ended(&mut self, it: &StatementEnded) -> String {
        self.user = Some(it.user.clone());
        self.state = Some(json_name(it.state()));
        self.error_class = Some(it.error_class.clone()).filter(|class| !class.is_empty());
        self.epoch = Some(it.epoch).filter(|epoch| *epoch != 0);
        self.queue_time_ms = Some(it.queue_time_ms);
        self.execution_time_ms = Some(it.execution_time_ms);
        let reason = match (it.state(), it.error_class.as_str()) {
            (StatementState::Failed, class) if !class.is_empty() => format!(" with {class}"),
            (_, _) => String::new(),
        };
        let subject = self.statement(&it.job_id, &it.session_id, &it.pool);
        format!(
            "{subject} {}{reason} after {} ms, {} ms in the queue",
            json_name(it.state()),
            it.execution_time_ms,
            it.queue_time_ms
        )
    }
}

fn list(nodes: &[u64]) -> String {
    let nodes: Vec<String> = nodes.iter().map(ToString::to_string).collect();
    nodes.join(", ")
}

impl Printable for EventView {
    /// One line per event.
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let at = self.at.as_deref().unwrap_or_default();
        let Self {
            position,
            kind,
            text,
            ..
        } = self;
        Page::default().line(format!("{at:24}  {position:>10}  {kind:20}  {text}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_position_can_be_a_keyword_or_an_index() {
        let after = |index, ordinal| Begin::After(Position { index, ordinal });
        for (text, expected) in [
            ("oldest", Some(Begin::Oldest(true))),
            ("now", Some(Begin::Now(true))),
            ("12", Some(after(12, 0))),
            ("12.3", Some(after(12, 3))),
            ("12.", None),
            ("x", None),
            ("-1", None),
        ] {
            assert_eq!(parse_position(text).ok(), expected, "{text}");
        }
    }
}
