//! Tests for the safety checks of the product.
//!
//! Each script passes with the safety check, and fails with a known message when the check is off.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use libra_proto::events::event;
use libra_proto::registry::{Command, MoveSession, command};
use libra_proto::safety::{self, Safety};
use libra_proto::types::{JobId, SessionId};
use libra_service::ErrorCode;
use tokio::time::sleep;
use uuid::Uuid;

use super::scenarios::{Cut, cut, heal, others};
use super::world::{NODES, World, host};

/// Number of moves of the session while it runs statements.
const MOVES: u64 = 30;
/// Default of `libra.scheduler.slots`.
const SLOTS: u64 = 10;
/// `libra.cluster.lease-ms`, plus the time of a message.
const LEASE: Duration = Duration::from_millis(1_210);
const A_WHILE: Duration = Duration::from_secs(3);

/// The test that needs a safety check, and a part of its error message without the check.
pub(crate) fn test_for(safety: Safety) -> Option<(&'static str, &'static str)> {
    Some(match safety {
        Safety::EpochCheck => (
            "former_owners_cannot_end_statements_after_a_session_moves",
            "under its old epoch",
        ),
        Safety::SyncBeforeAck => (
            "acknowledged_statements_survive_a_power_failure_of_all_nodes",
            "starts again",
        ),
        Safety::ReadIndex => (
            "a_partitioned_leader_is_replaced_and_rejects_requests",
            "stale read",
        ),
        Safety::OperationIdFirst => (
            "a_running_statement_continues_after_its_owner_crashes",
            "outlives ran 2 times",
        ),
        Safety::ReplicasBeforeEnd => (
            "results_survive_an_owner_crash_right_after_success",
            "has lost the result",
        ),
        Safety::MonotonicLease => (
            "a_lease_expires_even_if_the_wall_clock_is_set_back",
            "still holds its lease",
        ),
        Safety::QuorumRenewal => (
            "a_partitioned_leader_cannot_renew_its_own_lease",
            "still holds its lease",
        ),
        Safety::SlotCheck => ("running_statements_never_exceed_the_slots", "run at once"),
        Safety::WriteGate | Safety::CommitBarrier => {
            ("writes_survive_a_killed_server", "has taken effect twice")
        }
        Safety::UnopenedMove => (
            "statements_end_in_sessions_of_each_state_if_their_server_stays_dead",
            "is queued in the session unopened",
        ),
        Safety::OneExcuse => (
            "a_dead_node_is_down_within_three_leases_of_any_length",
            "is still up after three leases",
        ),
        // They need the plug-in: `libra-chaos coordinator-cache --without-rules`.
        Safety::RevisionAtEnd
        | Safety::BatchIsWriter
        | Safety::ReassignOwnedIsWriter
        | Safety::SessionReport
        | Safety::ReplicatedRevision => return None,
    })
}

/// A session moves between nodes while its statements end. Late commands of old owners must be
/// refused.
pub(crate) async fn former_owners_cannot_end_statements_after_a_session_moves(
    world: World,
) -> Result<()> {
    let leader = world.ready().await?;
    let session = world.session_owned_by(others(leader)[0]).await?;
    let statements = (0..MOVES * 4).map(|number| {
        let (world, session) = (world.clone(), session.clone());
        async move {
            sleep(world.moment(A_WHILE)).await;
            let code =
                World::slow_statement(&format!("statement {number}."), Duration::from_millis(5));
            world.accepted(leader, &session, &code).await
        }
    });
    let moves = async {
        for _ in 0..MOVES {
            sleep(world.moment(A_WHILE / 15)).await;
            let owner = world.owner(leader, &session).await?.0;
            let next = world.one_of(&others(owner));
            world.move_session(leader, &session, next).await?;
        }
        Ok(())
    };
    let (jobs, ()) = tokio::try_join!(try_join_all(statements), moves)?;
    for job in jobs {
        world.succeeds(leader, job).await?;
    }
    world.owners_ended_in_their_epochs(leader).await?;
    ensure!(world.ran_twice().is_empty(), "{:?}", world.ran_twice());
    Ok(())
}

/// The node that gets replicas of results is cut off from the owner, so another node must get them
/// instead, which takes time. The owner dies as soon as the statements have succeeded.
pub(crate) async fn results_survive_an_owner_crash_right_after_success(world: World) -> Result<()> {
    let (leader, owner, session) = world.session_of_follower().await?;
    let third = others(leader)[1];
    let mut jobs = Vec::new();
    for number in 0..2 {
        // 3 MB in ten parts, so that some of them reach the first node.
        let code = format!(
            "/* stub: rows=150 row_bytes=20000 batch_rows=15 batch_delay_ms=50 */ SELECT 'result {number}.'"
        );
        jobs.push(world.accepted(leader, &session, &code).await?);
    }
    world.until_running("result 1.").await?;
    sleep(Duration::from_millis(250)).await;
    world.tell(format!("nothing reaches node {third} from node {owner}"));
    turmoil::hold(host(owner), host(third));
    let mut results = Vec::new();
    for job in jobs {
        results.push((job, world.succeeds(leader, job).await?));
    }
    world.crash(owner).await;
    for (job, record) in results {
        let result = record.result.clone().unwrap_or_default();
        let replicas = result.replicas.iter().map(|replica| replica.node_id);
        for replica in replicas.filter(|replica| *replica != owner) {
            let read = world.bytes(replica, job).await;
            let is_there = read.as_ref().is_ok_and(|bytes| !bytes.is_empty());
            ensure!(
                is_there,
                "node {replica} has lost the result of {job}: {read:?}"
            );
        }
    }
    turmoil::release(host(owner), host(third));
    world.bounce(owner).await;
    world.until_registries_equal(&NODES).await
}

