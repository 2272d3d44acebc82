//! Continues sessions on other Spark servers, with the same state. A session moves when its server has ended, was
//! restarted, or is drained, and when the leader asks for a move because the server is full.
//!
//! A server has ended if it refuses connections: nobody listens at its port. A server that only gives no answer may still
//! run statements, so its sessions wait until it is drained or its termination is confirmed. Sessions with guarded writes
//! move after a timeout, and so do sessions that are not open yet.
//!
//! **Invariant:** no state is lost in silence. An open session whose state is not in the registry is reset before it moves.
//! `apply` decides what happens to the statements.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::future::join_all;
use libra_actors::panic_exit::spawn_task;
use libra_actors::ports::{Proposed, RegistryPort, SessionView};
use libra_actors::spark::{
    Client, ClientOptions, MAX_OPERATION_START_TIME, OperationState, SparkSession,
};
use libra_proto::registry::{
    FailSession, Incarnation, PlaceSession, ResetSession, SessionRecord, SessionState,
    StatementRecord, command,
};
use libra_proto::safety::{self, Safety};
use libra_proto::sql::classify;
use libra_proto::types::{ErrorClass, JobId, SessionId, suspended_server_name};
use libra_raft::registry::Registry;
use libra_storage::live::LiveStatuses;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::session_state::record_change;
use crate::sessions::drains::can_move_while_busy;
use crate::{BackgroundService, GroupLoad, RaftRegistry, ServerDirectory, move_blockers};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long a server must refuse connections before its sessions continue elsewhere.
const MIN_REFUSAL: Duration = Duration::from_millis(1_500);
/// How long a server without the plug-in must refuse connections before its sessions lose their state. If only this
/// node is refused, it has handed the sessions to other nodes by then.
const MIN_REFUSAL_FOR_RESET: Duration = Duration::from_secs(10);
/// How long a server must be down before sessions move without its help: all sessions if it is drained or confirmed
/// dead, otherwise only those that are not open yet.
const MIN_SILENCE: Duration = Duration::from_secs(10);
/// How long a server must be down before its guarded writes continue elsewhere. Commit grants make that safe.
const MIN_SILENCE_FOR_WRITES: Duration = Duration::from_secs(60);
/// Maximum number of this node's sessions that are on their way from one drained server. More would crowd its
/// replacement with restores. The leader limits the moves for load.
const MAX_DRAINING_SESSIONS: usize = 2;
const ARRIVAL_POLL: Duration = Duration::from_millis(50);
/// The warm-up of a shared server is short, because users may already work there.
const WARM_UP_ROUNDS: usize = 3;

/// Moves this node's sessions to other Spark servers where necessary. Never returns.
pub async fn run(
    registry: RaftRegistry,
    service: BackgroundService,
    live: LiveStatuses,
    options: ClientOptions,
) {
    let mut servers = Servers {
        registry,
        directory: service.options().servers.clone(),
        service,
        moves: BTreeMap::new(),
        tried_at: BTreeMap::new(),
        live,
        options,
        refusing: BTreeMap::new(),
        silent: BTreeMap::new(),
        warm: BTreeSet::new(),
    };
    let mut clock = libra_actors::every(CHECK_INTERVAL);
    loop {
        clock.tick().await;
        servers.check().await;
    }
}

/// A session on its way from one server to another.
struct Move {
    from: String,
    to: String,
    task: AbortOnDropHandle<()>,
}

struct Servers {
    service: BackgroundService,
    /// The sessions that are leaving a server that works. Each has a task, so a slow server delays no other session.
    moves: BTreeMap<String, Move>,
    /// The last attempt to move each session that should leave, so that moves that keep failing do not block the
    /// others.
    tried_at: BTreeMap<String, Instant>,
    registry: RaftRegistry,
    directory: ServerDirectory,
    live: LiveStatuses,
    options: ClientOptions,
    /// Servers that refuse connections, each with the time of the first refusal.
    refusing: BTreeMap<String, Instant>,
    /// Servers that give no answer or run nothing, each with the start time of its outage.
    silent: BTreeMap<String, Instant>,
    /// Servers that were warmed up since they last refused connections.
    warm: BTreeSet<String>,
}

