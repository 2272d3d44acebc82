//! All nodes are killed at once, and restarted.

use anyhow::{Result, ensure};

use super::{nothing_ran_twice, sql, stub, three_nodes, until_running, until_succeeded};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_ran_when_all_were_killed_goes_on() -> Result<()> {
    let stub = stub().await?;
    let mut cluster = three_nodes(&stub).isolated(12).start().await?;
    let mut jobs = Vec::new();
    for n in 0..6_u64 {
        let api = cluster.api(n % 3 + 1)?;
        let submit = sql("rows=100 delay_ms=9000");
        let submitted = api.submit(&format!("user-{n}"), &submit).await?;
        until_running(&stub, &submitted).await?;
        jobs.push(submitted);
    }
    for id in cluster.ids() {
        cluster.kill9(id)?;
    }
    cluster.start_all()?;
    cluster.wait_ready().await?;
    for job in &jobs {
        let ended = until_succeeded(&cluster, &cluster.ids(), &job.job_id).await?;
        ensure!(ended.operation_id == job.operation_id);
        let runs = stub.executions_of(&job.operation_id).await?;
        assert_eq!(runs.len(), 1, "{runs:?}");
    }
    nothing_ran_twice(&stub).await
}
