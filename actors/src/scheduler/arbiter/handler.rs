//! Message handlers of an arbiter.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{Applied, RejectionCode, StartStatements, applied, command};
use libra_proto::types::{JobId, QueueId};
use ractor::{Actor, ActorId, ActorProcessingErr, ActorRef};
use tokio::time::sleep;
use tokio_util::task::TaskTracker;

use crate::fair::model::Candidate;
use crate::ports::Proposed;
use crate::pump::{AbortOnDrop, Handled};

use super::pool::{self, CandidateRequest, PoolActor};
use super::round::Round;
use super::{Changes, Message, Phase, State};

type Me = ActorRef<Message>;

/// Pause after a batch of assignments that started no statement or has an unknown outcome.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) async fn handle(me: &Me, message: Message, state: &mut State) {
    match message {
        Message::Changed(changes, handled) => {
            forward(me, state, changes, &handled).await;
            start_round(me, state).await;
        }
        Message::Reread(handled) => {
            for (_, pool) in state.pools.iter() {
                let _ = pool.cast(pool::Message::Reread(Some(Arc::clone(&handled))));
            }
            start_round(me, state).await;
        }
        Message::Check => {
            state.retry_timer = None;
            start_round(me, state).await;
        }
        Message::Offered {
            round,
            pool,
            candidates,
        } => offered(me, state, round, &pool, candidates),
        Message::Assigned(result) => assigned(me, state, &result).await,
        Message::StartPool(pool) => {
            state.pools.release(&pool);
            ensure(me, state, &pool).await;
            start_round(me, state).await;
        }
        Message::CrashPool(pool) => {
            if let Some(pool) = state.pools.get(&pool) {
                pool.kill();
            }
        }
    }
}

/// Forwards changes of the registry to the actors of the pools that they concern.
async fn forward(me: &Me, state: &mut State, mut changes: Changes, handled: &Arc<Handled>) {
    for pool in changes.jobs.keys() {
        ensure(me, state, pool).await;
    }
    for (name, pool) in state.pools.iter() {
        let mut jobs = changes.jobs.remove(name).unwrap_or_default();
        jobs.extend_from_slice(&changes.forgotten);
        if jobs.is_empty() && changes.sessions.is_empty() {
            continue;
        }
        let _ = pool.cast(pool::Message::Changed {
            jobs,
            sessions: Arc::clone(&changes.sessions),
            handled: Some(Arc::clone(handled)),
        });
    }
    if changes.settings {
        stop_unused_pools(me, state);
    }
}

/// Stops the actors of pools without statements on this server, because such a pool may have been deleted. An
/// actor starts again when its pool gets a statement.
fn stop_unused_pools(me: &Me, state: &mut State) {
    let demand = state.registry.demand(&state.server);
    let in_use = |name: &String| demand.pools.iter().any(|pool| pool.name == *name);
    let idle: Vec<String> = state
        .pools
        .iter()
        .filter(|(name, _)| !in_use(name))
        .map(|(name, _)| name.clone())
        .collect();
    for pool in idle {
        if let Some(actor) = state.pools.remove(&pool) {
            actor.stop(None);
            give_up(me, state, &pool);
        }
    }
}

/// Continues the current scheduling round, if there is one, without this pool.
fn give_up(me: &Me, state: &mut State, pool: &str) {
    if let Phase::Asking(round) = &mut state.phase {
        round.give_up(pool);
        state.has_changed = true;
        decide(me, state);
    }
}

/// Starts a scheduling round, unless one is in progress or no slot can be assigned.
async fn start_round(me: &Me, state: &mut State) {
    state.has_changed = true;
    if !matches!(state.phase, Phase::Idle) {
        return;
    }
    state.has_changed = false;
    let demand = state.registry.demand(&state.server);
    let Some(mut round) = Round::of(demand) else {
        return;
    };
    state.rounds = state.rounds.wrapping_add(1);
    for (pool, max) in round.requests() {
        ensure(me, state, &pool.name).await;
        let Some(actor) = state.pools.get(&pool.name) else {
            // The pool's actor is restarting. The round goes on without this pool.
            continue;
        };
        let request = CandidateRequest {
            round: state.rounds,
            order: pool.order.into(),
            max,
            arbiter: me.clone(),
        };
        if actor.cast(pool::Message::GetCandidates(request)).is_ok() {
            round.await_pool(&pool.name);
        }
    }
    state.phase = Phase::Asking(round);
    decide(me, state);
}

fn offered(me: &Me, state: &mut State, round: u64, pool: &str, candidates: Vec<Candidate>) {
    if round != state.rounds {
        return;
    }
    if let Phase::Asking(round) = &mut state.phase {
        round.offered(pool, candidates);
        decide(me, state);
    }
}