/// An owner is cut off from the other nodes, and all wall clocks are set back.
pub(crate) async fn a_lease_expires_even_if_the_wall_clock_is_set_back(world: World) -> Result<()> {
    let leader = world.ready().await?;
    let owner = others(leader)[0];
    an_owner_lets_go(&world, owner, || {
        world.tell("all wall clocks are set back");
        safety::set_wall_clock_back(Duration::from_secs(3_600));
    })
    .await
}

/// The leader owns a session and is cut off from the other nodes. It must not renew its own lease.
pub(crate) async fn a_partitioned_leader_cannot_renew_its_own_lease(world: World) -> Result<()> {
    let leader = world.ready().await?;
    an_owner_lets_go(&world, leader, || {}).await
}

/// Checks that an isolated owner gives up its sessions before a new owner continues.
async fn an_owner_lets_go(world: &World, owner: u64, meanwhile: impl FnOnce()) -> Result<()> {
    let session = world.session_owned_by(owner).await?;
    let code = World::slow_statement("goes on", A_WHILE * 2);
    let job = world.accepted(owner, &session, &code).await?;
    world.until_running("goes on").await?;
    cut(world, owner, Cut::Both);
    meanwhile();
    sleep(LEASE).await;
    let lease = world.at(owner, |inside| async move {
        let watch = inside.service.options().watch.clone();
        watch.and_then(|watch| watch.lease())
    });
    let is_held = lease.await?.is_some_and(|lease| lease.held);
    ensure!(!is_held, "node {owner} still holds its lease");
    let at = world.leader_among(&others(owner)).await?;
    let record = world.succeeds(at, job).await?;
    ensure!(record.ended_on_node != owner, "{record:?}");
    heal(world, owner);
    world.until_registries_equal(&NODES).await?;
    world.ran_once("goes on")?;
    world.owners_spoke_in_turn()
}

/// Submits more statements than there are slots. Never may more run than there are slots.
pub(crate) async fn running_statements_never_exceed_the_slots(world: World) -> Result<()> {
    let leader = world.ready().await?;
    let session = world.session_owned_by(leader).await?;
    let mut jobs = Vec::new();
    for number in 0..SLOTS * 2 {
        let code = World::slow_statement(&format!("slot {number}."), Duration::from_millis(800));
        jobs.push(world.accepted(leader, &session, &code).await?);
        let running = world
            .look(leader, |registry| registry.totals().running)
            .await?;
        ensure!(
            running <= SLOTS,
            "{running} statements run at once on {SLOTS} slots"
        );
    }
    for job in jobs {
        world.succeeds(leader, job).await?;
    }
    Ok(())
}

impl World {
    /// Moves a session to another node.
    pub(crate) async fn move_session(&self, at: u64, session: &str, to_node: u64) -> Result<()> {
        let id: SessionId = session.parse()?;
        let text = session.to_owned();
        let moved = self.at(at, move |inside| async move {
            let epoch = |registry: &libra_raft::registry::Registry| {
                let session = registry.session(&id);
                (
                    session.map_or(0, |session| session.epoch),
                    registry.clock_ms(),
                )
            };
            let (epoch, now_ms) = inside.raft.view(epoch);
            let give_away = MoveSession {
                session_id: text,
                epoch,
                to_node,
                ..MoveSession::default()
            };
            let command = Command {
                proposed_at_ms: now_ms,
                request_id: Uuid::new_v4().into_bytes().to_vec(),
                kind: Some(command::Kind::MoveSession(give_away)),
                ..Command::default()
            };
            inside.raft.propose(command).await
        });
        moved.await??;
        self.tell(format!("{session} moves to node {to_node}"));
        Ok(())
    }

    /// Checks in the log that old owners ended no statements after their session had moved.
    pub(crate) async fn owners_ended_in_their_epochs(&self, at: u64) -> Result<()> {
        let read = self.at(at, |inside| async move {
            let events = inside.raft.events();
            events.after(events.oldest(), usize::MAX)
        });
        let page = read.await??;
        let mut epochs: BTreeMap<&str, u64> = BTreeMap::new();
        for event in &page.events {
            match &event.kind {
                Some(event::Kind::SessionMoved(moved)) => {
                    epochs.insert(&moved.session_id, moved.epoch);
                }
                Some(event::Kind::StatementEnded(ended)) => {
                    let newest = epochs.get(ended.session_id.as_str()).copied();
                    let is_late = ended.epoch != 0 && ended.epoch < newest.unwrap_or_default();
                    ensure!(
                        !is_late,
                        "{} ended under its old epoch: {ended:?}",
                        ended.job_id
                    );
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Checks that no old owner called Spark for a session after the next owner had done so.
    pub(crate) fn owners_spoke_in_turn(&self) -> Result<()> {
        let wrong = libra_tests::speakers(&self.turns());
        ensure!(wrong.is_empty(), "an old owner spoke to Spark: {wrong:?}");
        Ok(())
    }

    /// Waits for the end of a statement, successful or not.
    pub(crate) async fn ends(
        &self,
        at: u64,
        job: JobId,
    ) -> Result<std::sync::Arc<libra_proto::registry::StatementRecord>> {
        let ended = || async { Ok(self.read(at, job).await??.state().has_ended()) };
        self.until(&format!("{job} has ended"), ended).await?;
        Ok(self.read(at, job).await??)
    }
}

/// Checks that an isolated node refuses to read a statement that the others have accepted
/// meanwhile.
pub(crate) async fn refuses_to_read(world: &World, at: u64, job: JobId) -> Result<()> {
    let read = world.read(at, job).await?;
    let refuses = matches!(&read, Err(error) if error.code == ErrorCode::NoLeader);
    ensure!(refuses, "a stale read at node {at}: {read:?}");
    Ok(())
}
