//! `libra admin sessions …`.

use chrono::{DateTime, Utc};
use clap::{Args, Subcommand};
use libra_proto::admin::{
    CloseSessionRequest, GetSessionRequest, GetSessionResponse, ListSessionsRequest,
    ListSessionsResponse, MoveSessionRequest, RebalanceSessionsRequest, RebalanceSessionsResponse,
    Session, SessionMove, SessionState,
};
use libra_proto::json::rfc3339;
use serde::Serialize;

use super::arguments::{SureArguments, WatchArguments, one_of};
use super::client::{Client, change, page_size, read};
use super::confirm::confirm;
use super::error::AdminError;
use super::statements::{error_text, rows};
use crate::output::{
    Cell, Change, Page, Printable, Sink, age, count, json_name, or_empty, other_facts, state, watch,
};

#[derive(Debug, Subcommand)]
pub(super) enum SessionsCommand {
    /// Lists sessions, by id.
    List(ListArguments),
    /// Shows one session with its queued and running statements.
    Show {
        #[command(flatten)]
        session: SessionArguments,
        #[command(flatten)]
        watch: WatchArguments,
    },
    /// Moves a session to another node; its running statements continue there.
    Move(MoveArguments),
    /// Moves sessions from the nodes with the most to those with the fewest.
    Rebalance {
        /// Moves at most this many sessions, up to 1000.
        #[arg(long, value_name = "NUMBER", default_value = "100")]
        limit: u32,
        #[command(flatten)]
        sure: SureArguments,
    },
    /// Closes a session, and cancels its queued and running statements.
    Close {
        #[command(flatten)]
        session: SessionArguments,
        #[command(flatten)]
        sure: SureArguments,
    },
}

#[derive(Debug, Args)]
pub(super) struct ListArguments {
    /// Only sessions in these states, separated by commas.
    #[arg(long, value_parser = one_of::<SessionState>(), value_name = "STATE", value_delimiter = ',')]
    state: Vec<SessionState>,
    /// Only sessions on this node.
    #[arg(long, value_name = "NODE")]
    node: Option<u64>,
    /// Only sessions of this user.
    #[arg(long)]
    user: Option<String>,
    /// Only sessions on this Spark server, such as sc://host:15002.
    #[arg(long, value_name = "SERVER")]
    spark: Option<String>,
    /// Shows at most this many; 0 = all.
    #[arg(long, value_name = "NUMBER", default_value = "100")]
    limit: usize,
    #[command(flatten)]
    watch: WatchArguments,
}

#[derive(Debug, Args)]
pub(super) struct SessionArguments {
    /// The session's id.
    #[arg(value_name = "SESSION")]
    session: String,
}

#[derive(Debug, Args)]
pub(super) struct MoveArguments {
    #[command(flatten)]
    session: SessionArguments,
    /// The node to move to [default: the node with the fewest sessions, if that improves the
    /// balance].
    #[arg(
        long,
        value_name = "NODE",
        default_value = "0",
        hide_default_value = true
    )]
    to: u64,
    /// Moves the session only if its epoch is still this one, that is, if nobody else has moved it.
    #[arg(long, default_value = "0", hide_default_value = true)]
    epoch: u64,
    #[command(flatten)]
    sure: SureArguments,
}

/// Runs a command for sessions.
pub(super) async fn sessions(
    client: &mut Client,
    sink: &Sink,
    command: SessionsCommand,
) -> Result<(), AdminError> {
    match command {
        SessionsCommand::List(arguments) => {
            let every = arguments.watch.every;
            let read = async || list(client, &arguments).await;
            watch(sink, every, "libra admin sessions list", read).await
        }
        SessionsCommand::Show {
            session: SessionArguments { session },
            watch: every,
        } => {
            let read = async || get(client, &session).await;
            watch(sink, every.every, "libra admin sessions show", read).await
        }
        SessionsCommand::Move(arguments) => move_one(client, sink, arguments).await,
        SessionsCommand::Rebalance { limit, sure } => {
            let action = "rebalance sessions";
            let consequence =
                format!("Up to {limit} sessions move; their running statements continue.");
            confirm(sure.yes, action, &consequence)?;
            let request = RebalanceSessionsRequest { limit };
            sink.show(&change!(client, action, rebalance_sessions(request))?)
        }
        SessionsCommand::Close {
            session: SessionArguments { session },
            sure,
        } => close(client, sink, session, &sure).await,
    }
}

