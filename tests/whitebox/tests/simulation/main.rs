//! Tests whole coordinators (with tonic, ractor, openraft and the result store) and the stub in a
//! simulated network, with broken links, crashes and power cuts.
//!
//! `SEED=7` runs this seed in the test's own process. `SEEDS=100` runs this many seeds.

mod faults;
mod lost_spark;
mod net;
mod node;
mod safeties;
mod scenarios;
mod seeds;
mod spark;
mod work;
mod world;
mod writes;

use anyhow::{Result, anyhow, bail, ensure};
use libra_proto::safety::Safety;
use scenarios as on;
use seeds::{play, process, story_of};

/// Number of seeds within which a test must detect a missing safety check.
const MAX_SEEDS: u64 = 3;

#[test]
fn the_leader_is_cut_off() -> Result<()> {
    play("the_leader_is_cut_off", on::the_leader_is_cut_off)
}

#[test]
fn the_owner_crashes() -> Result<()> {
    play("the_owner_crashes", on::the_owner_crashes)
}

#[test]
fn the_owner_is_cut_off_both_ways() -> Result<()> {
    let name = "the_owner_is_cut_off_both_ways";
    play(name, on::the_owner_is_cut_off_both_ways)
}

#[test]
fn the_owner_is_not_heard() -> Result<()> {
    play("the_owner_is_not_heard", on::the_owner_is_not_heard)
}

#[test]
fn the_owner_does_not_hear() -> Result<()> {
    play("the_owner_does_not_hear", on::the_owner_does_not_hear)
}

#[test]
fn spark_is_cut_off() -> Result<()> {
    play("spark_is_cut_off", on::spark_is_cut_off)
}

#[test]
fn spark_servers_die() -> Result<()> {
    play("spark_servers_die", lost_spark::spark_servers_die)
}

#[test]
fn the_power_fails() -> Result<()> {
    play("the_power_fails", on::the_power_fails)
}

#[test]
fn a_cancelled_write_writes_nothing() -> Result<()> {
    let name = "a_cancelled_write_writes_nothing";
    play(name, writes::writes_are_stopped)
}

#[test]
fn a_cancelled_write_writes_nothing_though_spark_is_cut_off() -> Result<()> {
    let name = "a_cancelled_write_writes_nothing_though_spark_is_cut_off";
    play(name, writes::writes_are_stopped_without_spark)
}

#[test]
fn a_cancelled_write_writes_nothing_though_its_owner_crashes() -> Result<()> {
    let name = "a_cancelled_write_writes_nothing_though_its_owner_crashes";
    play(name, writes::writes_are_stopped_as_the_owner_crashes)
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

#[test]
fn random_faults() -> Result<()> {
    play("random_faults", faults::random_faults)
}

#[test]
fn random_reports() -> Result<()> {
    play("random_reports", faults::random_reports)
}

#[test]
fn a_session_moves_again_and_again() -> Result<()> {
    let name = "a_session_moves_again_and_again";
    play(name, safeties::a_session_moves_again_and_again)
}

#[test]
fn an_owner_dies_after_the_end() -> Result<()> {
    let name = "an_owner_dies_after_the_end";
    play(name, safeties::an_owner_dies_after_the_end)
}

#[test]
fn the_clock_is_set_back() -> Result<()> {
    play("the_clock_is_set_back", safeties::the_clock_is_set_back)
}

#[test]
fn a_leader_with_sessions_is_cut_off() -> Result<()> {
    let name = "a_leader_with_sessions_is_cut_off";
    play(name, safeties::a_leader_with_sessions_is_cut_off)
}

#[test]
fn more_is_submitted_than_may_run() -> Result<()> {
    let name = "more_is_submitted_than_may_run";
    play(name, safeties::more_is_submitted_than_may_run)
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
    let (test, words) = safeties::test_for(safety);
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
