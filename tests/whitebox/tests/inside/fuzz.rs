//! Runs every fuzz target on a fixed number of random inputs, which `LIBRA_TEST_SEED` determines.

use anyhow::{Context, Result};
use libra_tests::rng::seed;
use libra_whitebox::fuzz::{TARGETS, run, target};

/// The nightly run tries this many times the inputs of CI.
const NIGHTLY_FACTOR: usize = 10;

fn fuzz(name: &str, count: usize) -> Result<()> {
    run(target(name).context("no such target")?, seed(), count)
}

/// Each target has tests of its own, because peak memory is measured for the whole process.
macro_rules! targets {
    ($($name:ident: $count:literal,)*) => {
        $(
            mod $name {
                use super::*;

                #[test]
                fn survives_random_input() -> Result<()> {
                    fuzz(stringify!($name), $count)
                }

                #[test]
                fn long_survives_random_input() -> Result<()> {
                    fuzz(stringify!($name), $count * NIGHTLY_FACTOR)
                }
            }
        )*

        #[test]
        fn every_target_is_run() {
            let names: Vec<_> = TARGETS.iter().map(|target| target.name).collect();
            assert_eq!(names, [$(stringify!($name)),*]);
        }
    };
}

// The number of inputs in CI. Slow parsers get fewer.
targets! {
    sasl: 10_000,
    negotiate: 5_000,
    keytab: 10_000,
    thrift: 10_000,
    config_file: 50,
    settings: 50,
    allocations: 2_000,
    address: 10_000,
    ids: 10_000,
    bodies: 2_000,
    query: 2_000,
    accept: 5_000,
    arrow: 2_000,
    result_file: 2_000,
    variant: 5_000,
    commands: 2_000,
    snapshot: 2_000,
}
