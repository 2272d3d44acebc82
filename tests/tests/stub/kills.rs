//! Short version of the program `libra-kill`: a coordinator is killed under load, twice at every fail point and
//! at random. No statement may be lost or run twice.

use anyhow::Result;
use libra_tests::harness::SharedSpark;
use libra_tests::kill::{Backend, Options, Report, Verdict, run};

/// Seed of the random decisions: `LIBRA_TEST_SEED`, or 3. A failed run prints its seed.
fn seed() -> Result<u64> {
    match std::env::var("LIBRA_TEST_SEED") {
        Ok(seed) => Ok(seed.parse()?),
        Err(_) => Ok(3),
    }
}

#[expect(clippy::print_stdout, reason = "shown when the test fails")]
fn assert_passed(report: &Report) {
    println!("{report}");
    assert_eq!(report.verdict, Verdict::Pass, "seed {}", report.seed);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_stub_kills_lose_nothing_and_run_nothing_twice() -> Result<()> {
    let report = run(&Options {
        seed: seed()?,
        kills: 17,
        per_point: 2,
        clients: 8,
        slots: 5,
        least_per_kill: 3,
        backend: Backend::Stub,
    })
    .await?;
    assert_passed(&report);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_kills_on_spark_lose_nothing_and_run_nothing_twice() -> Result<()> {
    let report = run(&Options {
        seed: seed()?,
        kills: 8,
        per_point: 1,
        clients: 5,
        slots: 4,
        least_per_kill: 2,
        backend: Backend::Spark(SharedSpark::find()?),
    })
    .await?;
    assert_passed(&report);
    Ok(())
}