impl Servers {
    async fn check(&mut self) {
        // Only fixed servers are considered. For a launched server, its controller decides whether it has ended.
        let fixed = self.directory.fixed();
        let refusing = self.directory.refusing().into_iter();
        let now: BTreeSet<String> = refusing.filter(|it| fixed.contains(it)).collect();
        self.warm.retain(|name| !now.contains(name));
        let back = |name: &String| !now.contains(name) && self.directory.accepts_connections(name);
        let returned: Vec<String> = self
            .refusing
            .keys()
            .filter(|it| back(it))
            .cloned()
            .collect();
        self.refusing.retain(|name, _| !returned.contains(name));
        for server in returned {
            self.continue_restarted(&server).await;
        }
        for server in now {
            let since = *self
                .refusing
                .entry(server.clone())
                .or_insert_with(Instant::now);
            if since.elapsed() >= MIN_REFUSAL
                && let Some(other) = self.directory.other_than(&server, &[])
            {
                let reason = format!("the Spark server at {server} has ended");
                for view in self.sessions(&server) {
                    self.continue_session(&view, &other, &reason).await;
                }
                self.end_left_behind(&server, &reason).await;
                if since.elapsed() >= MIN_REFUSAL_FOR_RESET {
                    self.reset_unkept(&server, &reason).await;
                }
                self.move_unopened(&server, &reason).await;
            }
        }
        let down: BTreeSet<String> = self
            .directory
            .down()
            .filter(|it| fixed.contains(it))
            .collect();
        self.silent.retain(|name, _| down.contains(name));
        for server in down {
            self.silent.entry(server).or_insert_with(Instant::now);
        }
        self.warm_up_one().await;
        for (server, since) in &self.silent {
            let is_drained = self.registry.view(|it| {
                it.server(server)
                    .is_some_and(|record| it.is_being_emptied(record))
            });
            if is_drained && since.elapsed() >= MIN_SILENCE {
                self.give_up(server, "is drained").await;
            } else if self.has_died_within(server, since.elapsed())
                && !self.refusing.contains_key(server)
            {
                self.give_up(server, "is dead").await;
            } else if since.elapsed() >= MIN_SILENCE_FOR_WRITES {
                self.move_guarded_writes(server).await;
            }
            if since.elapsed() >= MIN_SILENCE {
                self.move_unopened(server, &format!("{server} is down"))
                    .await;
            }
        }
        self.start_moves();
    }

    fn client(&self, server: &str) -> Option<Client> {
        let address = self.directory.find(server).ok()?;
        Client::new(&address, self.options).ok()
    }

    /// This node's starting and open sessions on the server for which `matches` holds.
    fn sessions_where(
        &self,
        server: &str,
        matches: impl Fn(&SessionRecord) -> bool,
    ) -> Vec<SessionView> {
        let owned = self.registry.owned_sessions();
        let views = owned.iter().filter_map(|id| self.registry.session(id));
        let is_wanted = |SessionView { session, .. }: &SessionView| {
            session.server == server
                && matches(session)
                && matches!(session.state(), SessionState::Starting | SessionState::Open)
        };
        views.filter(is_wanted).collect()
    }

    /// This node's sessions that are on the server and whose state Libra keeps.
    fn all_sessions(&self, server: &str) -> Vec<SessionView> {
        self.sessions_where(server, |it| it.keeps_state)
    }

    /// Like [`Self::all_sessions`], but without open sessions that have runners. A runner knows whether Spark has received
    /// its statement, and moves the session itself.
    fn sessions(&self, server: &str) -> Vec<SessionView> {
        let mut views = self.all_sessions(server);
        views.retain(|view| {
            let has_runners = running_here(view).any(|it| it.forwarded.is_none());
            view.session.state() == SessionState::Starting || !has_runners
        });
        views
    }

