//! The reaper enforces time limits. It ends statements after their timeout, or when they have run longer than their
//! pools allow, and closes idle sessions. It also removes *old history*: the ended statements and sessions whose
//! retention time is over.
//!
//! **Invariant:** the reaper only proposes commands, and only in its own term. If the outcome of a command is
//! unknown, the next round may propose the command again, because the registry's `apply` checks each time limit
//! itself. Reaper and `apply` use the registry clock, not this node's clock.

use std::sync::Arc;
use std::time::Duration;

use libra_proto::registry::{CloseSession, Retire, TimeOut, applied, command};

use crate::leader::LeaderHandle;
use crate::ports::Proposed;
use crate::registry_clock::RegistryClock;

/// Interval between checks for expired statements.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Idle sessions and old history are checked once in this many checks for expired statements.
const ROUNDS_PER_SWEEP: u64 = 5;
/// Maximum number of batches of old history that one check removes. This is enough for all statements that can end
/// between two checks.
const BATCHES_PER_SWEEP: usize = 20;

/// The reaper of one term. It runs on the node that leads the registry.
pub(crate) async fn reap(leader: LeaderHandle, registry_clock: Arc<RegistryClock>) {
    let mut clock = crate::every(CHECK_INTERVAL);
    let mut round = 0_u64;
    loop {
        clock.tick().await;
        // `apply` compares the time limits with the timestamp of the command. So `now_ms` must not be later than
        // that timestamp.
        let now_ms = registry_clock.now_ms().min(leader.registry().now_ms());
        time_out(&leader, now_ms).await;
        if round.is_multiple_of(ROUNDS_PER_SWEEP) {
            close_idle(&leader, now_ms).await;
            retire(&leader, now_ms).await;
        }
        round = round.wrapping_add(1);
    }
}

async fn time_out(leader: &LeaderHandle, now_ms: u64) {
    let jobs: Vec<u64> = leader
        .registry()
        .overdue(now_ms)
        .into_iter()
        .map(|job| job.0)
        .collect();
    if !jobs.is_empty() {
        let time_out = TimeOut {
            jobs,
            ..TimeOut::default()
        };
        report(
            "deadlines",
            leader.propose(command::Kind::TimeOut(time_out)).await,
        );
    }
}

async fn close_idle(leader: &LeaderHandle, now_ms: u64) {
    for (id, if_idle_since_ms) in leader.registry().idle_sessions(now_ms) {
        let close = CloseSession {
            session_id: id.to_string(),
            reason: "idle".to_owned(),
            if_idle_since_ms,
            ..CloseSession::default()
        };
        report(
            "idle session",
            leader.propose(command::Kind::CloseSession(close)).await,
        );
    }
}

/// Removes old history, until none is left or a batch could not be removed.
async fn retire(leader: &LeaderHandle, now_ms: u64) {
    for _ in 0..BATCHES_PER_SWEEP {
        let old = leader.registry().retirable(now_ms);
        if old.jobs.is_empty() && old.sessions.is_empty() {
            return;
        }
        let retire = Retire {
            jobs: old.jobs.iter().map(|job| job.0).collect(),
            sessions: old.sessions.iter().map(ToString::to_string).collect(),
            ..Retire::default()
        };
        let result = leader.propose(command::Kind::Retire(retire)).await;
        let removed = matches!(&result, Proposed::Applied(applied)
            if matches!(&applied.result, Some(applied::Result::Done(done)) if done.changed));
        report("retention", result);
        if !removed {
            return;
        }
    }
}

fn report(what: &str, result: Proposed) {
    match result {
        Proposed::Applied(_) => {}
        Proposed::Rejected(rejection) => tracing::debug!(what, ?rejection, "clean-up refused"),
        Proposed::Unknown(reason) => tracing::debug!(what, reason, "no answer to a clean-up"),
    }
}
