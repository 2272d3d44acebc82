//! An owner is away for longer than its lease and then continues: its process is paused, or it can reach Spark
//! but no other node.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use libra_tests::harness::{Flow, sleep_for, until, until_some};

use super::{
    Role, TIME_LIMIT, nothing_ran_twice, repeats, session_and_victim, sql, stub, three_nodes,
    until_running, until_succeeded,
};

const PAUSE_DURATION: Duration = Duration::from_secs(10);
const PARTITION_DURATION: Duration = Duration::from_secs(6);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_an_owner_that_was_stopped_for_ten_seconds_does_no_harm() -> Result<()> {
    for role in [Role::Owner, Role::Both].into_iter().take(repeats(2)?) {
        let stub = stub().await?;
        let cluster = three_nodes(&stub).isolated(30).start().await?;
        let (session, victim) = session_and_victim(&cluster, role).await?;
        let epoch = cluster.any()?.session(&session).await?.epoch;
        let apis: Vec<_> = cluster.others(victim);
        let living = cluster.api(apis[0])?;
        let mut jobs = Vec::new();
        // One statement ends during the pause, one after it, and one sends rows all the time.
        for directive in [
            "delay_ms=3000",
            "delay_ms=16000",
            "rows=500 batch_delay_ms=400 batch_rows=20",
        ] {
            let submitted = living.submit(&session, &sql(directive)).await?;
            until_running(&stub, &submitted).await?;
            jobs.push(submitted);
        }
        cluster.suspend(victim)?;
        let stopped = Instant::now();
        let moved = until_some("the session to move", TIME_LIMIT, || async {
            let reply = living.get(&format!("sessions/{session}")).await?;
            let session = reply.json::<libra_tests::harness::Session>(&[200]).ok();
            Ok(session.filter(|session| session.epoch > epoch))
        })
        .await?;
        println!("{role:?}: moved {:.2?} after the stop", stopped.elapsed());
        ensure!(moved.owner.node_id != victim);
        jobs.push(living.submit(&session, &sql("delay_ms=50")).await?);
        sleep_for(PAUSE_DURATION.saturating_sub(stopped.elapsed())).await;
        cluster.resume(victim)?;

        for job in &jobs {
            until_succeeded(&cluster, &apis, &job.job_id).await?;
        }
        let woken = cluster.api(victim)?;
        until("the woken node to serve", TIME_LIMIT, || async {
            Ok(woken.ready().await)
        })
        .await?;
        for job in &jobs {
            until_succeeded(&cluster, &cluster.ids(), &job.job_id).await?;
            let runs = stub.executions_of(&job.operation_id).await?;
            assert_eq!(runs.len(), 1, "{runs:?}");
        }
        nothing_ran_twice(&stub).await?;
        cluster.until_registries_equal().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_an_owner_that_only_spark_can_hear_stops_by_itself() -> Result<()> {
    for flow in [Flow::Held, Flow::Cut] {
        let stub = stub().await?;
        let cluster = three_nodes(&stub).isolated(30).proxied().start().await?;
        let (session, victim) = session_and_victim(&cluster, Role::Owner).await?;
        let others = cluster.others(victim);
        let living = cluster.api(others[0])?;
        let long = living.submit(&session, &sql("delay_ms=9000")).await?;
        until_running(&stub, &long).await?;
        cluster.links().around(victim, flow);
        let cut = Instant::now();
        // The majority accepts a new statement, and the new owner runs it.
        let next = until_some("a submit", TIME_LIMIT, || async {
            let reply = living.try_submit(&session, &sql("delay_ms=50"), 0).await?;
            Ok(reply
                .json::<libra_tests::harness::Statement>(&[200, 202])
                .ok())
        })
        .await?;
        until_succeeded(&cluster, &others, &next.job_id).await?;
        println!(
            "{flow:?}: the next statement ended {:.2?} after the cut",
            cut.elapsed()
        );
        sleep_for(PARTITION_DURATION.saturating_sub(cut.elapsed())).await;
        cluster.links().heal();
        for job in [&long, &next] {
            until_succeeded(&cluster, &cluster.ids(), &job.job_id).await?;
            let runs = stub.executions_of(&job.operation_id).await?;
            assert_eq!(runs.len(), 1, "{runs:?}");
        }
        nothing_ran_twice(&stub).await?;
        cluster.until_registries_equal().await?;
    }
    Ok(())
}