    /// Continues the sessions of a server that is reachable again. Checks only one session per Spark application: if
    /// Spark has lost that session, it has lost all sessions of the application.
    async fn continue_restarted(&self, server: &str) {
        let Some(client) = self.client(server) else {
            return;
        };
        let mut applications = BTreeMap::new();
        for view in self.sessions(server) {
            let Some(incarnation) = &view.session.incarnation else {
                continue;
            };
            let lost = match applications.get(&incarnation.app_id) {
                Some(lost) => *lost,
                None => {
                    let lost = is_lost(&client, incarnation).await;
                    applications.insert(incarnation.app_id.clone(), lost);
                    lost
                }
            };
            if lost {
                let reason = format!("the Spark server at {server} was restarted");
                self.continue_session(&view, server, &reason).await;
            }
        }
    }

    fn has_died_within(&self, server: &str, silence: Duration) -> bool {
        let now_ms = self.service.now_ms();
        silence >= MIN_SILENCE
            && self.registry.view(|registry| {
                let owners = registry.lock_owners().filter(|it| it.server == server);
                let mut terminations = owners.filter_map(|it| it.termination.as_ref());
                terminations
                    .any(|it| Duration::from_millis(now_ms.saturating_sub(it.at_ms)) < silence)
            })
    }

    /// Moves the sessions of a silent server that have a guarded write, unless another outcome would become unknown.
    async fn move_guarded_writes(&self, server: &str) {
        for view in self.all_sessions(server) {
            if running_here(&view).any(StatementRecord::is_recoverable)
                && running_here(&view).all(|it| it.is_recoverable() || it.is_query())
                && let Some(other) = self.directory.other_than(server, &[])
            {
                self.continue_session(&view, &other, &format!("{server} gives no answer"))
                    .await;
            }
        }
    }

    /// Moves all sessions away from a server that is down. They keep the state that Libra has recorded.
    async fn give_up(&self, server: &str, state: &str) {
        let Some(other) = self.directory.other_than(server, &[]) else {
            return;
        };
        let reason = format!("{server} gives no answer, and {state}");
        for view in self.all_sessions(server) {
            self.continue_session(&view, &other, &reason).await;
        }
        self.end_left_behind(server, &reason).await;
        self.reset_unkept(server, &reason).await;
    }

    /// Moves the sessions that wait to be opened on a server that is down. They run nothing there, so they lose nothing.
    async fn move_unopened(&self, server: &str, reason: &str) {
        if safety::is_off(Safety::UnopenedMove) {
            return;
        }
        for view in self.sessions_where(server, |it| it.state() == SessionState::Starting) {
            let Some(other) = self.directory.other_than(server, &[]) else {
                return;
            };
            let session = &view.session;
            if session.keeps_state {
                self.continue_session(&view, &other, reason).await;
            } else {
                // Unlike a reset, `PlaceSession` ends no statement if the session has opened meanwhile.
                let place = command::Kind::PlaceSession(PlaceSession {
                    session_id: session.session_id.clone(),
                    epoch: session.epoch,
                    server: other,
                });
                let proposed = self.registry.propose(place).await;
                tracing::debug!(
                    session_id = session.session_id,
                    reason,
                    ?proposed,
                    "session leaves before it is open"
                );
            }
        }
    }

    /// Resets the open sessions whose state was lost with this server, so that they can move.
    async fn reset_unkept(&self, server: &str, reason: &str) {
        for view in self.sessions_where(server, |it| {
            it.state() == SessionState::Open && !it.keeps_state
        }) {
            let session = &view.session;
            // A client's session fails instead, because the client knows its Spark session's ids and would reject new
            // ones.
            let command = match session.client {
                Some(_) => command::Kind::FailSession(FailSession {
                    session_id: session.session_id.clone(),
                    epoch: session.epoch,
                    error: Some(ErrorClass::SessionReset.error(reason)),
                    ..FailSession::default()
                }),
                None => command::Kind::ResetSession(reset_of(&view, "", reason)),
            };
            let proposed = self.registry.propose(command).await;
            tracing::debug!(
                session_id = session.session_id,
                reason,
                ?proposed,
                "Spark session lost"
            );
        }
    }

