//! Days of changing load with random faults. Each day has its own seed, settings and group.

use libra_scaling::Limits;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::world::{DAY, HOUR, MINUTE, World};

const CLIENTS: usize = 24;

/// The first clients submit statements, each until it has `depth` unfinished ones.
#[derive(Default)]
struct Load {
    clients: usize,
    depth: u32,
    /// Mean time between two statements of a client.
    pause: u32,
    max_duration: u64,
    until: u64,
}

struct Day {
    world: World,
    rng: SmallRng,
    load: Load,
}

#[test]
fn scaling_invariants_hold_under_random_load_and_faults() {
    let number =
        |name, default: u64| std::env::var(name).map_or(default, |it| it.parse().expect(name));
    let (first, days) = (number("LIBRA_TEST_SEED", 1), number("DAYS", 20));
    let mut failed = Vec::new();
    for seed in (0..days).map(|day| first.wrapping_add(day)) {
        let day = std::thread::Builder::new().name(format!("LIBRA_TEST_SEED={seed}"));
        if day
            .spawn(move || Day::new(seed).play())
            .unwrap()
            .join()
            .is_err()
        {
            failed.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

impl Day {
    fn new(seed: u64) -> Self {
        let mut day = Self {
            world: World::new(1, CLIENTS),
            rng: SmallRng::seed_from_u64(seed),
            load: Load::default(),
        };
        day.change_limits();
        day.world.slots = day.one_of(&[2, 4, 10]);
        day.world.reserved_slots = day.one_of(&[0, 0, 1]);
        day.world.max_age = day.one_of(&[HOUR, 4 * HOUR, DAY]);
        day.world.warm_up = day.one_of(&[3, 10, 25]);
        day.world.is_client_mode = day.rng.random();
        for client in &mut day.world.clients {
            client.pool = day.rng.random_range(0..2);
        }
        day
    }

    fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        *choices.choose(&mut self.rng).unwrap()
    }

    fn play(mut self) {
        while self.world.now < DAY {
            self.submit();
            if self.rng.random_ratio(1, 5 * MINUTE as u32) {
                self.disturb();
            }
            self.world.step();
        }
        // Without load and faults, all statements must end, and then all servers.
        let mut world = self.world;
        (world.starts_fail, world.capacity, world.limits.min) = (false, usize::MAX, 0);
        world.clients.iter_mut().for_each(|it| it.is_pinned = false);
        while !world.drivers.is_empty() || world.clients.iter().any(|it| it.unfinished() > 0) {
            assert!(
                world.now < 2 * DAY,
                "the day does not end: {:?}",
                world.group
            );
            world.step();
        }
    }

    fn submit(&mut self) {
        if self.world.now >= self.load.until {
            self.load = Load {
                clients: self.one_of(&[0, 0, 0, 1, 2, 6, 12, CLIENTS]),
                depth: self.one_of(&[1, 1, 3, 12]),
                pause: self.one_of(&[1, 10, 60, 600]),
                max_duration: self.one_of(&[2, 20, 60, 300]),
                until: self.world.now + self.one_of(&[3, 20, 3 * MINUTE, 11 * MINUTE, HOUR]),
            };
        }
        for client in 0..self.load.clients {
            if self.world.clients[client].unfinished() < self.load.depth
                && self.rng.random_ratio(1, self.load.pause)
            {
                self.world
                    .submit(client, self.rng.random_range(1..=self.load.max_duration));
            }
        }
    }

    fn change_limits(&mut self) {
        let max = self.one_of(&[1, 2, 4, 8]);
        self.world.limits = Limits {
            max,
            min: self.one_of(&[0, 0, 0, 1, 2]).min(max),
            spare: self.one_of(&[0, 0, 1, 2]).min(max),
            idle_ms: self.one_of(&[30, 2 * MINUTE, 10 * MINUTE]) * 1_000,
        };
    }

    fn disturb(&mut self) {
        let (world, rng) = (&mut self.world, &mut self.rng);
        match rng.random_range(0..24) {
            0 | 1 if !world.drivers.is_empty() => world.kill(
                rng.random_range(0..world.drivers.len()),
                rng.random_range(0..MINUTE),
            ),
            2 | 3 => world.change_leader(rng.random_range(0..10)),
            4..8 => world.starts_fail = rng.random_ratio(1, 5),
            8..10 => world.other_group_needs_capacity = rng.random_ratio(1, 5),
            10 | 11 => world.capacity = rng.random_range(0..4),
            12..15 => world.capacity = usize::MAX,
            15..19 => {
                let client = &mut world.clients[rng.random_range(0..CLIENTS)];
                client.is_pinned |= client.running > 0 && client.server.is_some();
            }
            19 => world.clients.iter_mut().for_each(|it| it.is_pinned = false),
            20 | 21 => world.change_spark_settings(),
            22 => self.change_limits(),
            _ => {}
        }
    }
}
