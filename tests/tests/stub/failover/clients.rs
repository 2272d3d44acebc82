//! When a node dies, clients need one retry and see no error.

use anyhow::{Result, ensure};
use libra_tests::harness::Statement;
use libra_tests::load::RetryingClients;
use reqwest::Method;

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, repeats, session_and_victim, sql, stub, succeeded,
    three_nodes, until_running,
};

const CLIENTS: usize = 6;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_a_client_that_retries_once_sees_no_error_when_nodes_are_killed() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(CLIENTS).start().await?;
    let load = RetryingClients::begin(&cluster.apis(), CLIENTS, true);
    for turn in 0..repeats(3)? {
        load.until_each_client_progressed(TIME_LIMIT).await?;
        let leader = cluster.leader().await?;
        let victim = if turn % 2 == 0 {
            leader
        } else {
            cluster.others(leader)[0]
        };
        cluster.kill9(victim)?;
        load.until_each_client_progressed(TIME_LIMIT).await?;
        cluster.restart(victim).await?;
    }
    crate::finish_load(load).await?;
    nothing_ran_twice(&stub).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polls_and_event_streams_survive_a_failover() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(30).start().await?;
    let (session, victim) = session_and_victim(&cluster, Role::Owner).await?;
    let living = cluster.api(cluster.others(victim)[0])?.clone();
    let running = living.submit(&session, &sql("delay_ms=6000")).await?;
    until_running(&stub, &running).await?;
    let path = format!("sessions/{session}/statements/{}/events", running.job_id);
    let stream = living.request(Method::GET, &path).send().await?;
    let path = format!("statements/{}?wait=30", running.job_id);
    let poll = tokio::spawn(async move { living.get(&path).await });
    // The session moves only when its lease has ended. By then the long poll waits.
    cluster.kill9(victim)?;
    succeeded(&poll.await??.json::<Statement>(&[200])?)?;
    let events = stream.text().await?;
    ensure!(events.matches("event: end").count() == 1, "{events}");
    ensure!(!events.contains("event: session-reset"), "{events}");
    Ok(())
}