    /// Begins to move the sessions of drained servers, and those that the leader wants elsewhere.
    fn start_moves(&mut self) {
        self.moves.retain(|_, it| !it.task.is_finished());
        let (node, now_ms) = (self.registry.node_id(), self.service.now_ms());
        let leaving: BTreeSet<String> = self.registry.view(|registry| {
            let leaving = registry.leaving_sessions(now_ms);
            let owned = leaving.filter(|it| it.owner_node == node.0);
            owned.map(|it| it.session_id.clone()).collect()
        });
        self.tried_at.retain(|id, _| leaving.contains(id));
        let mut leaving = Vec::from_iter(leaving);
        leaving.sort_by_key(|id| self.tried_at.get(id));
        for id in leaving {
            if !self.moves.contains_key(&id)
                && let Some(started) = self.start_move(&id, now_ms)
            {
                self.tried_at.insert(id.clone(), Instant::now());
                self.moves.insert(id, started);
            }
        }
    }

    /// `None` if the session cannot move now.
    fn start_move(&self, id: &str, now_ms: u64) -> Option<Move> {
        let id = id.parse().ok()?;
        let view = self.registry.session(&id)?;
        let from = view.session.server.clone();
        if !self.directory.accepts_connections(&from) {
            return None;
        }
        let (to, reason) = self.destination(&view.session, now_ms)?;
        let handoff = Handoff {
            registry: self.registry.clone(),
            service: self.service.clone(),
            live: self.live.clone(),
        };
        if !can_leave(&view, &to, |it| handoff.can_be_left_behind(it))
            || !handoff.is_unpinned(&view.session)
        {
            return None;
        }
        let spark = self
            .client(&from)?
            .session(view.session.incarnation.as_ref()?);
        let target = to.clone();
        let leave = async move {
            handoff.leave(&view, &spark, &target, &reason).await;
            let limit = Duration::from_millis(GroupLoad::ARRIVAL_TIMEOUT_MS);
            let _ = timeout(limit, handoff.until_restored(&id)).await;
        };
        let task = spawn_task("session-move", leave);
        Some(Move { from, to, task })
    }

    /// The server to which the session should move, and the reason in words.
    fn destination(&self, session: &SessionRecord, now_ms: u64) -> Option<(String, String)> {
        let from = &session.server;
        if self.registry.view(|it| is_drained(it, session)) {
            let leaving = self.moves.values().filter(|it| it.from == *from);
            if leaving.count() >= MAX_DRAINING_SESSIONS {
                return None;
            }
            let arriving: Vec<&str> = self.moves.values().map(|it| it.to.as_str()).collect();
            return Some((
                self.directory.other_than(from, &arriving)?,
                format!("{from} is drained"),
            ));
        }
        let to = session.pending_move(now_ms)?;
        let takes_sessions = self
            .registry
            .view(|it| it.server(to).is_some_and(|it| it.takes_sessions()));
        takes_sessions.then(|| {
            (
                to.to_owned(),
                format!("{from} was full, and {to} had free slots"),
            )
        })
    }

    /// Ends the statements that this node's sessions have left behind on a server that is now lost.
    async fn end_left_behind(&self, server: &str, reason: &str) {
        for id in self.registry.owned_sessions() {
            let Some(view) = self.registry.session(&id) else {
                continue;
            };
            let mut running = view.running.iter();
            if let Some(lost) =
                running.find(|it| it.left_behind_in.is_some() && it.server == server)
            {
                let reset = ResetSession {
                    old_spark_session_id: lost.spark_session_id.clone(),
                    ..reset_of(&view, "", reason)
                };
                propose(&self.registry, reset).await;
            }
        }
    }

    /// Continues a session on the server `to`, because its server is lost.
    async fn continue_session(&self, view: &SessionView, to: &str, reason: &str) {
        propose(&self.registry, reset_of(view, to, reason)).await;
    }

