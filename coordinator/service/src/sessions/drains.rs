//! Some sessions can move only while they are idle. This module gives them time to leave a drained server.

use std::time::Duration;

use libra_actors::spark::supports_operation_status;
use libra_proto::registry::{SessionRecord, SessionState};
use libra_proto::types::{SessionId, suspended_server_name};
use tokio::time::{Instant, timeout_at};

use crate::sessions::losses::move_blockers;
use crate::{Caller, SessionService};

/// The owner of a session checks for possible moves every 250 ms, so this wait allows four attempts.
const MAX_WAIT: Duration = Duration::from_secs(1);

/// Whether the session can move while its statements run. For that, Spark must say which of them it has received.
/// Spark 4.1 cannot, nor can a server that forgets operation ids.
pub(crate) fn can_move_while_busy(session: &SessionRecord) -> bool {
    let incarnation = session.incarnation.as_ref();
    incarnation.is_some_and(|it| it.remembers_operations && supports_operation_status(it))
}

impl SessionService {
    /// Gives an idle session up to a second to leave a drained server, unless it [`can_move_while_busy`]. Without this
    /// wait, a client that never pauses would keep a drained server running. Call it before a statement is accepted.
    pub async fn wait_for_drain(&self, caller: &Caller, session: &SessionId) {
        if !self.is_about_to_leave(session) {
            return;
        }
        let until = Instant::now() + MAX_WAIT.min(caller.time_left() / 2);
        let mut waiter = self.core.waiters.session_waiter(session);
        while self.is_about_to_leave(session)
            && matches!(timeout_at(until, waiter.changed()).await, Ok(Ok(())))
        {}
    }

    fn is_about_to_leave(&self, id: &SessionId) -> bool {
        let idle = self.core.view(|registry| {
            let session = registry.session(id)?;
            let needs_pause = registry.is_being_emptied(registry.server(&session.server)?)
                && session.state() == SessionState::Open
                && !can_move_while_busy(session);
            (needs_pause && registry.counts(id).running == 0).then(|| session.clone())
        });
        idle.is_some_and(|session| {
            let (config, servers) = (self.core.config(), &self.core.options.servers);
            let next = servers.other_than(&session.server, &[]);
            // A suspended session would need a new server for the statement.
            next.is_some_and(|it| it != suspended_server_name(session.group()))
                && self
                    .core
                    .view(|it| move_blockers(it, &config, &session).is_empty())
        })
    }
}
