//! Batches whose executors run in YARN.

use anyhow::{Context, Result, ensure};
use futures::future::try_join;
use libra_api::{Batch, BatchState, SubmitBatchRequest};
use libra_tests::harness::{Api, Cluster, Standalone, Yarn};
use libra_tests::scenarios::batches::{ended, submit};
use libra_tests::scene::NOWHERE;

use super::{TIME_LIMIT, cancel, log, run_python_programs, start_reader, until_logged, upload};

/// Waits for a file while it has executors. It prints the process ids of Python, of its JVM and of Libra's driver.
const WAITER: &str = "
import os, sys, time
from pyspark import SparkContext

context = SparkContext()
context.range(1).count()
jvm = context._jvm.ProcessHandle.current()
print('processes', os.getpid(), jvm.pid(), jvm.parent().get().parent().get().pid(), flush=True)
while not os.path.exists(sys.argv[1]):
    time.sleep(0.2)
print('counted', context.range(10).count())
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_python_programs_run_on_yarn() -> Result<()> {
    let (yarn, reader) = try_join(Yarn::start(), start_reader()).await?;
    let cluster = yarn.configure_cluster(Cluster::on(NOWHERE));
    run_python_programs(&cluster.start().await?, &reader).await?;
    yarn.until_empty(TIME_LIMIT).await
}

/// Starts a program that waits for this file. Returns its batch, and the process ids that it has printed.
async fn start_waiter(api: &Api, file: &str) -> Result<(Batch, [u32; 3])> {
    let request = SubmitBatchRequest {
        file: "libra:waiter.py".to_owned(),
        args: vec![file.to_owned()],
        ..SubmitBatchRequest::default()
    };
    let batch = submit(api, &request).await?;
    let processes = until_logged(api, &batch, "processes ").await?;
    let ids: Vec<u32> = processes.split(' ').flat_map(str::parse).collect();
    Ok((batch, ids.try_into().ok().context("no process ids")?))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_real_a_batch_runs_exactly_once_on_yarn() -> Result<()> {
    let yarn = Yarn::start().await?;
    let cluster = yarn.configure_cluster(Cluster::on(NOWHERE));
    let mut cluster = cluster.start().await?;
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("go").display().to_string();
    let api = cluster.api(1)?.clone();
    upload(&api, "waiter.py", WAITER).await?;

    let (cancelled, _) = start_waiter(&api, &file).await?;
    cancel(&api, &cancelled).await?;
    yarn.until_empty(TIME_LIMIT).await?;

    let (killed, [python, jvm, _]) = start_waiter(&api, &file).await?;
    Standalone::kill(jvm)?;
    let killed = ended(&api, &killed.batch_id, TIME_LIMIT).await?;
    ensure!(killed.exit_code == Some(128 + 9), "{killed:?}");
    let command = std::fs::read(format!("/proc/{python}/cmdline")).unwrap_or_default();
    ensure!(command.is_empty(), "Python has outlived its batch");
    yarn.until_empty(TIME_LIMIT).await?;

    let (survivor, [.., driver]) = start_waiter(&api, &file).await?;
    Standalone::kill(driver)?;
    cluster.kill9(cluster.leader().await?)?;
    std::fs::write(&file, "")?;
    let api = cluster.any()?;
    let survivor = ended(api, &survivor.batch_id, TIME_LIMIT).await?;
    let text = log(api, &survivor).await?;
    let has_succeeded = survivor.state == BatchState::Succeeded && text.contains("counted 10");
    ensure!(has_succeeded, "{survivor:?}\n{text}");
    yarn.until_empty(TIME_LIMIT).await?;
    let applications = yarn.applications().await?;
    ensure!(
        applications.len() == 3 && applications[2] == "SUCCEEDED",
        "{applications:?}"
    );
    Ok(())
}