    /// Prepares one fixed server to take over sessions. Only the leader does this, and only if there are several servers.
    async fn warm_up_one(&mut self) {
        let leads = self.registry.leadership().borrow().is_some();
        let names = self.directory.fixed();
        let is_cold =
            |name: &&String| !self.warm.contains(*name) && self.directory.is_up(name) == Some(true);
        let Some(cold) = names
            .iter()
            .find(is_cold)
            .filter(|_| leads && names.len() > 1)
        else {
            return;
        };
        self.warm.insert(cold.clone());
        if let Some(client) = self.client(cold) {
            let server = cold.clone();
            tokio::spawn(async move {
                let warm = client.warm_up(WARM_UP_ROUNDS).await;
                tracing::debug!(server, ?warm, "first statements of a Spark server");
            });
        }
    }
}

/// Moves a session away from a server that works.
struct Handoff {
    registry: RaftRegistry,
    service: BackgroundService,
    live: LiveStatuses,
}

impl Handoff {
    fn is_unpinned(&self, session: &SessionRecord) -> bool {
        let config = self.service.config();
        self.registry
            .view(|it| move_blockers(it, &config, session).is_empty())
    }

    fn can_be_left_behind(&self, statement: &StatementRecord) -> bool {
        let status = self.live.status(JobId(statement.job));
        can_be_left_behind(statement, status.waits_for_reader)
    }

    /// Moves a session to the server `to`, while its old server still works. If the move is not possible now, the
    /// session continues where it is.
    async fn leave(&self, view: &SessionView, spark: &SparkSession, to: &str, reason: &str) {
        let reset = async {
            self.take_last_state(view, spark).await.then_some(())?;
            let left_behind = self.received_statements(view, spark).await?;
            // The state changes that were just recorded may pin the session to this server.
            self.is_unpinned(&view.session).then_some(())?;
            (left_behind.is_empty() || to != suspended_server_name(view.session.group()))
                .then_some(())?;
            Some(ResetSession {
                is_drain: true,
                left_behind,
                ..reset_of(view, to, reason)
            })
        };
        let left = match reset.await {
            Some(reset) => {
                let is_idle = reset.left_behind.is_empty();
                propose(&self.registry, reset).await.then_some(is_idle)
            }
            None => None,
        };
        let answer = match left {
            Some(true) => spark.release_session().await,
            // The statements left behind still need the old Spark session. Spark closes it after its idle timeout.
            Some(false) => Ok(()),
            None => spark.hand_off(view.state.as_deref(), false).await.map(drop),
        };
        if let Err(error) = answer {
            tracing::debug!(session_id = view.session.session_id, %error, "left in Spark");
        }
    }

    async fn until_restored(&self, id: &SessionId) {
        let is_restoring =
            |it: &SessionRecord| it.state() == SessionState::Starting && !it.is_suspended();
        while self
            .registry
            .view(|it| it.session(id).is_some_and(is_restoring))
        {
            sleep(ARRIVAL_POLL).await;
        }
    }

    /// The running statements that Spark has received before it began to refuse the session's calls. `None` if one of
    /// them cannot be left behind, or if Spark does not say which it has received.
    async fn received_statements(
        &self,
        view: &SessionView,
        spark: &SparkSession,
    ) -> Option<Vec<u64>> {
        // Statements may have started since `view` was read.
        let view = self
            .registry
            .session(&view.session.session_id.parse().ok()?)?;
        let statements: Vec<_> = running_here(&view).collect();
        let answers = join_all(statements.iter().map(|it| has_received(spark, it))).await;
        let mut received = Vec::new();
        for (statement, answer) in statements.into_iter().zip(answers) {
            if answer? {
                self.can_be_left_behind(statement).then_some(())?;
                received.push(statement.job);
            }
        }
        Some(received)
    }

    /// Records the session's latest state changes, and tells its server to refuse further calls for the session.
    async fn take_last_state(&self, view: &SessionView, spark: &SparkSession) -> bool {
        let changes = spark.hand_off(view.state.as_deref(), true).await;
        let Ok(change) = changes else {
            return false;
        };
        record_change(&self.registry, view, change).await
    }
}

