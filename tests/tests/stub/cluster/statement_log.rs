//! Every node has the log of a failed statement, also when Spark no longer knows it.

use anyhow::{Result, ensure};
use libra_api::StatementLog;
use libra_tests::harness::{Api, until};
use serde_json::{Value, json};

use super::{TIME_LIMIT, sql, stub, three_nodes};

fn with_line(message: &str) -> Value {
    let causes = [json!({"type": "java.io.IOException", "message": "hunter2 is wrong"})];
    let line = json!({"atMs": 1, "level": "WARN", "logger": "a.Reader", "message": message, "causes": causes});
    json!({"log": {"lines": [line], "droppedLines": 0}})
}

async fn log(api: &Api, job: &str) -> Result<String> {
    let log = api.get(&format!("statements/{job}/log")).await?;
    Ok(log.json::<StatementLog>(&[200])?.texts().concat())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_of_a_failed_statement_has_no_secret_and_survives_a_spark_restart() -> Result<()> {
    let stub = stub().await?;
    stub.configure(with_line("hunter2")).await?;
    let cluster = three_nodes(&stub).start().await?;
    let mut failing = sql("error=DIVIDE_BY_ZERO");
    failing.code.push_str(" WHERE password = 'hunter2'");
    let job = cluster
        .any()?
        .run("default", &failing, TIME_LIMIT)
        .await?
        .job_id;
    for api in cluster.apis() {
        // A node that has kept the log no longer asks Spark.
        until("the node to keep the log", TIME_LIMIT, || async {
            let mark = uuid::Uuid::new_v4().to_string();
            let before = log(&api, &job).await?;
            stub.configure(with_line(&format!("hunter2 {mark}")))
                .await?;
            Ok(log(&api, &job).await? == before)
        })
        .await?;
    }
    // A server that collects no logs must not seem to have an empty one.
    let mute = json!({"lines": [], "droppedLines": 0, "problem": "Spark does not use Log4j 2"});
    stub.configure(json!({"log": mute})).await?;
    let later = cluster
        .any()?
        .run("default", &sql("rows=1"), TIME_LIMIT)
        .await?;
    let path = format!("statements/{}/log", later.job_id);
    let answer = cluster.any()?.get(&path).await?.json::<Value>(&[404])?;
    ensure!(answer.to_string().contains("not use Log4j 2"), "{answer}");
    stub.restart_driver().await?;
    for api in cluster.apis() {
        let text = log(&api, &job).await?;
        ensure!(
            text.contains("is wrong") && !text.contains("hunter2"),
            "{text}"
        );
    }
    Ok(())
}
