//! Three coordinators behind a real HAProxy, with the configuration of `high-availability.md`.
//!
//! `haproxy` must be on the PATH. Each node gets a small disk in a user namespace.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use futures::future::try_join_all;
use libra_proto::spark::spark_connect_service_client::SparkConnectServiceClient;
use libra_tests::harness::{Api, Cluster, GroupProcess, free_port, until};
use libra_tests::scene::{TIME_LIMIT, nothing_ran_twice, sql, stub, three_nodes};
use reqwest::Method;
use serde_json::json;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::support::{Client, execute_request, run_ok, until_ready, with_small_disk};

const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../deploy/docs/high-availability.md"
);
/// The ports on the page: REST, Spark Connect, Flight SQL, Thrift and Livy.
const PORTS: [u16; 5] = [8080, 15003, 32010, 10000, 8998];
/// Leaves less than the 64 MiB that a node needs.
const FILLER_BYTES: u64 = 110 << 20;

struct Balancer {
    process: GroupProcess,
    /// Has one HTTP client for each entry of [`PORTS`].
    ports: Vec<Api>,
}

impl Balancer {
    async fn start(cluster: &Cluster, directory: &Path) -> Result<Self> {
        let page = fs::read_to_string(PAGE)?;
        let block = page
            .split("```")
            .find_map(|it| it.strip_prefix("haproxy\n"));
        // With frequent probes, clients can arrive before a full leader has handed over.
        let mut text = block
            .context("no configuration")?
            .replace("inter 1s", "inter 20ms");
        for id in cluster.ids() {
            let node = cluster.node(id)?;
            let rest = node
                .api
                .base()
                .rsplit_once(':')
                .context("no port")?
                .1
                .parse()?;
            let ports = [
                rest,
                node.connect(),
                node.flight(),
                node.thrift(),
                node.livy(),
            ];
            for (usual, port) in PORTS.iter().zip(ports) {
                text = text.replace(&format!("libra-{id}:{usual}"), &format!("127.0.0.1:{port}"));
            }
        }
        // Without a pool, each request opens a new connection.
        let http = reqwest::Client::builder()
            .no_proxy()
            .timeout(TIME_LIMIT)
            .pool_max_idle_per_host(0)
            .build()?;
        let mut ports = Vec::new();
        for usual in PORTS {
            let address = format!("127.0.0.1:{}", free_port()?);
            text = text.replace(&format!("bind :{usual}"), &format!("bind {address}"));
            ports.push(Api::new(&format!("http://{address}"))?.with("http", http.clone()));
        }
        let file = directory.join("haproxy.cfg");
        fs::write(&file, text)?;
        let mut command = Command::new("haproxy");
        command.args(["-db", "-n", "200", "-f"]).arg(file);
        let process = GroupProcess::start("haproxy", command, &directory.join("haproxy.log"))?;
        until_ready(&ports[0]).await?;
        Ok(Self { process, ports })
    }

    /// Waits until HAProxy's last reports on all ports of a node say `UP`, or `DOWN`.
    async fn until_reports(&self, node: u64, state: &str) -> Result<()> {
        until(
            &format!("node {node} to be {state}"),
            TIME_LIMIT,
            || async {
                let (log, start) = (self.process.printed()?, format!("/libra-{node} is "));
                let last = log.rsplit(&start).take(PORTS.len());
                Ok(last.filter(|it| it.starts_with(state)).count() == PORTS.len())
            },
        )
        .await
    }

    /// Runs six clients on each of four ports. No client tries again.
    async fn serve_new_clients(&self) -> Result<()> {
        let [rest, connect, thrift, livy] = [0, 1, 3, 4].map(|it| &self.ports[it]);
        let clients = (0..6).map(|_| async {
            tokio::try_join!(
                async { run_ok(rest, "default", &sql("rows=1")).await },
                query_over_connect(connect.base()),
                open_thrift_session(thrift),
                async {
                    Client::new(livy)
                        .create("/sessions", &json!({"kind": "sql"}))
                        .await
                },
            )
        });
        try_join_all(clients).await.map(drop)
    }
}

async fn query_over_connect(url: &str) -> Result<()> {
    let channel = Channel::from_shared(url.to_owned())?.connect().await?;
    let request = execute_request(&Uuid::new_v4().to_string(), &Uuid::new_v4().to_string());
    let mut responses = SparkConnectServiceClient::new(channel)
        .execute_plan(request)
        .await?;
    while responses.get_mut().message().await?.is_some() {}
    Ok(())
}

async fn open_thrift_session(api: &Api) -> Result<()> {
    const CALL: &[u8] = b"\x80\x01\0\x01\0\0\0\x0bOpenSession\0\0\0\0\x0c\0\x01\0\0";
    const START_OF_HANDLE: &str = "\x0b\0\x01\0\0\0\x10";
    let answer = api
        .send(api.request(Method::POST, "/").body(CALL))
        .await?
        .text();
    ensure!(answer.contains(START_OF_HANDLE), "{answer:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_no_new_connection_fails_once_the_probe_has_seen_a_full_disk() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let disk = directory.path().display().to_string();
    let mut cluster = three_nodes(&stub).set("libra.security.authentication", "none");
    for id in 1..=3 {
        cluster = cluster.process_options(id, with_small_disk(directory.path()));
    }
    let cluster = cluster.start().await?;
    let balancer = Balancer::start(&cluster, directory.path()).await?;
    balancer.serve_new_clients().await?;

    for is_leader in [false, true, true] {
        let leader = cluster.leader().await?;
        let id = if is_leader {
            leader
        } else {
            cluster.others(leader)[0]
        };
        let node = cluster.node(id)?;
        let filler = format!(
            "/proc/{}/root{disk}/filler",
            node.pid().context("no process")?
        );
        io::copy(
            &mut io::repeat(0).take(FILLER_BYTES),
            &mut File::create(&filler)?,
        )?;
        balancer.until_reports(id, "DOWN").await?;
        balancer
            .serve_new_clients()
            .await
            .with_context(|| format!("node {id} is full, and node {leader} was the leader"))?;
        for (request, status, part) in [
            (
                r#"POST sessions/default/statements {"code": "SELECT 1"}"#,
                503,
                "disk-full",
            ),
            ("GET /actuator/health/readiness", 503, "disk is full"),
            ("GET /actuator/health/liveness", 200, "UP"),
        ] {
            Client::new(&node.api)
                .answers(request, status, part)
                .await?;
        }
        fs::remove_file(filler)?;
        balancer.until_reports(id, "UP").await?;
        balancer.serve_new_clients().await?;
    }
    nothing_ran_twice(&stub).await
}
