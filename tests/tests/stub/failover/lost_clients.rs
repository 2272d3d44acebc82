//! The statements of lost Spark Connect clients free their slots soon, even if a node dies too.

use std::time::Duration;

use anyhow::{Result, ensure};
use libra_tests::harness::{Api, Cluster, State, sleep_for, until, until_some};
use libra_tests::stub::conformance::probe::{Probe, new_id};
use tokio::task::JoinSet;

use super::{TIME_LIMIT, sql, stub, three_nodes, until_running};
use crate::support::until_ready;

const CLIENTS: usize = 9;
const SLOTS: usize = 10;
/// Much less than the five minutes that a client has to reconnect.
const FREE_SLOT_TIMEOUT: Duration = Duration::from_secs(40);

fn connect_url(cluster: &Cluster, node: u64) -> Result<String> {
    Ok(format!(
        "http://127.0.0.1:{}",
        cluster.node(node)?.connect()
    ))
}

/// Reattaches to an operation, and checks that its three rows arrive.
async fn check_reattach(client: &Probe, operation: &str) -> Result<()> {
    let read = client.reattach(operation, None).await.rest().await;
    ensure!(read.is_complete() && read.rows() == 3, "{read:?}");
    Ok(())
}

/// Sends one statement after the other. After a failure the client does not reconnect.
async fn submit_until_failure(client: Probe) {
    loop {
        let reading = client.execute(&new_id(), &sql("delay_ms=20").code).await;
        if reading.rest().await.failure.is_some() {
            return;
        }
    }
}

/// Submits one statement for each slot, and waits until all run at once.
async fn until_all_slots_free(api: &Api) -> Result<()> {
    until_ready(api).await?;
    let mut jobs = Vec::new();
    for _ in 0..SLOTS {
        // No other pool can take the reserved slot.
        let submit = sql("delay_ms=600000").pool("interactive");
        let submitted = api.submit("default", &submit).await?;
        jobs.push(submitted.job_id);
    }
    until("all slots to be free", FREE_SLOT_TIMEOUT, || async {
        for job in &jobs {
            if api.statement(job).await?.state != State::Running {
                return Ok(false);
            }
        }
        Ok(true)
    })
    .await?;
    for job in &jobs {
        api.cancel("default", job).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_slot_leaks_if_the_leader_dies_during_submissions() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub)
        .set("libra.scheduler.slots", SLOTS)
        .start()
        .await?;
    let leader = cluster.leader().await?;
    let mut clients = JoinSet::new();
    for node in cluster.ids().into_iter().cycle().take(CLIENTS) {
        let client = Probe::at(&connect_url(&cluster, node)?).await?;
        clients.spawn(submit_until_failure(client));
    }
    until("the clients to submit", TIME_LIMIT, || async {
        let all = cluster.api(leader)?.statements("limit=100").await?;
        Ok(all.statements.len() > 5 * CLIENTS)
    })
    .await?;
    cluster.kill9(leader)?;
    clients.abort_all();
    let survivor = cluster.others(leader)[0];
    until_all_slots_free(cluster.api(survivor)?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_disconnected_client_can_reattach_to_read_its_result() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).start().await?;
    let client = Probe::at(&connect_url(&cluster, 1)?).await?;
    let (operation, code) = (new_id(), sql("rows=3 delay_ms=500").code);
    drop(client.execute(&operation, &code).await);
    let statement = until_some(
        "the statement to end without its client",
        FREE_SLOT_TIMEOUT,
        || async {
            let all = cluster.api(2)?.statements("limit=10").await?.statements;
            Ok(all
                .into_iter()
                .find(|it| it.code == code && it.state.has_ended()))
        },
    )
    .await?;
    ensure!(statement.state == State::Succeeded, "{statement:?}");

    let elsewhere = client.elsewhere(&connect_url(&cluster, 2)?).await?;
    check_reattach(&elsewhere, &operation).await
}

/// Clients reattach when a wait is too long for one call.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_can_reattach_while_its_query_is_queued() -> Result<()> {
    let stub = stub().await?;
    let cluster = three_nodes(&stub).nodes(1).set("libra.scheduler.slots", 1);
    // The client is another user, whose first statement would pass the queue.
    let cluster = cluster.set("libra.scheduler.express-slots", 0);
    let cluster = cluster.start().await?;
    let api = cluster.api(1)?;
    let busy = api.submit("default", &sql("hang")).await?;
    until_running(&stub, &busy).await?;
    let client = Probe::at(&connect_url(&cluster, 1)?).await?;
    let (operation, code) = (new_id(), sql("rows=3").code);
    let wait_in_queue = async {
        until("the query to be queued", TIME_LIMIT, || async {
            Ok(api.statements("limit=10").await?.statements.len() > 1)
        })
        .await?;
        sleep_for(Duration::from_secs(1)).await;
        anyhow::Ok(())
    };
    tokio::select! {
        early = client.execute(&operation, &code) => anyhow::bail!("the query did not wait: {early:?}"),
        waited = wait_in_queue => waited?,
    }
    let free_slot = async {
        sleep_for(Duration::from_secs(2)).await;
        api.cancel("default", &busy.job_id).await
    };
    tokio::try_join!(check_reattach(&client, &operation), free_slot)?;
    Ok(())
}
