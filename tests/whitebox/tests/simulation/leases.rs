//! Failure detection with other timings than the defaults, under a leader whose checks are late.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_proto::registry::NodeState;
use libra_proto::safety;
use libra_proto::types::NodeId;
use tokio::time::{Instant, sleep};

use super::scenarios::others;
use super::world::{FIXED_SERVERS, NODES, Setup, World};

pub(crate) const SETUP: Setup = Setup {
    tick: Duration::from_millis(5),
    max_latency: Duration::from_millis(10),
    duration: Duration::from_secs(900),
    settings: &["libra.session.max-sessions=100"],
    ..FIXED_SERVERS
};

const DRAWN_ROUNDS: usize = 3;

#[derive(Debug, Clone, Copy)]
struct Timing {
    heartbeat: Duration,
    election: Duration,
    lease: Duration,
    /// Each check of the leader is late by this, or by a random part of it.
    lateness: Duration,
    is_always_late: bool,
}

/// Long leases, on a machine that delays each check by nearly a third of one.
const BUSY_MACHINE: Timing = Timing {
    heartbeat: Duration::from_millis(500),
    election: Duration::from_secs(3),
    lease: Duration::from_secs(12),
    lateness: Duration::from_millis(3_900),
    is_always_late: true,
};

fn draw(world: &World) -> Timing {
    let heartbeat = Duration::from_millis(world.one_of(&[100, 200, 500]));
    let lease = heartbeat * world.one_of(&[3, 6, 12, 24]);
    Timing {
        heartbeat,
        election: heartbeat * world.one_of(&[3, 6]),
        lease,
        lateness: world.moment(lease / 3),
        is_always_late: world.one_of(&[false, true]),
    }
}

pub(crate) async fn a_dead_node_is_down_within_three_leases_of_any_length(
    world: World,
) -> Result<()> {
    world.ready().await?;
    let drawn = (0..DRAWN_ROUNDS).map(|_| draw(&world));
    let timings: Vec<Timing> = [BUSY_MACHINE].into_iter().chain(drawn).collect();
    for timing in timings {
        restart_with(&world, timing).await?;
        tokio::select! {
            ended = lose_node(&world, timing.lease) => ended?,
            () = delay_checks(&world, timing) => {}
        }
        safety::set_tick_delay(Duration::ZERO);
    }
    Ok(())
}

async fn restart_with(world: &World, timing: Timing) -> Result<()> {
    world.tell(format!("{timing:?}"));
    let election = timing.election.as_millis();
    *world.drawn_settings() = vec![
        format!(
            "libra.cluster.heartbeat-ms={}",
            timing.heartbeat.as_millis()
        ),
        format!("libra.cluster.election-ms={election},{}", 2 * election),
        format!("libra.cluster.lease-ms={}", timing.lease.as_millis()),
    ];
    for id in NODES {
        world.crash(id).await;
    }
    for id in NODES {
        world.bounce(id).await;
    }
    let leader = world.ready().await?;
    // By then, each node has registered its new process.
    sleep(timing.lease).await;
    let are_up = || {
        world.look(leader, |registry| {
            registry.nodes().all(|it| it.state() == NodeState::Up)
        })
    };
    world.until("all are up", are_up).await
}

async fn delay_checks(world: &World, timing: Timing) {
    loop {
        safety::set_tick_delay(if timing.is_always_late {
            timing.lateness
        } else {
            world.moment(timing.lateness)
        });
        sleep(timing.heartbeat).await;
    }
}

async fn lose_node(world: &World, lease: Duration) -> Result<()> {
    let mut sessions = new_sessions(world, NODES[0]).await?;
    let victim = &sessions[world.one_of(&[0, 1, 2])];
    let dead = world.owner(NODES[0], victim).await?.0;
    sleep(world.moment(lease)).await;
    world.crash(dead).await;
    let rest = others(dead);
    let leader = world.leader_among(&rest).await?;
    let since = Instant::now();
    let state_of = async |id| {
        let state = move |registry: &libra_raft::registry::Registry| {
            registry.node(NodeId(id)).map(|it| it.state())
        };
        world.look(leader, state).await
    };
    while state_of(dead).await? != Some(NodeState::Down) {
        ensure!(
            since.elapsed() <= 3 * lease,
            "node {dead} is still up after three leases"
        );
        sleep(SETUP.max_latency).await;
    }
    world.tell(format!("node {dead} is down after {:?}", since.elapsed()));
    for id in rest {
        let state = state_of(id).await?;
        ensure!(state == Some(NodeState::Up), "node {id} is {state:?}");
    }
    sessions.extend(new_sessions(world, leader).await?);
    for session in sessions {
        let owner = world.owner(leader, &session).await?.0;
        ensure!(owner != dead, "{session} belongs to the dead node");
    }
    Ok(())
}

/// Opens as many sessions as there are nodes, and runs a statement in each.
async fn new_sessions(world: &World, at: u64) -> Result<Vec<String>> {
    let sessions = NODES.map(|number| format!("new-{}-{number}", World::now().as_millis()));
    for session in &sessions {
        world.runs(at, session, "SELECT 1").await?;
    }
    Ok(sessions.into())
}
