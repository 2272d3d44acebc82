//! One test for each thing that can go wrong with the rule. The checks of `checks.rs` run in all of them.

use libra_scaling::{Decision, Server, Stage};

use crate::world::{HOUR, MINUTE, START, World};

impl World {
    /// For so many seconds, the first `clients` run one statement of 2 s after another.
    fn work(&mut self, clients: usize, seconds: u64) {
        for _ in 0..seconds {
            for client in 0..clients {
                if self.clients[client].unfinished() == 0 {
                    self.submit(client, 2);
                }
            }
            self.step();
        }
    }

    /// A group whose `servers` are just full, with an empty log.
    fn busy(servers: u32, max: u32) -> Self {
        let mut world = Self::new(max, 80);
        world.work(10 * servers as usize, 5 * MINUTE);
        assert_eq!(world.count(Server::is_ready), servers);
        world.log.clear();
        world
    }

    fn times_of(&self, is_kind: fn(&Decision) -> bool) -> Vec<u64> {
        self.log
            .iter()
            .filter(|it| is_kind(&it.1))
            .map(|it| it.0)
            .collect()
    }

    fn launches(&self) -> Vec<u64> {
        self.times_of(|it| matches!(it, Decision::Launch(..)))
    }

    fn moves(&self) -> Vec<u64> {
        self.times_of(|it| matches!(it, Decision::Move { .. }))
    }

    /// Gives each server a pinned session that submits nothing.
    fn pin_all_servers(&mut self) {
        let unpinned = self.clients.iter_mut().rev().filter(|it| !it.is_pinned);
        for (server, client) in (0..self.drivers.len()).zip(unpinned) {
            (client.server, client.is_pinned) = (Some(server), true);
        }
    }
}

#[test]
fn short_peaks_and_pauses_do_not_scale_the_group() {
    let mut world = World::busy(1, 4);
    world.clients.iter_mut().for_each(|it| it.server = Some(0));
    for _ in 0..5 {
        world.work(0, 9 * MINUTE);
        world.work(20, 1);
    }
    assert_eq!(
        (world.launches(), world.count(Server::is_ready)),
        (vec![], 1)
    );
}

#[test]
fn a_draining_server_is_reactivated_instead_of_launching_a_new_server() {
    let mut world = World::busy(2, 4);
    world.pin_all_servers();
    world.work(5, 12 * MINUTE);
    assert_eq!(world.count(|it| it.is_draining), 1);
    world.work(20, 10);
    assert_eq!(
        (world.launches(), world.count(Server::is_ready)),
        (vec![], 2)
    );
}

#[test]
fn the_only_active_session_on_a_server_does_not_move() {
    let mut world = World::busy(2, 2);
    world.work(0, 5);
    (0..1_000).for_each(|_| world.submit(0, 5));
    world.work(0, 5 * MINUTE);
    assert_eq!(world.moves(), []);
}

#[test]
fn a_session_moves_if_its_server_is_still_busy_with_moved_sessions() {
    let mut world = World::busy(2, 2);
    world.work(0, MINUTE);
    world.clients.iter_mut().for_each(|it| it.server = Some(0));
    (0..10).for_each(|_| world.submit(0, HOUR));
    world.step();
    world.clients[0].server = Some(1);
    world.submit(1, 1);
    world.work(0, 5);
    assert_eq!(world.clients[1].unfinished(), 0);
}

#[test]
fn one_session_with_1000_statements_launches_one_server() {
    let mut world = World::new(8, 1);
    (0..1_000).for_each(|_| world.submit(0, 5));
    world.work(0, 10 * MINUTE);
    assert_eq!((world.launches(), world.waits.len()), (vec![0], 1_000));
}

#[test]
fn a_queue_during_a_cold_start_launches_only_one_server() {
    let mut world = World::new(8, 30);
    (0..30).for_each(|client| world.submit(client, 1));
    world.work(0, 5 * MINUTE);
    assert_eq!((world.launches(), world.waits.len()), (vec![0], 30));
}

#[test]
fn sessions_move_to_a_new_server_two_at_a_time() {
    let mut world = World::busy(1, 1);
    world.work(40, 2 * MINUTE);
    (0..40).for_each(|client| world.submit(client, HOUR));
    world.work(0, MINUTE);
    world.log.clear();
    world.limits.max = 2;
    world.work(0, 5 * MINUTE);
    let moves = world.moves();
    assert_eq!(moves.len(), 10);
    assert!(moves.windows(3).all(|it| it[2] - it[0] >= 2), "{moves:?}");
}

#[test]
fn scale_down_removes_unpinned_servers_first() {
    for pinned in 0..3 {
        let mut world = World::busy(3, 3);
        let id = world.group.servers[pinned].id.clone();
        (world.clients[79].server, world.clients[79].is_pinned) = (Some(pinned), true);
        world.work(1, HOUR);
        assert_eq!((world.drivers.len(), &world.group.servers[0].id), (1, &id));
    }
}

#[test]
fn a_server_outlives_its_max_age_while_a_session_pins_it() {
    let mut world = World::busy(1, 1);
    (world.clients[0].is_pinned, world.max_age) = (true, HOUR);
    world.work(2, HOUR);
    assert_eq!(
        [0, 1].map(|it| world.clients[it].server),
        [Some(0), Some(1)]
    );
    world.clients[0].is_pinned = false;
    world.work(2, MINUTE);
    assert_eq!(world.count(|it| it.is_outdated), 0);
}

