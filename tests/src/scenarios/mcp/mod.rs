//! Five real MCP clients of two users work through one address, and their coordinator is killed while they write.

mod client;

use std::cell::Cell;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::balancer::Balancer;
use super::steps::{kill_and_restart, pause};
use super::{Options, Scenario};
use crate::fault_loop;
use crate::harness::{ADMIN_TOKEN, Cluster, SparkServer, tokens_of_users};
use crate::report::Report;
use crate::rng::Rng;
use client::{Client, KINDS, TIME_LIMIT, job_in};

/// Each write takes longer than this, so that the kill comes before its answer.
const WRITE_MS: u64 = 1_000;
const ROWS: usize = 250;

/// Kills the coordinator of five MCP clients after the first event of a write: 30 times (short: 5).
#[derive(Debug, clap::Args)]
pub(super) struct Mcp {}

impl Scenario for Mcp {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let (directory, spark) = tokio::try_join!(
            client::install(),
            SparkServer::builder().with_plugin().cores(8).start()
        )?;
        let mut cluster = Cluster::on(&spark.address())
            .set("libra.mcp", "write")
            .set("libra.authorization", "on")
            .set("libra.results.inline-bytes", 0)
            .with_logins()
            .start()
            .await?;
        let tokens: Value =
            serde_json::from_str(&tokens_of_users(cluster.node(1)?, ADMIN_TOKEN).await?)?;
        let ports = (1..=3).map(|id| rest_port(&cluster, id));
        let (balancer, address) = Balancer::start(ports.collect::<Result<_>>()?).await?;
        let url = format!("http://{address}/mcp");
        let start = |kind, user: &str| {
            Client::start(
                kind,
                &directory,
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

        let waiting_kill = Cell::new(None);
        let writer = Writer {
            clients,
            admin,
            marker: 0,
            balancer: &balancer,
            waiting_kill: &waiting_kill,
        };
        let kill = async |_: usize, rng: &mut Rng| {
            let (passed, first_event) = oneshot::channel::<u64>();
            waiting_kill.set(Some(passed));
            let node = timeout(TIME_LIMIT, first_event).await??;
            balancer.avoid(node);
            pause(rng, WRITE_MS / 2).await;
            kill_and_restart(&mut cluster, node, rng, 3_000).await?;
            anyhow::Ok("kill during a write".to_owned())
        };
        options
            .fault_loop((5, 30), 1)
            .run(&mut [writer], kill, report)
            .await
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

/// Writes through one client at a time, because a call can be resumed only after its first event.
struct Writer<'a> {
    /// The first one writes. Each kill hits the next one.
    clients: Vec<Client>,
    admin: Client,
    marker: usize,
    balancer: &'a Balancer,
    /// A kill that waits for the node of the next write.
    waiting_kill: &'a Cell<Option<oneshot::Sender<u64>>>,
}

impl fault_loop::Client for Writer<'_> {
    /// The client must get its answer. Then it repeats the call, as a model might.
    async fn step(&mut self, report: &mut Report) -> Result<()> {
        if let Some(kill) = self.waiting_kill.take() {
            self.clients.rotate_left(1);
            *self.balancer.first_event.lock().await = Some(kill);
        }
        self.marker += 1;
        let (client, marker) = (&mut self.clients[0], self.marker);
        let call = |sql: &str| json!({"sql": sql, "parameters": [marker]});
        for expected in ["succeeded", "not run again"] {
            let insert = call("INSERT INTO markers SELECT ? + min(id) FROM pause");
            client.finish("execute", insert, expected).await?;
        }
        let count = call("SELECT count(*) FROM markers WHERE marker = ?");
        let count = self.admin.finish("query", count, "succeeded").await?;
        let rows = count.lines().last().unwrap_or_default().parse()?;
        report.check_once(&format!("write {marker} of {}", client.kind), rows, true);
        Ok(())
    }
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
