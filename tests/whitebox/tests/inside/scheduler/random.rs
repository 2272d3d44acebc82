//! Random events, compared with an independent model of the slots after every step.

use libra_proto::registry::command::Kind;
use libra_proto::registry::{OpenSession, PoolRecord, ResetSession, SchedulingMode};
use libra_proto::types::SessionId;
use libra_tests::rng::{Rng, seed};
use libra_whitebox::sandbox::{
    MemoryRegistry, cancel, finish, open_session, orphan_stopped, pool, put_pool, settings, submit,
};
use tokio::task::yield_now;

use crate::scheduler::model::{Model, Status};
use crate::scheduler::{SERVER, scheduler, until};

const EVENTS: u32 = 2_500;
const ELSEWHERE: &str = "sc://spark-2:15002";
const POOLS: [&str; 4] = ["default", "fifo", "heavy", "narrow"];
const SESSIONS: [&str; 4] = ["s", "t", "u", "v"];
/// One of this many proposals of the scheduler gets an unknown outcome.
const UNKNOWN_EVERY: u64 = 7;

#[tokio::test]
async fn slots_match_the_model_after_each_random_event() {
    for stream in [1, 2] {
        run(stream, EVENTS).await;
    }
}

async fn run(stream: u64, events: u32) {
    let mut rng = Rng::new(seed(), stream);
    let registry = MemoryRegistry::new();
    registry.apply(settings(6, SchedulingMode::Fair, 0));
    for name in POOLS {
        registry.apply(put_pool(some_pool(name, &mut rng)));
    }
    for (n, session) in SESSIONS.iter().enumerate() {
        let server = [SERVER, ELSEWHERE][n % 2];
        for command in open_session(session, server) {
            registry.apply(command);
        }
    }
    registry.unknown_every(UNKNOWN_EVERY);
    let drill = scheduler(&registry).await;
    let mut model = Model::default();
    for n in 0..events {
        event(&registry, &drill, &model, &mut rng);
        for _ in 0..rng.between(0, 6) {
            yield_now().await;
        }
        model.follow(registry.journal());
        model.agrees_with(&registry);
        if n % 25 == 0 {
            until("every free slot is given away", || {
                model.follow(registry.journal());
                model.is_conserving()
            })
            .await;
            registry
                .view(|registry| registry.check_invariants())
                .unwrap();
        }
    }
    assert!(drill.runs(), "stream {stream}: the scheduler is alive");
    assert!(
        model.submitted > u64::from(events) / 4 && model.granted > u64::from(events) / 10,
        "stream {stream}: {} submitted, {} granted",
        model.submitted,
        model.granted
    );
}

fn event(
    registry: &MemoryRegistry,
    drill: &libra_actors::scheduler::StandaloneScheduler,
    model: &Model,
    rng: &mut Rng,
) {
    match rng.between(0, 99) {
        0..42 => {
            let session = rng.one_of(&SESSIONS).unwrap();
            let user = format!("user-{}", rng.between(1, 3));
            registry.apply(submit(session, &user, rng.one_of(&POOLS).unwrap()));
        }
        42..82 => {
            if let Some(job) = rng.one_of(&model.all(Status::Running)) {
                let succeeded = rng.between(0, 2) > 0;
                let left_behind = !succeeded && rng.between(0, 2) == 0;
                registry.apply(finish(*job, succeeded, left_behind));
            }
        }
        82..86 => {
            let jobs = [model.all(Status::Queued), model.all(Status::Running)].concat();
            if let Some(job) = rng.one_of(&jobs) {
                registry.apply(cancel(*job));
            }
        }
        86..90 => {
            if let Some(job) = rng.one_of(&model.all(Status::LeftBehind)) {
                registry.apply(orphan_stopped(*job));
            }
        }
        90 => drill.crash_arbiter(rng.one_of(&[SERVER, ELSEWHERE]).unwrap()),
        91..95 => {
            let server = rng.one_of(&[SERVER, ELSEWHERE]).unwrap();
            drill.crash_pool(server, rng.one_of(&POOLS).unwrap());
        }
        95..97 => {
            let name = rng.one_of(&POOLS).unwrap();
            registry.apply(put_pool(some_pool(name, rng)));
        }
        97..98 => lose_session(registry, rng.one_of(&SESSIONS).unwrap()),
        _ => {
            let version = registry.view(|registry| registry.settings().unwrap().version);
            let order = *rng
                .one_of(&[SchedulingMode::Fair, SchedulingMode::Fifo])
                .unwrap();
            registry.apply(settings(6, order, version));
        }
    }
}

fn some_pool(name: &str, rng: &mut Rng) -> PoolRecord {
    let inside = match name {
        "fifo" => SchedulingMode::Fifo,
        _ => SchedulingMode::Fair,
    };
    PoolRecord {
        max_running: if name == "narrow" {
            rng.between(1, 3)
        } else {
            0
        },
        scheduling_mode: inside.into(),
        ..pool(name, rng.between(1, 5), rng.between(0, 3))
    }
}

/// Simulates that Spark has lost the session, which is then opened again.
fn lose_session(registry: &MemoryRegistry, session: &str) {
    let id: SessionId = session.parse().unwrap();
    let mut incarnation = registry.view(|registry| {
        let session = registry.session(&id).unwrap();
        session.incarnation.clone().unwrap()
    });
    let old = incarnation.spark_session_id.clone();
    incarnation.spark_session_id = uuid::Uuid::new_v4().to_string();
    registry.apply(Kind::ResetSession(ResetSession {
        session_id: session.to_owned(),
        epoch: 1,
        old_spark_session_id: old,
        new_spark_session_id: incarnation.spark_session_id.clone(),
        reason: "SESSION_CHANGED".to_owned(),
        never_sent: Vec::new(),
        ..ResetSession::default()
    }));
    registry.apply(Kind::OpenSession(OpenSession {
        session_id: session.to_owned(),
        epoch: 1,
        incarnation: Some(incarnation),
        ..OpenSession::default()
    }));
}
