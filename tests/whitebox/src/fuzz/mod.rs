//! Fuzz targets: one for each parser of external input. [`TARGETS`] lists them.
//!
//! `tests/whitebox/tests/inside/fuzz.rs` runs each target on stable Rust, with a fixed number of random
//! mutations ([`mutate`]) of the valid inputs in [`seeds`]. `tests/fuzz` runs them with libFuzzer,
//! which is guided by coverage: see its README.
//!
//! **Invariant:** a target accepts any bytes without a panic, and its memory is proportional to the
//! input.

mod mutate;
mod seeds;
mod targets;

use std::panic::catch_unwind;

use anyhow::{Result, bail, ensure};

use crate::bench::process::{cpu_seconds, peak_memory};
use mutate::Mutator;
pub use targets::{TARGETS, Target};

/// Limit for the processor time of one input. Elapsed time would depend on the load of the machine.
const MAX_INPUT_SECONDS: f64 = 10.0;
/// Limit for additional memory of a target, in MB. Far more than inputs of a few KiB need.
const MAX_MEMORY_MB: f64 = 256.0;

/// Finds a target by name.
#[must_use]
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}

/// Runs a target on its seeds, and on `count` random mutations of them.
///
/// # Errors
/// If an input causes a panic, or needs too much time or memory. The error holds the input.
pub fn run(target: &Target, seed: u64, count: usize) -> Result<()> {
    let before = peak_memory(std::process::id())?;
    let seeds = (target.seeds)();
    for input in &seeds {
        run_input(target, input)?;
    }
    let mut mutator = Mutator::new(seed, seeds);
    for _ in 0..count {
        run_input(target, &mutator.next())?;
    }
    let grown = peak_memory(std::process::id())? - before;
    ensure!(
        grown < MAX_MEMORY_MB,
        "{}: {grown:.0} MB more memory, seed {seed}",
        target.name
    );
    Ok(())
}

fn run_input(target: &Target, input: &[u8]) -> Result<()> {
    let began = cpu_seconds(std::process::id())?;
    if catch_unwind(|| (target.run)(input)).is_err() {
        bail!("{} panics on: {}", target.name, input.escape_ascii());
    }
    let seconds = cpu_seconds(std::process::id())? - began;
    ensure!(
        seconds < MAX_INPUT_SECONDS,
        "{} takes {seconds:.1} s on: {}",
        target.name,
        input.escape_ascii()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_that_panics_is_caught_with_its_input() {
        let fragile = Target {
            name: "fragile",
            run: |bytes| assert!(!bytes.contains(&0xff)),
            seeds: || vec![b"soft".to_vec()],
        };
        let error = run(&fragile, 1, 1_000).unwrap_err();
        assert!(error.to_string().contains("\\xff"), "{error}");
    }

    #[test]
    fn a_target_that_allocates_too_much_memory_is_caught() {
        let greedy = Target {
            name: "greedy",
            run: |bytes| {
                if bytes == b"big" {
                    std::hint::black_box(vec![1_u8; 300 << 20]);
                }
            },
            seeds: || vec![b"big".to_vec()],
        };
        let error = run(&greedy, 1, 0).unwrap_err();
        assert!(error.to_string().contains("more memory"), "{error}");
    }
}
