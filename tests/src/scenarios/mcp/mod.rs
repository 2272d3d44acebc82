//! Five real MCP clients of two users work through one address, and their coordinator is killed while they write.

mod client;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::balancer::Balancer;
use super::steps::{kill_and_restart, pause};
use super::{Options, Scenario};
use crate::dice::Dice;
use crate::harness::{Cluster, SparkServer, tokens_of_users};
use crate::report::Report;
use client::{Client, KINDS, job_in};

const ADMIN_TOKEN: &str = "a-token-of-the-operators-choice";
/// Each write takes longer than this, so that the kill comes before its answer.
const WRITE_MS: u64 = 1_000;
const ROWS: usize = 250;

/// Kills the coordinator of five MCP clients after the first event of a write: 30 times (short: 5).
#[derive(Debug, clap::Args)]
pub(super) struct Mcp {}

impl Scenario for Mcp {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let (folder, spark) = tokio::try_join!(
            client::install(),
            SparkServer::builder().with_plugin().cores(8).start()
        )?;
        let mut cluster = Cluster::on(&spark.address())
            .set("libra.mcp", "write")
            .set("libra.rights", "on")
            .set("libra.results.inline-bytes", 0)
            .set("libra.security.authentication", "token")
            .set("libra.security.roles.admin.users", "admins")
            .set("libra.bootstrap-token", ADMIN_TOKEN)
            .start()
            .await?;
        let tokens: Value =
            serde_json::from_str(&tokens_of_users(cluster.node(1)?, ADMIN_TOKEN).await?)?;
        let (balancer, listener) = (
            Arc::new(Balancer::default()),
            TcpListener::bind("127.0.0.1:0").await?,
        );
        let url = format!("http://{}/mcp", listener.local_addr()?);
        balancer
            .target
            .store(rest_port(&cluster, 1)?, Ordering::Relaxed);
        let mut serving = JoinSet::new();
        serving.spawn(Arc::clone(&balancer).serve(listener));
        let start = |kind, user: &str| {
            Client::start(
                kind,
                &folder,
                &url,
                tokens[user].as_str().unwrap_or_default(),
            )
        };
        let mut admin = start("npm-sdk", "admin").await?;
        create_tables(&mut admin).await?;
        let users = KINDS.into_iter().zip(["alice", "bob"].into_iter().cycle());
        let mut clients = try_join_all(users.map(|(kind, user)| start(kind, user))).await?;
        try_join_all(clients.iter_mut().map(|it| read(it, &cluster))).await?;
        report.add(
            "clients that list, describe, wait 30 s, page and cancel",
            clients.len(),
        );

        let mut dice = Dice::new(options.seed, 0);
        for marker in 0..options.count(5, 30) {
            let client = &mut clients[marker % KINDS.len()];
            write_through_kill(client, marker, &mut cluster, &balancer, &mut dice).await?;
            let count = json!({"sql": "SELECT count(*) FROM markers WHERE marker = ?", "parameters": [marker]});
            let count = admin.finish("query", count, "succeeded").await?;
            report.check_once(
                &marker.to_string(),
                count.lines().last().unwrap_or_default().parse()?,
                true,
            );
            report.add(format!("kills: {}", client.kind), 1);
        }
        Ok(())
    }
}

async fn create_tables(admin: &mut Client) -> Result<()> {
    // A reader may run no code, but may read an administrator's view that does.
    let sleeps = |ms| {
        format!(
            "SELECT id FROM range(0, {ROWS}, 1, 1) WHERE id > 0 OR reflect('java.lang.Thread', 'sleep', {ms}L) = 'null'"
        )
    };
    for sql in [
        "CREATE TABLE markers (marker INT) USING parquet",
        &format!("CREATE VIEW slow AS {}", sleeps(30_000)),
        &format!("CREATE VIEW pause AS {}", sleeps(WRITE_MS)),
        "GRANT SELECT, MODIFY ON SCHEMA default TO alice, bob",
    ] {
        admin
            .finish("execute", json!({"sql": sql}), "succeeded")
            .await?;
    }
    Ok(())
}

async fn read(client: &mut Client, cluster: &Cluster) -> Result<()> {
    client
        .finish("tables", json!({}), "default,markers,TABLE")
        .await?;
    client
        .finish(
            "describe",
            json!({"table": "default.markers"}),
            "marker,int",
        )
        .await?;
    let query = json!({"sql": "SELECT id FROM slow"});
    let mut page = client.finish("query", query.clone(), "offset 100").await?;
    let (job, mut rows) = (job_in(&page)?.to_owned(), Vec::<usize>::new());
    loop {
        rows.extend(page.lines().skip(2).flat_map(str::parse::<usize>));
        if !page.contains("For more") {
            break;
        }
        page = client
            .call("result", json!({"jobId": job, "offset": rows.len()}))
            .await?;
    }
    ensure!(
        rows.iter().copied().eq(0..ROWS),
        "{} has read {rows:?}",
        client.kind
    );
    let other = client.call("query", query).await?;
    client
        .finish("cancel", json!({"jobId": job_in(&other)?}), "was cancelled")
        .await?;

    let api = cluster.any()?;
    let request = api
        .request(reqwest::Method::GET, &format!("statements/{job}"))
        .bearer_auth(ADMIN_TOKEN);
    let statement: Value = api.send(request).await?.json(&[200])?;
    // The frameworks leave the name to the SDK.
    let name = if client.kind.starts_with("npm") {
        client.kind
    } else {
        "mcp"
    };
    ensure!(
        statement["source"] == "mcp" && statement["tags"] == json!([name]),
        "{statement}"
    );
    Ok(())
}

/// The client must get its answer. Then it repeats the call, as a model might.
async fn write_through_kill(
    client: &mut Client,
    marker: usize,
    cluster: &mut Cluster,
    balancer: &Balancer,
    dice: &mut Dice,
) -> Result<()> {
    let insert =
        json!({"sql": "INSERT INTO markers SELECT ? + min(id) FROM pause", "parameters": [marker]});
    let (passed, first_event) = oneshot::channel();
    *balancer.first_event.lock().await = Some(passed);
    let kill = async {
        let port = first_event.await?;
        let node = (1..=3)
            .find(|it| rest_port(cluster, *it).ok() == Some(port))
            .context("no such node")?;
        balancer
            .target
            .store(rest_port(cluster, node % 3 + 1)?, Ordering::Relaxed);
        pause(dice, WRITE_MS).await;
        kill_and_restart(cluster, node, dice, 3_000).await
    };
    tokio::try_join!(client.finish("execute", insert.clone(), "succeeded"), kill)?;
    client
        .finish("execute", insert, "not run again")
        .await
        .map(drop)
}

fn rest_port(cluster: &Cluster, node: u64) -> Result<u16> {
    Ok(cluster
        .api(node)?
        .base()
        .rsplit(':')
        .next()
        .unwrap_or_default()
        .parse()?)
}