/// Proposes the assignments once all pools have answered.
fn decide(me: &Me, state: &mut State) {
    let round = match std::mem::replace(&mut state.phase, Phase::Idle) {
        Phase::Asking(round) if round.is_complete() => round,
        other => {
            state.phase = other;
            return;
        }
    };
    let assignments = round.assignments();
    if assignments.jobs.is_empty() && assignments.express_jobs.is_empty() {
        if state.has_changed {
            let _ = me.cast(Message::Check);
        }
        return;
    }
    let batch = StartStatements {
        jobs: assignments.jobs.iter().map(|job| job.0).collect(),
        express_jobs: assignments.express_jobs.iter().map(|job| job.0).collect(),
    };
    let (me, leader) = (me.clone(), state.leader.clone());
    let task = tokio::spawn(async move {
        let result = leader.propose(command::Kind::StartStatements(batch)).await;
        let _ = me.cast(Message::Assigned(result));
    });
    state.phase = Phase::Assigning {
        jobs: assignments.by_pool,
        _task: AbortOnDrop::new(task),
    };
}

/// Handles the outcome of a batch of assignments. The pools read the statements of the batch again, and the next round
/// starts. If the outcome is unknown, the next round is delayed, so that the batch has time to be applied. A batch that
/// is applied even later does no harm, because `apply` checks each assignment.
async fn assigned(me: &Me, state: &mut State, result: &Proposed) {
    if let Phase::Assigning { jobs, .. } = std::mem::replace(&mut state.phase, Phase::Idle) {
        refresh_pools(state, jobs);
    }
    match result {
        Proposed::Applied(applied) if has_started_some(applied) || state.has_changed => {
            return start_round(me, state).await;
        }
        // The batch started no statement: all were cancelled or lost their slots in the meantime. The change
        // feed will report this.
        Proposed::Applied(_) => {}
        Proposed::Rejected(rejection) if rejection.code() == RejectionCode::StaleTerm => {
            tracing::debug!(
                term = state.leader.term(),
                "statements not started: their slots were assigned in an earlier Raft term"
            );
        }
        Proposed::Rejected(rejection) => {
            tracing::warn!(?rejection, "the registry refused to start statements");
        }
        Proposed::Unknown(reason) => {
            tracing::debug!(
                reason,
                "the request to start statements got no response; reading the registry again"
            );
        }
    }
    let me = me.clone();
    let task = tokio::spawn(async move {
        sleep(PAUSE).await;
        let _ = me.cast(Message::Check);
    });
    state.retry_timer = Some(AbortOnDrop::new(task));
}

fn refresh_pools(state: &State, jobs: BTreeMap<String, Vec<JobId>>) {
    for (pool, jobs) in jobs {
        if let Some(actor) = state.pools.get(&pool) {
            let _ = actor.cast(pool::Message::Changed {
                jobs,
                sessions: Arc::default(),
                handled: None,
            });
        }
    }
}

fn has_started_some(applied: &Applied) -> bool {
    match &applied.result {
        Some(applied::Result::Jobs(started)) => !started.jobs.is_empty(),
        _ => false,
    }
}

/// Starts an actor for the pool if it has none.
async fn ensure(me: &Me, state: &mut State, pool: &str) {
    if !state.pools.is_free(pool) {
        return;
    }
    let arguments = pool::Arguments {
        queue_id: QueueId {
            server: state.server.clone(),
            pool: pool.to_owned(),
        },
        registry: Arc::clone(&state.registry),
    };
    match Actor::spawn_linked(None, PoolActor, arguments, me.get_cell()).await {
        Ok((actor, _)) => {
            state.pools.insert(pool.to_owned(), actor);
        }
        Err(error) => {
            tracing::error!(pool, %error, "pool actor did not start");
            // A failed start counts as a crash. After too many crashes, `restart` returns an error. This error is
            // ignored here, so that a pool actor that cannot start does not stop the arbiter.
            let _ = restart(me, state, pool.to_owned(), &error.to_string());
        }
    }
}

/// Restarts a pool actor that has stopped, unless the arbiter itself has stopped it. Until the restart, rounds
/// go on without this pool. Returns an error if the actor has crashed too often.
pub(super) fn lost(
    me: &Me,
    state: &mut State,
    actor: ActorId,
    error: &str,
) -> Result<(), ActorProcessingErr> {
    let Some((pool, _)) = state.pools.take(actor) else {
        return Ok(());
    };
    give_up(me, state, &pool);
    restart(me, state, pool, error)
}

fn restart(
    me: &Me,
    state: &mut State,
    pool: String,
    error: &str,
) -> Result<(), ActorProcessingErr> {
    let nothing = TaskTracker::new();
    let restart = state.pools.crashed(&pool, &nothing, me, Message::StartPool);
    let Some(wait) = restart else {
        return Err(format!("the actor of pool {pool} keeps crashing: {error}").into());
    };
    let server = &state.server;
    tracing::error!(
        server,
        pool,
        error,
        ?wait,
        "pool actor crashed; starting it again"
    );
    Ok(())
}
