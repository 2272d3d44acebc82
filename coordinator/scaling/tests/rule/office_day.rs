//! A day without faults: work for 8 servers from 9 to 10 and from 14 to 15, none from 20 to 7, and else for 2.
//!
//! That is 38 server hours of work. The group has the default settings, so a server has 10 slots. Statements take 5 to
//! 60 s, evenly spread, and do not slow each other down. A start takes 40 s, and no statement runs before its end.

use libra_scaling::Decision;
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::world::{DAY, HOUR, START, World};

const MEAN_DURATION: f64 = 32.5;

/// There is one session for each slot of work.
#[derive(Debug, Clone, Copy)]
enum Arrivals {
    /// A session sends its next statement when the last one has ended. So a wait takes work away.
    OneAfterAnother,
    /// Statements arrive at random times, however many wait.
    Random,
}

#[derive(Debug)]
struct Figures {
    work_hours: f64,
    server_hours: f64,
    /// Share of the statements that have waited less than one start.
    quick_percent: f64,
    moves: usize,
}

/// Prints and returns the means of five days.
fn measure(arrivals: Arrivals, max: u32) -> Figures {
    let days: Vec<_> = (1..=5).map(|seed| play(arrivals, max, seed)).collect();
    let hours = |seconds: fn(&World) -> u64| {
        days.iter().map(seconds).sum::<u64>() as f64 / HOUR as f64 / days.len() as f64
    };
    let decisions = days.iter().flat_map(|it| &it.log);
    let waits: Vec<u64> = days.iter().flat_map(|it| &it.waits).copied().collect();
    let figures = Figures {
        work_hours: hours(|it| it.slot_seconds / u64::from(it.slots)),
        server_hours: hours(|it| it.server_seconds),
        quick_percent: 100.0 * waits.iter().filter(|it| **it < START).count() as f64
            / waits.len() as f64,
        moves: decisions
            .filter(|it| matches!(it.1, Decision::Move { .. }))
            .count()
            / days.len(),
    };
    println!("{arrivals:?}, max {max}: {figures:.1?}");
    figures
}

fn play(arrivals: Arrivals, max: u32, seed: u64) -> World {
    let (mut world, mut rng) = (World::new(max, 80), SmallRng::seed_from_u64(seed));
    while world.now < DAY {
        let servers = match world.now / HOUR {
            9 | 14 => 8,
            7..20 => 2,
            _ => 0,
        };
        for client in 0..servers * world.slots as usize {
            let submits = match arrivals {
                Arrivals::OneAfterAnother => world.clients[client].unfinished() == 0,
                Arrivals::Random => rng.random_bool(1.0 / MEAN_DURATION),
            };
            if submits {
                world.submit(client, rng.random_range(5..=60));
            }
        }
        world.step();
    }
    assert!(world.clients.iter().all(|it| it.unfinished() == 0));
    world
}

#[test]
fn closed_loop_clients_meet_the_cost_and_latency_targets() {
    let day = measure(Arrivals::OneAfterAnother, 8);
    assert!(day.work_hours >= 37.5 && day.server_hours <= 50.0 && day.quick_percent >= 95.0);
    assert!(day.moves < 400, "sessions hop under a steady load");
}

/// With `max: 8` the peaks fill every slot, so the queue that grows during the starts stays for the whole hour. The
/// limit on waits then needs a higher `max`.
#[test]
fn random_arrivals_meet_the_cost_and_latency_targets() {
    assert!(measure(Arrivals::Random, 8).server_hours <= 70.0);
    let day = measure(Arrivals::Random, 10);
    assert!(day.work_hours >= 37.5 && day.server_hours <= 70.0 && day.quick_percent >= 95.0);
}