#[test]
fn an_outdated_server_that_is_pinned_accepts_work_unless_retired() {
    for is_retired in [false, true] {
        let mut world = World::busy(1, 1);
        for _ in 0..2 {
            world.pin_all_servers();
            world.change_spark_settings();
            world.work(1, 2 * MINUTE);
        }
        world.work(0, HOUR);
        assert_eq!(world.count(|it| it.is_draining && it.is_outdated), 2);
        world
            .group
            .servers
            .iter_mut()
            .for_each(|it| it.is_retired = is_retired);
        world.submit(0, 1);
        world.work(0, 10);
        assert_eq!(world.clients[0].unfinished(), u32::from(is_retired));
    }
}

#[test]
fn an_idle_group_scales_to_zero_despite_open_sessions() {
    let mut world = World::busy(1, 4);
    world.limits.spare = 1;
    world.work(1, MINUTE);
    // Statements that begin and end between two decisions do count.
    for _ in 0..5 {
        world.group.last_use += 1;
        world.work(0, 9 * MINUTE);
    }
    assert_eq!(world.count(Server::is_ready), 2);
    world.work(0, 3 * MINUTE);
    assert!(world.drivers.is_empty());
}

#[test]
fn only_the_first_server_accepts_work_while_warming_up() {
    let mut world = World::new(2, 20);
    world.warm_up = 25;
    let mut stages = [None; 2];
    for _ in 0..5 * MINUTE {
        world.work(20, 1);
        for (server, first_used_in) in world.group.servers.iter().zip(&mut stages) {
            *first_used_in = first_used_in.or(server.is_in_use.then_some(server.stage));
        }
    }
    assert_eq!(stages, [Some(Stage::Warming), Some(Stage::Ready)]);
}

#[test]
fn a_launch_without_capacity_blocks_further_launches_for_5_minutes() {
    let mut world = World::busy(1, 8);
    world.capacity = 1;
    world.work(20, MINUTE);
    world.work(80, 5 * MINUTE);
    let launches = world.launches();
    let given_up_at = launches[0] + 5 * MINUTE;
    assert_eq!(
        world.times_of(|it| matches!(it, Decision::GiveUp(_))),
        [given_up_at]
    );
    assert_eq!(launches[1..], [given_up_at + 10]);
}

#[test]
fn the_only_server_keeps_waiting_for_capacity() {
    let mut world = World::new(4, 1);
    world.capacity = 0;
    world.work(1, HOUR);
    world.capacity = 1;
    world.work(0, MINUTE);
    assert_eq!((world.launches(), world.waits.len()), (vec![0], 1));
}

#[test]
fn statements_finish_when_one_of_two_new_servers_gets_no_executor() {
    let mut world = World::new(2, 6);
    (
        world.limits.min,
        world.capacity,
        world.is_client_mode,
        world.warm_up,
    ) = (2, 1, true, 10);
    world.work(6, 1);
    world.work(0, 2 * MINUTE);
    assert!(world.clients.iter().all(|it| it.unfinished() == 0));
}

#[test]
fn the_spare_server_stops_when_another_group_needs_capacity() {
    let mut world = World::busy(1, 4);
    world.limits.spare = 1;
    world.work(5, 20 * MINUTE);
    assert_eq!(world.drivers.len(), 2);
    world.other_group_needs_capacity = true;
    world.work(5, 10);
    assert_eq!(world.drivers.len(), 1);
}

#[test]
fn outdated_servers_are_replaced_without_downtime_at_full_capacity() {
    let mut world = World::busy(2, 2);
    world.capacity = 2;
    world.change_spark_settings();
    for _ in 0..20 * MINUTE {
        world.work(20, 1);
        assert!(world.count(Server::is_ready) > 0);
    }
    assert_eq!(world.count(|it| it.is_ready() && !it.is_outdated), 2);
}

#[test]
fn failed_server_launches_are_retried_with_exponential_backoff() {
    let mut world = World::busy(2, 2);
    world.starts_fail = true;
    world.change_spark_settings();
    world.work(20, 21 * MINUTE);
    let pauses: Vec<_> = world
        .launches()
        .windows(2)
        .map(|it| it[1] - it[0] - START)
        .collect();
    assert_eq!(pauses, [10, 20, 40, 80, 160, 300, 300]);
    assert_eq!(world.count(Server::is_ready), 2);
}

#[test]
fn a_leader_change_restarts_the_idle_timer() {
    let mut world = World::busy(1, 4);
    world.work(0, 9 * MINUTE);
    world.change_leader(0);
    world.work(0, 11 * MINUTE);
    assert_eq!(
        world.times_of(|it| matches!(it, Decision::Drain(..))),
        [world.elected_at + 10 * MINUTE + 1]
    );
}

#[test]
fn a_server_presumed_dead_counts_against_max_until_its_driver_is_gone() {
    let mut world = World::busy(1, 1);
    world.kill(0, MINUTE);
    world.work(10, 2 * MINUTE);
    assert_eq!(
        (world.launches(), world.group.servers[0].stage),
        (vec![], Stage::Ending)
    );
    world.work(10, 5);
    assert_eq!(world.launches().len(), 1);
}
