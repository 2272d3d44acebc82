//! Reads from any node: the newest statement of a session, its epoch and owner, and the list of all
//! statements.

use libra_proto::types::JobId;

use super::pause;
use crate::evidence::{NewestSeen, OwnerSeen};
use crate::harness::{Session, StatementList};
use crate::load::calls::Calls;
use crate::load::client::Stop;
use crate::rng::Rng;

const PAUSE_MS: u64 = 25;

pub(super) async fn run(calls: Calls, sessions: Vec<String>, mut rng: Rng, stop: Stop) {
    while !*stop.borrow() {
        let Some(session) = rng.one_of(&sessions) else {
            return;
        };
        match rng.below(4) {
            0 => calls.look_at_all().await,
            1 => owner(&calls, session).await,
            _ => newest(&calls, session).await,
        }
        pause(PAUSE_MS).await;
    }
}

async fn owner(calls: &Calls, session: &str) {
    let path = format!("sessions/{session}");
    let (span, reply) = calls.get(&path).await;
    let Ok(Ok(found)) = reply.map(|reply| reply.json::<Session>(&[200])) else {
        return;
    };
    let owned = OwnerSeen {
        session: session.to_owned(),
        epoch: found.epoch,
        owner: found.owner.node_id,
        span,
    };
    calls.recorder.record(|history| history.owners.push(owned));
}

async fn newest(calls: &Calls, session: &str) {
    let path = format!("sessions/{session}/statements?limit=1");
    let (span, reply) = calls.get(&path).await;
    let Ok(Ok(list)) = reply.map(|reply| reply.json::<StatementList>(&[200])) else {
        return;
    };
    let first = list.statements.first();
    let job = first.map_or(Ok(JobId(0)), |statement| statement.job_id.parse());
    let Ok(JobId(job)) = job else {
        return;
    };
    let newest = NewestSeen {
        session: session.to_owned(),
        job,
        span,
    };
    calls.recorder.record(|history| history.newest.push(newest));
}
