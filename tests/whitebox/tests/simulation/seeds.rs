//! Runs simulations with random seeds. A seed determines all random decisions of a simulation. Each
//! seed runs in its own process, because a simulation leaves state in its process that would affect
//! the next one.
//!
//! Everything runs on one thread. `mad-turmoil` replaces the system's random numbers by numbers
//! from the seed, and the clocks by simulated time. Tokio, openraft, hash maps and UUIDs all use
//! these, so the same seed gives the same run, message for message, even without
//! `--cfg tokio_unstable`.

use std::env;
use std::future::Future;
use std::io::Write as _;
use std::ops::Range;
use std::process::{Command, Output};
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use libra_tests::rng;
use mad_turmoil::time::SimClocksGuard;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use tracing_subscriber::EnvFilter;

use super::world::{Setup, World, simulate};

/// Environment variable with the seed to run in this process.
const SEED: &str = "SEED";
/// Environment variable with the number of seeds to run.
const SEEDS: &str = "SEEDS";
/// Prefix of each line of the story, which is the simulation's list of events.
const LINE: &str = "story: ";

pub(crate) fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok()?.parse().ok()
}

/// Runs a test once for each offset from the seed of this run, each time in a separate process.
pub(crate) fn play_seeds(test: &str, offsets: Range<u64>) -> Result<()> {
    for offset in offsets {
        story_of(test, rng::seed().wrapping_add(offset))?;
    }
    Ok(())
}

/// Runs a script: with the seed in `SEED` in this process, or else with each seed of this run in a separate
/// process. `test` is the name of the calling test.
pub(crate) fn play<F>(test: &str, setup: Setup, script: fn(World) -> F) -> Result<()>
where
    F: Future<Output = Result<()>> + 'static,
{
    let Some(seed) = number(SEED) else {
        return play_seeds(test, 0..number(SEEDS).unwrap_or(1));
    };
    // Create the directory before the seed is set: a retry after a name conflict would use another
    // random number.
    let dir = tempfile::tempdir()?;
    // Use a new thread, whose hash maps have not used any random numbers yet.
    let playing = thread::spawn(move || {
        mad_turmoil::rand::set_rng(StdRng::seed_from_u64(seed));
        log();
        let _clocks = SimClocksGuard::init();
        simulate(seed, dir, setup, script)
    });
    let story = playing
        .join()
        .map_err(|_| anyhow!("seed {seed}: a panic"))?;
    let mut out = std::io::stdout().lock();
    for line in story? {
        writeln!(out, "{LINE}{line}")?;
    }
    Ok(())
}

/// Prints log lines if `RUST_LOG` is set. `turmoil=trace` shows every message.
fn log() {
    if let Ok(filter) = EnvFilter::try_from_default_env() {
        let lines = tracing_subscriber::fmt().with_env_filter(filter);
        lines.without_time().init();
    }
}

/// Runs a seed in a separate process and returns its story.
pub(crate) fn story_of(test: &str, seed: u64) -> Result<Vec<String>> {
    let output = process(test, seed, "")?;
    let said = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success(),
        "{said}{}\nreplay: {SEED}={seed} tests/run only '^{test}$'",
        String::from_utf8_lossy(&output.stderr)
    );
    ensure!(said.contains("running 1 test"), "there is no test {test}");
    let lines = said.lines().filter_map(|line| line.strip_prefix(LINE));
    Ok(lines.map(str::to_owned).collect())
}

/// Runs a test in a separate process, with this seed and without these safety checks.
pub(crate) fn process(test: &str, seed: u64, safeties_off: &str) -> Result<Output> {
    Command::new(env::current_exe()?)
        .args(["--exact", test, "--nocapture", "--test-threads", "1"])
        .env(SEED, seed.to_string())
        .env(libra_proto::safety::VARIABLE, safeties_off)
        .output()
        .context("a process of the same test")
}
