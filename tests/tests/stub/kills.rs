//! Short runs of `libra-chaos kill`: a coordinator is killed under load, at every fail point and at random. No statement
//! may be lost or run twice.

use anyhow::Result;
use libra_tests::scenarios::run;

/// Runs the scenario with the seed `LIBRA_TEST_SEED`, or 3.
async fn kill(options: &str) -> Result<()> {
    let seed = std::env::var("LIBRA_TEST_SEED").unwrap_or("3".to_owned());
    let line = format!("kill --seed {seed} {options}");
    run(&line).await?.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_stub_kills_lose_nothing_and_run_nothing_twice() -> Result<()> {
    kill("--short --clients 8 --slots 5 --least-per-kill 3").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_kills_on_spark_lose_nothing_and_run_nothing_twice() -> Result<()> {
    kill("--real --count 8 --per-point 1 --clients 5 --slots 4 --least-per-kill 2").await
}

#[tokio::test]
async fn the_help_of_libra_chaos_describes_each_scenario() -> Result<()> {
    let help = run("--help").await.unwrap_err().to_string();
    for name in
        "batches cancel cluster connect exclusive-servers kill lost-servers prove writes".split(' ')
    {
        let line = help.lines().find(|line| line.trim().starts_with(name));
        assert!(line.is_some_and(|line| !line.contains("options")), "{help}");
        // Clap checks the options of a scenario when it shows them.
        let own = run(&format!("{name} --help")).await.unwrap_err();
        assert!(own.to_string().contains("--seed"), "{own}");
    }
    Ok(())
}