async fn list(
    client: &mut Client,
    arguments: &ListArguments,
) -> Result<ListSessionsResponse, AdminError> {
    let mut request = ListSessionsRequest {
        states: arguments.state.iter().map(|it| (*it).into()).collect(),
        owner_node: arguments.node.unwrap_or_default(),
        user: arguments.user.clone().unwrap_or_default(),
        server: arguments.spark.clone().unwrap_or_default(),
        limit: 0,
        after: String::new(),
    };
    let mut all = ListSessionsResponse::default();
    while let Some(limit) = page_size(arguments.limit, all.sessions.len()) {
        request.limit = limit;
        let page = read!(client, "list sessions", list_sessions(request.clone()))?;
        request.after.clone_from(&page.next);
        all.total = page.total;
        all.sessions.extend(page.sessions);
        if request.after.is_empty() {
            break;
        }
    }
    Ok(all)
}

async fn get(client: &mut Client, session: &str) -> Result<GetSessionResponse, AdminError> {
    let request = GetSessionRequest {
        session_id: session.to_owned(),
    };
    let action = format!("show session {session}");
    read!(client, &action, get_session(request))
}

async fn move_one(
    client: &mut Client,
    sink: &Sink,
    arguments: MoveArguments,
) -> Result<(), AdminError> {
    let session = arguments.session.session;
    let action = match arguments.to {
        0 => format!("move session {session}"),
        node => format!("move session {session} to node {node}"),
    };
    if !arguments.sure.yes {
        let it = get(client, &session).await?.session.unwrap_or_default();
        let running = count(it.running, "running statement");
        let owner = it.owner_node;
        let consequence = format!(
            "Session {session} is on node {owner}; {running} will continue on the new node."
        );
        confirm(false, &action, &consequence)?;
    }
    let request = MoveSessionRequest {
        session_id: session.clone(),
        to_node: arguments.to,
        epoch: arguments.epoch,
    };
    let response = change!(client, &action, move_session(request))?;
    let to = response.session.as_ref().map_or(0, |it| it.owner_node);
    let from = response.from_node;
    let done = if response.moved {
        format!("session {session} moved from node {from} to node {to}")
    } else {
        format!("session {session} stays on node {to}")
    };
    let session = response.session;
    let changed = ChangedSession { session };
    sink.show(&Change::new(done, response.moved, changed))
}

async fn close(
    client: &mut Client,
    sink: &Sink,
    session: String,
    sure: &SureArguments,
) -> Result<(), AdminError> {
    let action = format!("close session {session}");
    if !sure.yes {
        let it = get(client, &session).await?.session.unwrap_or_default();
        let consequence = format!(
            "Session {session} is {}. Closing it cancels {} running and {} queued statements.",
            json_name(it.state()),
            it.running,
            it.queued
        );
        confirm(false, &action, &consequence)?;
    }
    let request = CloseSessionRequest {
        session_id: session.clone(),
    };
    let response = change!(client, &action, close_session(request))?;
    let closed = response.session.as_ref().map(Session::state) == Some(SessionState::Closed);
    let done = if closed {
        format!("session {session} is closed")
    } else {
        format!("session {session} is closing; its Spark session is not released yet")
    };
    let session = response.session;
    sink.show(&Change::new(done, true, ChangedSession { session }))
}

#[derive(Debug, Clone, Serialize)]
struct ChangedSession {
    session: Option<Session>,
}

/// Adds nothing to the text output, because [`Change`] already says in a sentence what was done.
impl Printable for ChangedSession {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        Page::default()
    }
}

