//! Spark servers come and go with the load.

use anyhow::Result;
use libra_tests::scenarios;

async fn run_steps(steps: &str) -> Result<()> {
    scenarios::run(&format!("server-groups --short --steps {steps},end"))
        .await?
        .passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_sessions_outlive_a_night_without_servers() -> Result<()> {
    run_steps("day").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_servers_are_replaced_and_killed_under_load() -> Result<()> {
    run_steps("replacement,killed-driver").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_caches_pin_a_server_and_bad_settings_give_sparks_reason() -> Result<()> {
    run_steps("cache,bad-settings").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_each_client_waits_three_minutes_for_a_start() -> Result<()> {
    run_steps("slow-start").await
}