/// Returns whether the registry has applied the command. If not, the next check tries again.
async fn propose(registry: &RaftRegistry, reset: ResetSession) -> bool {
    let session_id = reset.session_id.clone();
    let proposed = registry.propose(command::Kind::ResetSession(reset)).await;
    let is_applied = matches!(proposed, Proposed::Applied(_));
    if !is_applied {
        tracing::debug!(session_id, ?proposed, "session not moved");
    }
    is_applied
}

fn is_drained(registry: &Registry, session: &SessionRecord) -> bool {
    registry
        .server(&session.server)
        .is_some_and(|it| registry.is_being_emptied(it))
}

/// The command that continues the session in a new Spark session on the server `to`.
fn reset_of(view: &SessionView, to: &str, reason: &str) -> ResetSession {
    ResetSession {
        session_id: view.session.session_id.clone(),
        epoch: view.session.epoch,
        old_spark_session_id: view.session.spark_session_id.clone(),
        new_spark_session_id: Uuid::new_v4().to_string(),
        reason: reason.to_owned(),
        server: to.to_owned(),
        ..ResetSession::default()
    }
}

/// The session's statements that run in its present Spark session.
fn running_here(view: &SessionView) -> impl Iterator<Item = &StatementRecord> {
    let running = view.running.iter().map(AsRef::as_ref);
    running.filter(|it: &&StatementRecord| it.left_behind_in.is_none())
}

/// Whether the state of the session and its running statements allow a move to the server `to`.
fn can_leave(view: &SessionView, to: &str, can_stay: impl Fn(&StatementRecord) -> bool) -> bool {
    let session = &view.session;
    // A suspended session has no actor that could finish a statement.
    let may_leave_statements =
        to != suspended_server_name(session.group()) && can_move_while_busy(session);
    session.state() == SessionState::Open
        && session.keeps_state
        // A move also restarts the runners of the statements that an earlier move has left behind.
        && view.running.iter().all(|it| may_leave_statements && can_stay(it))
}

/// Whether the statement can end on the old server while its session continues on the new one.
/// `waits_for_reader` is true if the statement's rows go straight to a reader.
fn can_be_left_behind(statement: &StatementRecord, waits_for_reader: bool) -> bool {
    match &statement.forwarded {
        Some(forwarded) => forwarded.leaves_session_unchanged,
        // A move restarts the statement's runner. Rows that go straight to a reader are not stored, and would be lost.
        None => !classify(&statement.code).may_change_session() && !waits_for_reader,
    }
}

/// Whether Spark has received the statement; `None` if Spark does not say.
async fn has_received(spark: &SparkSession, statement: &StatementRecord) -> Option<bool> {
    let is_known = async || {
        let state = spark.status(&statement.operation_id).await.ok()??;
        Some(state != OperationState::Unknown)
    };
    if is_known().await? {
        return Some(true);
    }
    // The statement may have arrived just before Spark began to refuse the session's calls, and may not be listed yet.
    sleep(MAX_OPERATION_START_TIME).await;
    is_known().await
}

/// Whether Spark no longer has the session.
async fn is_lost(client: &Client, incarnation: &Incarnation) -> bool {
    let answer = client.session(incarnation).keep_alive().await;
    answer.is_err_and(|error| error.kind.is_session_lost())
}

#[cfg(test)]
mod tests {
    use libra_proto::registry::Forwarded;

    use super::*;

    #[test]
    fn a_moving_session_waits_for_statements_that_may_change_it() {
        let sql = |code: &str| StatementRecord {
            code: code.to_owned(),
            ..StatementRecord::default()
        };
        assert!(can_be_left_behind(&sql("INSERT INTO t VALUES (1)"), false));
        assert!(!can_be_left_behind(&sql("SET a = 1"), false));
        assert!(!can_be_left_behind(&sql("SELECT 1"), true));
        for leaves_session_unchanged in [true, false] {
            let forwarded = Forwarded {
                leaves_session_unchanged,
                ..Forwarded::default()
            };
            let call = StatementRecord {
                forwarded: Some(Box::new(forwarded)),
                ..StatementRecord::default()
            };
            assert_eq!(can_be_left_behind(&call, true), leaves_session_unchanged);
        }
    }
}
