//! Message handlers of a pool actor.

use libra_proto::types::{JobId, SessionId};

use crate::failpoint;
use crate::scheduler::arbiter;

use super::message::{CandidateRequest, Message};
use super::state::State;

pub(super) fn handle(message: Message, state: &mut State) {
    failpoint::hit("pool-actor-panic");
    match message {
        Message::Changed {
            jobs,
            sessions,
            handled,
        } => {
            apply_changes(&jobs, &sessions, state);
            drop(handled);
        }
        Message::Reread(handled) => {
            state.reread();
            drop(handled);
        }
        Message::GetCandidates(request) => answer(&request, state),
    }
}

fn apply_changes(jobs: &[JobId], sessions: &[SessionId], state: &mut State) {
    let entries = state.registry.queue_entries(jobs);
    for (job, entry) in jobs.iter().zip(entries) {
        match entry {
            Some(entry) => state.queue.put(&entry),
            None => state.queue.forget(*job),
        }
    }
    if !sessions.is_empty() {
        let open = state.registry.are_open(sessions);
        for (session, open) in sessions.iter().zip(open) {
            state.queue.set_open(session, open);
        }
    }
}

fn answer(request: &CandidateRequest, state: &mut State) {
    let mut candidates = state.queue.head(request.order, request.max);
    if candidates.len() < request.max as usize {
        // The registry has more startable statements than this queue has. So an update is late or was lost.
        state.reread();
        candidates = state.queue.head(request.order, request.max);
    }
    // This fails if the arbiter has stopped. Then this actor stops too, because the arbiter is its supervisor.
    let _ = request.arbiter.cast(arbiter::Message::Offered {
        round: request.round,
        pool: state.queue_id.pool.clone(),
        candidates,
    });
}