impl Printable for RebalanceSessionsResponse {
    fn page(&self, _now: DateTime<Utc>) -> Page {
        let row = |moved: &SessionMove| {
            vec![
                ("SESSION", Cell::key(&moved.session_id)),
                ("FROM", Cell::number(moved.from_node)),
                ("TO", Cell::number(moved.to_node)),
                ("EPOCH", Cell::number(moved.epoch)),
            ]
        };
        let none = "the sessions are already balanced: none was moved";
        Page::default().grid(none, self.moves.iter().map(row))
    }
}

impl Printable for ListSessionsResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let row = |session: &Session| {
            let server = if session.suspended {
                "suspended"
            } else {
                &session.server
            };
            let active = age(session.last_activity_ms, now);
            vec![
                ("SESSION", Cell::key(&session.session_id)),
                ("STATE", state(session.state())),
                ("NODE", Cell::number(session.owner_node)),
                ("EPOCH", Cell::number(session.epoch)),
                ("RUNNING", Cell::number(session.running)),
                ("QUEUED", Cell::number(session.queued)),
                ("TOTAL", Cell::number(session.total).optional()),
                ("ACTIVE AGO", Cell::number(active)),
                ("USER", Cell::text(&session.user).optional()),
                ("SERVERGROUP", Cell::text(&session.server_group).optional()),
                ("SERVER", Cell::text(server).optional()),
            ]
        };
        let page = Page::default().grid("no sessions", self.sessions.iter().map(row));
        let (shown, total) = (self.sessions.len(), self.total);
        if u64::try_from(shown).is_ok_and(|shown| shown < total) {
            page.line(format!("{shown} of {total} sessions; --limit 0 shows all"))
        } else {
            page
        }
    }
}

impl Printable for GetSessionResponse {
    fn page(&self, now: DateTime<Utc>) -> Page {
        let session = self.session.as_ref();
        let page = Page::default().facts(session.map(|it| facts(it, now)).unwrap_or_default());
        if self.active_statements.is_empty() {
            return page;
        }
        page.grid("", rows(&self.active_statements, now))
    }
}

fn facts(session: &Session, now: DateTime<Utc>) -> Vec<(String, Cell)> {
    let ago = |at_ms: u64| {
        let time = rfc3339(at_ms).map(|time| format!("{} ago, {time}", age(at_ms, now)));
        Cell::text(or_empty(time))
    };
    let idle_timeout = match session.idle_timeout_ms {
        0 => "never".to_owned(),
        millis => format!("{} min", millis / 60_000),
    };
    let statements = format!(
        "{} running, {} queued, {} in all",
        session.running, session.queued, session.total
    );
    let owner = format!("node {}, epoch {}", session.owner_node, session.epoch);
    let mut facts = vec![
        ("session", Cell::text(&session.session_id)),
        ("state", state(session.state())),
        ("mode", Cell::text(&session.mode)),
        ("user", Cell::text(&session.user)),
        ("owner", Cell::text(owner)),
        ("server", Cell::text(&session.server)),
        ("statements", Cell::text(statements)),
        ("created", ago(session.created_at_ms)),
        ("active", ago(session.last_activity_ms)),
        ("idle timeout", Cell::text(idle_timeout)),
    ];
    if let Some(error) = &session.error {
        facts.push(("error", Cell::text(error_text(error))));
    }
    for reset in &session.resets {
        let at = or_empty(rfc3339(reset.at_ms));
        facts.push(("reset", Cell::text(format!("{at} {}", reset.reason))));
    }
    let conf = session.conf.iter();
    facts.extend(conf.map(|(key, value)| ("conf", Cell::text(format!("{key} = {value}")))));
    let shown = [
        "sessionId",
        "state",
        "mode",
        "user",
        "ownerNode",
        "epoch",
        "server",
        "running",
        "queued",
        "total",
        "createdAt",
        "lastActivity",
        "idleTimeoutMs",
    ];
    let facts = facts
        .into_iter()
        .map(|(name, fact)| (name.to_owned(), fact));
    facts.chain(other_facts(session, &shown)).collect()
}
