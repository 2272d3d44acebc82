//! Message handlers of the scheduler.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use libra_proto::types::{Change, JobId, SessionId};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};
use tokio_util::task::TaskTracker;

use crate::ports::Feed;
use crate::pump::Handled;

use super::arbiter::{self, Arbiter, Changes};
use super::{Message, State};

type Me = ActorRef<Message>;

pub(super) async fn handle(me: &Me, message: Message, state: &mut State) {
    match message {
        Message::Feed(Feed::Changes(changes), handled) => {
            changed(me, state, &changes, &Arc::new(handled)).await;
        }
        Message::Feed(Feed::Lagged, handled) => reread(me, state, &Arc::new(handled)).await,
        Message::Feed(Feed::Closed, _) => me.stop(Some("the registry has stopped".to_owned())),
        Message::Start(server) => {
            state.arbiters.release(&server);
            ensure(me, state, &server).await;
        }
        Message::Crash { server, pool } => {
            if let Some(arbiter) = state.arbiters.get(&server) {
                match pool {
                    Some(pool) => drop(arbiter.cast(arbiter::Message::CrashPool(pool))),
                    None => arbiter.kill(),
                }
            }
        }
    }
}

/// The statements and sessions that a batch of changes concerns, without duplicates.
#[derive(Default)]
struct ChangeSet {
    jobs: BTreeSet<JobId>,
    sessions: BTreeSet<SessionId>,
    settings: bool,
}

impl ChangeSet {
    fn of(changes: &[Change]) -> Self {
        let mut items = Self::default();
        for change in changes {
            match change {
                Change::Statement(job, _) => {
                    items.jobs.insert(*job);
                }
                Change::Session(id) => {
                    items.sessions.insert(id.clone());
                }
                Change::Settings => items.settings = true,
                Change::Tokens | Change::Servers | Change::Batch(_) => {}
            }
        }
        items
    }
}

/// Sends each arbiter the changes that concern it.
async fn changed(me: &Me, state: &mut State, changes: &[Change], handled: &Arc<Handled>) {
    let changed = ChangeSet::of(changes);
    let sessions: Arc<[SessionId]> = state
        .opened_or_closed(changed.sessions.into_iter().collect())
        .into();
    let (mut jobs, forgotten) = by_server(state, changed.jobs);
    for server in jobs.keys() {
        ensure(me, state, server).await;
    }
    let waiting = state.registry.servers_waiting_for_pools();
    for (server, arbiter) in state.arbiters.iter() {
        let jobs = jobs.remove(server).unwrap_or_default();
        let changes = Changes {
            jobs,
            forgotten: forgotten.clone(),
            sessions: Arc::clone(&sessions),
            settings: changed.settings,
        };
        if !changes.is_empty() || waiting.contains(server) {
            let _ = arbiter.cast(arbiter::Message::Changed(changes, Arc::clone(handled)));
        }
    }
}

type ByPool = BTreeMap<String, Vec<JobId>>;

/// Groups statements by server and pool. Also returns the statements that the registry no longer has.
fn by_server(state: &State, jobs: BTreeSet<JobId>) -> (BTreeMap<String, ByPool>, Vec<JobId>) {
    let jobs: Vec<JobId> = jobs.into_iter().collect();
    let mut sorted: BTreeMap<String, ByPool> = BTreeMap::new();
    let mut forgotten = Vec::new();
    for (job, queue_id) in jobs.iter().zip(state.registry.queue_ids(&jobs)) {
        match queue_id {
            Some(queue_id) => {
                let pools = sorted.entry(queue_id.server).or_default();
                pools.entry(queue_id.pool).or_default().push(*job);
            }
            None => forgotten.push(*job),
        }
    }
    (sorted, forgotten)
}

async fn reread(me: &Me, state: &mut State, handled: &Arc<Handled>) {
    // All pools now read again which sessions are open. So the scheduler need not remember which sessions were open
    // before.
    state.open.clear();
    for server in state.registry.servers_in_use() {
        ensure(me, state, &server).await;
    }
    for (_, arbiter) in state.arbiters.iter() {
        let _ = arbiter.cast(arbiter::Message::Reread(Arc::clone(handled)));
    }
}

/// Starts an arbiter for the server if it has none.
async fn ensure(me: &Me, state: &mut State, server: &str) {
    if !state.arbiters.is_free(server) {
        return;
    }
    let arguments = arbiter::Arguments {
        server: server.to_owned(),
        leader: state.leader.clone(),
        policy: state.policy,
    };
    match Actor::spawn_linked(None, Arbiter, arguments, me.get_cell()).await {
        Ok((actor, _)) => {
            state.arbiters.insert(server.to_owned(), actor);
        }
        Err(error) => {
            tracing::error!(server, %error, "the scheduler of this server did not start");
            // A failed start counts as a crash. After too many crashes, `restart` returns an error. This error is
            // ignored here, so that an arbiter that cannot start does not stop the scheduler.
            let _ = restart(me, state, server.to_owned(), &error.to_string());
        }
    }
}

/// Restarts an arbiter that has stopped. An arbiter never stops without a fault, so this counts as a crash.
/// Returns an error if the arbiter has crashed too often.
pub(super) fn lost(
    me: &Me,
    state: &mut State,
    actor: ActorId,
    error: &str,
) -> Result<(), ActorProcessingErr> {
    let Some((server, _)) = state.arbiters.take(actor) else {
        return Ok(());
    };
    restart(me, state, server, error)
}

fn restart(
    me: &Me,
    state: &mut State,
    server: String,
    error: &str,
) -> Result<(), ActorProcessingErr> {
    let nothing = TaskTracker::new();
    let restart = state
        .arbiters
        .crashed(&server, &nothing, me, Message::Start);
    let Some(wait) = restart else {
        return Err(format!("the arbiter of {server} keeps crashing: {error}").into());
    };
    tracing::error!(server, error, ?wait, "arbiter crashed; starting it again");
    Ok(())
}
