//! Batches while leaders die. The test plays the drivers.
//!
//! **Invariant:** at most one driver is admitted, whoever is killed between the steps of a batch.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use libra_proto::types::PLUGIN_PROTOCOL;
use libra_tests::harness::{Cluster, until, until_some};
use libra_tests::scene::{TIME_LIMIT, stub, three_nodes};
use libra_tests::stub::master::StubMaster;
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::Client;

/// Sends a report of a driver to the running nodes in turn, until one answers.
async fn report(cluster: &Cluster, batch: &str, secret: &str, report: &Value) -> Result<Value> {
    let path = format!("/spark/batches/{batch}");
    until_some("an answer to a driver", TIME_LIMIT, || async {
        for id in cluster.running() {
            let api = cluster.api(id)?;
            let request = api.request(Method::POST, &path).json(report);
            let request = request.header("libra-secret", secret);
            if let Ok(reply) = api.send(request.timeout(Duration::from_secs(10))).await
                && let Ok(answer) = reply.json::<Value>(&[200])
            {
                return Ok(Some(answer));
            }
        }
        Ok(None)
    })
    .await
}

/// Sends the whole log to the nodes that should have it. Returns those that have it.
async fn replicate_log(
    cluster: &Cluster,
    answer: &Value,
    path: &str,
    secret: &str,
    log: &str,
) -> Vec<u64> {
    let mut replicas = Vec::new();
    for node in answer["logNodes"].as_array().into_iter().flatten() {
        let id = node["id"].as_u64().unwrap_or_default();
        let Ok(api) = cluster.api(id) else { continue };
        let put = api.request(Method::PUT, &format!("{path}/log?offset=0"));
        let put = put.header("libra-secret", secret).body(log.to_owned());
        let reply = api.send(put.timeout(Duration::from_secs(5))).await;
        if reply.is_ok_and(|reply| reply.expect(&[200]).is_ok()) {
            replicas.push(id);
        }
    }
    replicas
}

/// Kills the leader, and waits until the others have a new one. The killed node starts again.
async fn replace_leader(cluster: &mut Cluster) -> Result<()> {
    let leader = cluster.leader().await?;
    cluster.kill9(leader)?;
    let next = cluster.leader().await?;
    ensure!(next != leader, "node {leader} still leads");
    cluster.spawn(leader)
}

/// Submits the batch, always with the same `Idempotency-Key`. Returns its id.
async fn submit(cluster: &Cluster) -> Result<String> {
    let line = r#"POST batches idempotency-key:key {"file": "/job.py", "args": ["1"]}"#;
    until_some("a batch to be accepted", TIME_LIMIT, || async {
        let batch = Client::new(cluster.any()?)
            .json(line)
            .await
            .unwrap_or_default();
        Ok(batch["batchId"].as_str().map(str::to_owned))
    })
    .await
}

#[tokio::test]
async fn a_batch_admits_only_one_driver_despite_repeated_leader_crashes() -> Result<()> {
    const LOG: &str = "line 1\nline 2\n";
    let stub = stub().await?;
    let master = StubMaster::without_drivers().await?;
    let last_secret = || async { Ok(master.last_secret().await) };
    let mut cluster = three_nodes(&stub)
        .set("libra.batches.master", "spark://127.0.0.1:7077")
        .set("spark.launch.jar", "http://127.0.0.1:1/none.jar")
        .set("spark.launch.config.spark.master.rest.port", master.port())
        .start()
        .await?;
    let batch = submit(&cluster).await?;
    replace_leader(&mut cluster).await?;
    ensure!(
        submit(&cluster).await? == batch,
        "the repeated request made another batch"
    );
    let first = until_some("a launch", TIME_LIMIT, last_secret).await?;
    replace_leader(&mut cluster).await?;

    // The new leader may launch another driver. Then the secret of the first one is no longer valid.
    let starting = |driver: &str| json!({ "driver": driver, "phase": "starting", "protocol": PLUGIN_PROTOCOL });
    let (one, two) = (starting("one"), starting("two"));
    let (latest, driver) = until_some("a driver to be admitted", TIME_LIMIT, || async {
        let latest = master.last_secret().await.context("no launch")?;
        let (one, two) = tokio::try_join!(
            report(&cluster, &batch, &latest, &one),
            report(&cluster, &batch, &latest, &two),
        )?;
        match [&one, &two].map(|answer| answer["wanted"] == true) {
            [true, true] => anyhow::bail!("two drivers were admitted: {one} {two}"),
            [true, false] => Ok(Some((latest, "one"))),
            [false, true] => Ok(Some((latest, "two"))),
            [false, false] => Ok(None),
        }
    })
    .await?;
    let late = report(&cluster, &batch, &first, &starting("late")).await?;
    ensure!(late["wanted"] == false, "{late}");

    replace_leader(&mut cluster).await?;
    let again = report(&cluster, &batch, &latest, &starting(driver)).await?;
    ensure!(
        again["wanted"] == true && again["submit"].is_object(),
        "{again}"
    );
    let third = report(&cluster, &batch, &latest, &starting("three")).await?;
    ensure!(third["wanted"] == false, "{third}");

    // The end counts once a node has the whole log.
    let path = format!("/spark/batches/{batch}");
    let mut replicas = Vec::new();
    let mut killed = false;
    for _ in 0..100 {
        let ended = json!({
            "driver": driver, "phase": "ended", "exitCode": 0, "logLength": LOG.len(), "replicasWithFullLog": replicas,
        });
        let answer = report(&cluster, &batch, &latest, &ended).await?;
        if answer["wanted"] == false {
            break;
        }
        replicas = replicate_log(&cluster, &answer, &path, &latest, LOG).await;
        if !killed {
            replace_leader(&mut cluster).await?;
            killed = true;
        }
    }
    cluster.wait_ready().await?;
    until(
        "all nodes to show the end and the log",
        TIME_LIMIT,
        || async {
            for api in cluster.apis() {
                let shown: Value = api
                    .get(&format!("/api/v1/batches/{batch}"))
                    .await?
                    .json(&[200])?;
                ensure!(shown["state"] == "succeeded", "{shown}");
                let log = api.get(&format!("/api/v1/batches/{batch}/log")).await?;
                if log.expect(&[200])?.text() != LOG {
                    return Ok(false);
                }
            }
            Ok(true)
        },
    )
    .await?;
    cluster.until_registries_equal().await.context("registries")
}
