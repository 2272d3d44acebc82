//! Spark Connect clients and their *forwarded* operations, which a client sends to Spark itself, through a node.
//! Records to which node each client is connected, and which clients have lost their connection.

use libra_proto::registry::{
    Attend, ClientConnection, ClientSession, CreateSession, FailSession, Forwarded, LostState,
    MoveCursor, NoteAnswer, Rejection, RejectionCode, SessionRecord, StatementRecord,
    StatementState, Submit, TouchSession, UpdateOperation,
};
use libra_proto::types::{CLIENT_IS_GONE, ErrorClass, JobId};

use crate::apply::limits::Need;
use crate::apply::{Outcome, Step, done, malformed};
use crate::state::{Registry, lost_state};

impl Step<'_> {
    /// Records the node to which the client of a forwarded operation is connected, or that this connection is lost.
    /// Without a connection, the operation times out: see [`abandoned_ms`](crate::state::records::abandoned_ms).
    pub(crate) fn record_client_connection(&mut self, command: &Attend) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let known = statement.forwarded.as_ref();
        let known = known.ok_or_else(|| malformed("job"))?;
        let is_at_node = known.node_id == command.node_id && known.boot_id == command.boot_id;
        let changes = if command.has_left {
            is_at_node && known.left_at_ms == 0
        } else {
            !is_at_node || known.left_at_ms != 0
        };
        if !changes || statement.state().has_ended() {
            return Ok(done(false));
        }
        if command.has_left && !known.reattachable {
            self.cancel_one(job, CLIENT_IS_GONE);
            return Ok(done(true));
        }
        let forwarded = Forwarded {
            node_id: command.node_id,
            boot_id: command.boot_id.clone(),
            left_at_ms: if command.has_left { self.now } else { 0 },
            ..Forwarded::clone(known)
        };
        self.put_forwarded(job, forwarded);
        Ok(done(true))
    }

    /// Updates a forwarded operation: Spark has finished the operation, which frees its slot, or the operation has
    /// started a streaming query.
    pub(crate) fn update_operation(&mut self, command: &UpdateOperation) -> Outcome {
        let job = JobId(command.job);
        let statement = self.statement(job)?;
        let known = statement.forwarded.as_ref();
        let known = known.ok_or_else(|| malformed("job"))?;
        let streaming_query = known.streaming_query.as_ref();
        let forwarded = Forwarded {
            is_finished: known.is_finished || command.is_finished,
            streaming_query: streaming_query
                .or(command.streaming_query.as_ref())
                .cloned(),
            ..Forwarded::clone(known)
        };
        if statement.state() != StatementState::Running || forwarded == **known {
            return Ok(done(false));
        }
        self.put_forwarded(job, forwarded);
        self.update_turns();
        let id = self.statement(job)?.session_id.clone();
        self.release_held_changes(&id);
        Ok(done(true))
    }

    /// Creates the record of a new forwarded operation; `None` if the command submits another kind of statement.
    pub(crate) fn new_forwarded(&self, command: &Submit) -> Option<Box<Forwarded>> {
        let wanted = command.forwarded.as_deref()?;
        Some(Box::new(Forwarded {
            is_finished: false,
            streaming_query: None,
            ..wanted.clone()
        }))
    }

    /// Whether the command starts a streaming query, which needs no slot.
    pub(crate) fn starts_stream(&self, command: &Submit) -> bool {
        let forwarded = self.new_forwarded(command);
        forwarded.is_some_and(|forwarded| forwarded.starts_stream)
    }

    /// Refuses the command if the session's Spark server has reached its limit of streaming queries.
    pub(crate) fn check_streaming_queries(&self, command: &Submit) -> Result<(), Rejection> {
        let session = self.session(&command.session_id)?;
        let settings = self.registry.records.settings.unwrap_or_default();
        let limit = settings.streaming_queries.into();
        let (server, user) = (session.server.as_str(), command.user.as_str());
        let need = Need {
            code: RejectionCode::TooManyStreamingQueries,
            subject: server,
            user,
            limit,
            taken: self.registry.streaming_queries(server),
            amount: 1,
        };
        self.check_limit(&need, || self.registry.streaming_queries_of(user, server))
    }

    /// Whether an operation has ended without reaching Spark, because its client lost the connection first. The client
    /// may send such an operation again.
    pub(crate) fn never_ran(&self, statement: &StatementRecord) -> bool {
        let error = statement.error.as_ref();
        statement.forwarded.is_some()
            && error.is_some_and(|error| error.error_class == ErrorClass::ClientLost.name())
    }

    fn put_forwarded(&mut self, job: JobId, forwarded: Forwarded) {
        let Ok(id) = self.statement(job).map(|it| it.session_id.clone()) else {
            return;
        };
        self.registry.update_statement(job, |statement| {
            statement.forwarded = Some(Box::new(forwarded))
        });
        self.statement_changed(job, &id);
        self.session_changed(&id);
    }

    /// Records that all clients of a node have lost their connection, because the node's process has ended.
    pub(crate) fn disconnect_clients(&mut self, node_id: u64) {
        self.cancel_with_connections_of(node_id);
        let is_connected = |statement: &StatementRecord| {
            let forwarded = statement.forwarded.as_ref();
            forwarded.is_some_and(|it| it.node_id == node_id && it.left_at_ms == 0)
        };
        let active = self.registry.index.active.iter().copied();
        let left = active.filter(|job| self.statement(*job).is_ok_and(is_connected));
        for job in left.collect::<Vec<_>>() {
            let forwarded = self.statement(job).ok().and_then(|it| it.forwarded.clone());
            let forwarded = Forwarded {
                left_at_ms: self.now,
                ..forwarded.map(|it| *it).unwrap_or_default()
            };
            self.put_forwarded(job, forwarded);
        }
    }

    pub(crate) fn touch_session(&mut self, command: &TouchSession) -> Outcome {
        let id = command.session_id.as_str();
        self.session(id)?;
        let now = self.now;
        self.registry.amend_session(id, |session| {
            session.last_activity_ms = now;
            let thrift = session.client.as_mut().and_then(|it| it.thrift.as_mut());
            if let (Some(thrift), Some(connection)) = (thrift, &command.thrift_connection) {
                thrift.connection.clone_from(connection);
            }
        });
        self.session_changed(id);
        Ok(done(true))
    }

    /// Moves the cursor by compare-and-set, so that two nodes never send different pages for one call. No actor is
    /// notified.
    pub(crate) fn move_cursor(&mut self, command: &MoveCursor) -> Outcome {
        let job = JobId(command.job);
        let is_expected = self.statement(job)?.cursor == command.expected;
        if is_expected {
            self.registry
                .update_statement(job, |it| it.cursor = command.next);
        }
        Ok(done(is_expected))
    }

    pub(crate) fn record_answer(&mut self, command: &NoteAnswer) -> Outcome {
        let job = JobId(command.job);
        let is_first = self.statement(job)?.awaits_answer();
        if is_first {
            let after_job = command.after_job.max(command.job);
            self.registry
                .update_statement(job, |it| it.answered_after_job = after_job);
        }
        Ok(done(is_first))
    }

    /// Returns the state that a client may have lost with its previous connection; `None` if nothing was lost. The loss
    /// is recorded in the client's new session. The second value is the id of a session that had such state.
    ///
    /// A client that is identified only by its connection cannot say which session it had. When a node ends, all its
    /// clients connect again and get new sessions. If any of a user's cut-off sessions had state, each new session of
    /// this user counts as one that has lost state, until there are as many new sessions as cut-off ones. So some
    /// clients are warned without need, but no client with lost state is missed.
    pub(super) fn lost_with_connection(
        &mut self,
        command: &CreateSession,
    ) -> Option<(LostState, String)> {
        let connection = command.client.as_ref()?.connection.as_ref()?;
        if connection.is_first {
            return None;
        }
        let sessions = self.registry.index.connected.get(&command.user)?.iter();
        let sessions = sessions.filter_map(|id| self.session(id).ok());
        let cut_off =
            sessions.filter(|it| connection_of(it).is_some_and(|it| self.registry.is_cut_off(it)));
        let (with_state, without): (Vec<_>, Vec<_>) =
            cut_off.partition(|it| it.has_state || lost_state::has_loss(it));
        let last = with_state.first()?;
        let earlier = without.first().unwrap_or(last).session_id.clone();
        let node = connection_of(last).map_or(0, |it| it.node_id);
        let last = last.session_id.clone();
        self.registry.update_session(&earlier, |session| {
            if let Some(client) = &mut session.client {
                client.connection = None;
            }
        });
        self.session_changed(&earlier);
        let reason = format!("the connection to node {node} was lost");
        Some((lost_state::loss_for(&command.user, reason, self.now), last))
    }

    /// The data about the client for the record of its new session; `None` if the session has no Spark Connect client.
    pub(crate) fn client_of(&self, command: &CreateSession) -> Option<ClientSession> {
        let client = command.client.as_deref()?.clone();
        // An unknown pool is ignored here, because the client's first statement will be refused.
        let pool = self.known_pool(&client.pool).map(|it| it.name.clone());
        Some(ClientSession {
            pool: pool.unwrap_or_default(),
            ..client
        })
    }

    /// The client sessions that run on the server of the session `host`: the id and the epoch of each.
    pub(crate) fn guests(&self, host: &str) -> Vec<(String, u64)> {
        let Ok(server) = self.session(host).map(|session| &session.server) else {
            return Vec::new();
        };
        let guests = self.registry.live_sessions_at(server);
        let guests = guests.filter(|guest| guest.session_id != host && guest.client.is_some());
        guests
            .map(|guest| (guest.session_id.clone(), guest.epoch))
            .collect()
    }

    /// Fails the client sessions that run on the server of the session `host`, which has ended.
    pub(crate) fn fail_guests(&mut self, host: &str, reason: &str) {
        for (session_id, epoch) in self.guests(host) {
            self.fail_guest(session_id, epoch, reason);
        }
    }

    pub(super) fn fail_guest(&mut self, session_id: String, epoch: u64, reason: &str) {
        let error = ErrorClass::SessionClosed.error(reason);
        // This cannot fail, because the session is live and `epoch` is its present epoch.
        let _ = self.fail_session(&FailSession {
            session_id,
            epoch,
            error: Some(error),
            ..FailSession::default()
        });
    }
}

impl Registry {
    /// Whether the client has lost its connection, or will lose it soon: its node has restarted, was removed, or is
    /// DOWN or DRAINING.
    pub(super) fn is_cut_off(&self, connection: &ClientConnection) -> bool {
        let node = self.records.nodes.get(&connection.node_id);
        node.is_none_or(|node| node.boot_id != connection.boot_id || !node.state().is_up())
    }
}

fn connection_of(session: &SessionRecord) -> Option<&ClientConnection> {
    session.client.as_ref()?.connection.as_ref()
}
