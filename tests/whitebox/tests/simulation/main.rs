//! Tests whole coordinators (with tonic, ractor, openraft and the result store) and the stub in a
//! simulated network, with broken links, crashes and power cuts.
//!
//! Seeds count up from `LIBRA_TEST_SEED`. `SEED=7` runs this seed in the test's own process.
//! `SEEDS=100` runs this many seeds.

mod cancels;
mod deadlines;
mod faults;
mod guarded_writes;
mod leaders;
mod lost_spark;
mod net;
mod node;
mod safeties;
mod scenarios;
mod seeds;
mod server_groups;
mod spark;
mod spark_cluster;
mod work;
mod world;
mod writes;

use std::ops::Range;

use anyhow::{Result, anyhow, bail, ensure};
use libra_proto::safety::Safety;
use seeds::{play, play_seeds, process, story_of};

/// Number of seeds within which a test must detect a missing safety check.
const MAX_SEEDS: u64 = 3;
/// Number of seeds of the scripts that draw their faults, in each run.
const RANDOM_SEEDS: u64 = 2;
/// The further seeds of the long tests, as offsets from the seed of the run.
const LONG_SEEDS: Range<u64> = RANDOM_SEEDS..6;

/// Makes a test of each script, with the script's name.
macro_rules! scripts {
    ($setup:expr, seeds: $seeds:expr; $($module:ident::$name:ident,)*) => {$(
        #[test]
        fn $name() -> Result<()> {
            play(stringify!($name), $setup, $seeds, $module::$name)
        }
    )*};
}

scripts! {
    server_groups::SETUP, seeds: 1;
    server_groups::a_spare_server_frees_capacity_for_another_group,
    server_groups::only_statements_wake_a_group_and_they_say_why_they_wait,
    server_groups::servers_come_and_go,
}

scripts! {
    guarded_writes::FIXED, seeds: 1;
    guarded_writes::writes_survive_a_killed_server,
    guarded_writes::long_writes_survive_fixed_servers,
}

scripts! {
    guarded_writes::LAUNCHED, seeds: 1;
    guarded_writes::a_closed_port_does_not_confirm_termination,
    guarded_writes::long_writes_survive_launched_servers,
}

scripts! {
    world::FIXED_SERVERS, seeds: RANDOM_SEEDS;
    faults::random_faults,
    faults::random_reports,
    lost_spark::spark_servers_die,
}

scripts! {
    world::FIXED_SERVERS, seeds: 1;
    cancels::the_next_owner_carries_out_cancels,
    cancels::the_next_owner_does_not_take_a_poison_for_the_statement,
    deadlines::guaranteed_times_hold,
    leaders::a_leader_transfer_to_an_unreachable_node_fails,
    leaders::one_cluster_forms_despite_power_cuts,
    leaders::the_queue_and_idempotency_keys_survive_the_leader,
    safeties::a_leader_with_sessions_is_cut_off,
    safeties::a_session_moves_again_and_again,
    safeties::an_owner_dies_after_the_end,
    safeties::more_is_submitted_than_may_run,
    safeties::the_clock_is_set_back,
    scenarios::a_write_that_spark_has_dropped_does_not_run_again_though_a_replica_is_down,
    scenarios::a_write_that_was_never_sent_runs_though_a_replica_is_down,
    scenarios::spark_is_cut_off,
    scenarios::the_leader_is_cut_off,
    scenarios::the_owner_crashes,
    scenarios::the_owner_does_not_hear,
    scenarios::the_owner_is_cut_off_both_ways,
    scenarios::the_owner_is_not_heard,
    scenarios::the_power_fails,
    writes::a_cancelled_write_writes_nothing_though_its_owner_crashes,
    writes::a_cancelled_write_writes_nothing_though_spark_is_cut_off,
}

#[test]
fn long_random_faults_and_reports() -> Result<()> {
    play_seeds("random_faults", LONG_SEEDS)?;
    play_seeds("random_reports", LONG_SEEDS)
}

#[test]
fn long_spark_servers_die_come_and_go() -> Result<()> {
    play_seeds("spark_servers_die", LONG_SEEDS)?;
    play_seeds("servers_come_and_go", LONG_SEEDS)
}

#[test]
fn long_cancelled_writes_write_nothing() -> Result<()> {
    play_seeds(
        "a_cancelled_write_writes_nothing_though_its_owner_crashes",
        LONG_SEEDS,
    )?;
    play_seeds(
        "a_cancelled_write_writes_nothing_though_spark_is_cut_off",
        LONG_SEEDS,
    )
}

#[test]
fn the_same_seed_is_the_same_run() -> Result<()> {
    let story = story_of("the_owner_crashes", 7)?;
    ensure!(story.len() > 10, "{story:?}");
    let again = story_of("the_owner_crashes", 7)?;
    ensure!(
        again == story,
        "seed 7 told two stories: {story:#?} and {again:#?}"
    );
    ensure!(
        story_of("the_owner_crashes", 8)? != story,
        "seed 8 tells that of 7"
    );
    Ok(())
}

/// Tests the tests: with each safety check turned off, a test must fail for one of the first seeds.
#[test]
fn each_safety_that_is_off_is_seen() -> Result<()> {
    let detections = Safety::ALL.map(|safety| std::thread::spawn(move || detect(safety)));
    for detection in detections {
        detection.join().map_err(|_| anyhow!("a panic"))??;
    }
    Ok(())
}

fn detect(safety: Safety) -> Result<()> {
    let Some((test, words)) = safeties::test_for(safety) else {
        return Ok(());
    };
    let mut errors = String::new();
    for seed in 1..=MAX_SEEDS {
        let output = process(test, seed, safety.name())?;
        errors = String::from_utf8_lossy(&output.stderr).into_owned();
        if errors.contains(words) {
            return Ok(());
        }
    }
    bail!(
        "{test} does not see that {} is off: {errors}",
        safety.name()
    )
}
