//! `libra dev --nodes 3` with a stub instead of Spark. One test starts a real Spark
//! from the cache that `tests/run` fills.
//!
//! **Invariant:** all processes that `libra dev` starts end with it, even after `kill -9`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use libra_tests::harness::{
    Api, GroupProcess, Signal, State, Submit, Timings, built_binary, free_port, free_ports, until,
    until_some,
};
use libra_tests::scene::{TIME_LIMIT, stub};
use tempfile::TempDir;

use crate::support::{Client, run_ok};

const CACHE_VARIABLE: &str = "LIBRA_CACHE_DIR";
const NODES: u16 = 3;
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

/// A running `libra dev`.
struct Dev {
    process: GroupProcess,
    log: PathBuf,
}

fn start_dev(directory: &TempDir, name: &str, arguments: &[&str]) -> Result<Dev> {
    let cache = directory.path().join("cache");
    start_dev_with_cache(directory, name, arguments, Some(&cache))
}

/// Starts `libra dev`. `cache` is its cache directory, `None` = that of the machine.
fn start_dev_with_cache(
    directory: &TempDir,
    name: &str,
    arguments: &[&str],
    cache: Option<&Path>,
) -> Result<Dev> {
    let mut command = Command::new(built_binary("libra")?);
    command
        .current_dir(directory.path())
        .arg("dev")
        .args(arguments);
    // Free ports: tests run side by side.
    for port in ["connect", "flight", "livy", "thrift"] {
        let setting = format!("libra.node.{port}=127.0.0.1:0");
        command.args(["--set", &setting]);
    }
    for (key, _) in std::env::vars().filter(|(key, _)| key.starts_with("LIBRA_")) {
        if key != CACHE_VARIABLE {
            command.env_remove(key);
        }
    }
    command.envs(Timings::Patient.variables().iter().copied());
    command.envs(cache.map(|cache| (CACHE_VARIABLE, cache)));
    let log = directory.path().join(format!("{name}.log"));
    let process = GroupProcess::start("libra dev", command, &log)?;
    Ok(Dev { process, log })
}

impl Dev {
    fn printed(&self) -> Result<String> {
        Ok(std::fs::read_to_string(&self.log)?)
    }

    /// Waits until it has printed the commands for another terminal. Returns the output.
    async fn ready(&mut self) -> Result<String> {
        self.ready_within(TIME_LIMIT * 2).await
    }

    async fn ready_within(&mut self, limit: Duration) -> Result<String> {
        until_some("libra dev to be ready", limit, || {
            let (ended, printed) = (self.process.exited(), self.printed());
            async move {
                let printed = printed?;
                ensure!(ended?.is_none(), "it ended: {printed}");
                Ok(printed
                    .contains("Paste this into another terminal")
                    .then_some(printed))
            }
        })
        .await
    }

    /// Process ids of the nodes, from the `kill -9` commands that it prints.
    fn pids(&self) -> Result<Vec<u32>> {
        let printed = self.printed()?;
        let lines = printed
            .lines()
            .filter_map(|line| line.strip_prefix("kill -9 "));
        let pids = lines.map(|rest| rest.split(' ').next().unwrap_or(rest).parse());
        Ok(pids.collect::<Result<_, _>>()?)
    }

    async fn until_printed(&self, text: &str) -> Result<()> {
        until(&format!("it to say {text:?}"), TIME_LIMIT, || async {
            Ok(self.printed()?.contains(text))
        })
        .await
        .with_context(|| self.printed().unwrap_or_default())
    }
}

fn is_running(pid: u32) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"));
    // A zombie has ended, but its parent has not read its exit status.
    stat.is_ok_and(|stat| !stat.contains(") Z "))
}

async fn until_ended(pids: &[u32]) -> Result<()> {
    until("the nodes to be gone", EXIT_TIMEOUT, || async {
        Ok(!pids.iter().any(|pid| is_running(*pid)))
    })
    .await
}

fn nodes(first: u16) -> Result<Vec<Api>> {
    let ports = (first..).take(usize::from(NODES));
    ports
        .map(|port| Api::new(&format!("http://127.0.0.1:{port}")))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_stop_when_libra_dev_exits() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let (port, grpc) = (free_ports(NODES)?, free_ports(NODES)?);
    let first = port.to_string();
    let grpc = format!("libra.node.grpc=127.0.0.1:{grpc}");
    let arguments = [
        "--nodes",
        "3",
        "--port",
        &first,
        "--set",
        &grpc,
        "--set",
        "libra.log.level=info",
        "--spark-remote",
        stub.connection_string(),
    ];
    let mut dev1 = start_dev(&directory, "first", &arguments)?;
    let printed = dev1.ready().await?;
    ensure!(printed.contains("# 3 coordinators"), "{printed}");
    let pids = dev1.pids()?;
    ensure!(
        pids.len() == 3 && pids.iter().all(|pid| is_running(*pid)),
        "{pids:?}"
    );
    for (id, api) in (1..=NODES).zip(nodes(port)?) {
        ensure!(
            printed.contains(&format!("curl -s '{}/api/v1/cluster'", api.base())),
            "{printed}"
        );
        dev1.until_printed(&format!("\n[{id}] ")).await?;
        run_ok(&api, "default", &Submit::sql("SELECT 1")).await?;
    }
    // `libra dev` reports a dead node, and does not restart it.
    ensure!(
        Command::new("kill")
            .args(["-9", &pids[1].to_string()])
            .status()?
            .success()
    );
    dev1.until_printed("node 2 has exited (signal: 9); 2 of 3 are still running")
        .await?;
    ensure!(is_running(pids[0]) && is_running(pids[2]));
    dev1.process.signal(Signal::INT)?;
    let status = dev1.process.ended(EXIT_TIMEOUT).await?;
    ensure!(status.success(), "{status}: {}", dev1.printed()?);
    until_ended(&pids).await?;

    // The next start with three nodes uses the same data. After `kill -9` of `libra dev`, its nodes end too.
    let mut dev2 = start_dev(&directory, "second", &arguments)?;
    dev2.ready().await?;
    for api in nodes(port)? {
        api.statement("job-1").await?;
    }
    let pids = dev2.pids()?;
    dev2.process.signal(Signal::KILL)?;
    until_ended(&pids).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dev_mode_picks_another_port_if_its_port_is_in_use() -> Result<()> {
    let (stub, directory) = (stub().await?, tempfile::tempdir()?);
    let port = free_ports(NODES)?;
    let _taken = std::net::TcpListener::bind(("127.0.0.1", port))?;
    let first = port.to_string();
    let grpc = format!("libra.node.grpc=127.0.0.1:{}", free_ports(NODES)?);
    let arguments = [
        "--nodes",
        "2",
        "--port",
        &first,
        "--set",
        &grpc,
        "--set",
        "libra.security.authentication=token",
        "--spark-remote",
        stub.connection_string(),
    ];
    let mut dev = start_dev(&directory, "dev", &arguments)?;
    let printed = dev.ready().await?;
    let said = format!("port {port} is taken: libra.node.http of node 1 uses ");
    ensure!(printed.contains(&said), "{printed}");
    let login = |line: &&str| line.starts_with("export ") || line.starts_with("curl()");
    let login: Vec<_> = printed.lines().filter(login).collect();
    let first = printed
        .lines()
        .find_map(|line| line.strip_prefix("Libra is ready: "));
    let url = first.and_then(|line| line.split(',').next());
    let url = url.context("no address")?;
    let pasted = format!("{}\ncurl -s {url}/api/v1/me", login.join("\n"));
    let answer = Command::new("bash").args(["-c", &pasted]).output()?;
    let answer = String::from_utf8_lossy(&answer.stdout).into_owned();
    ensure!(answer.contains("\"admin\""), "{answer}: {printed}");
    dev.process.signal(Signal::TERM)?;
    ensure!(dev.process.ended(EXIT_TIMEOUT).await?.success());
    Ok(())
}

#[tokio::test]
async fn several_nodes_cannot_move_from_their_own_metastore_to_a_remote_spark() -> Result<()> {
    let directory = tempfile::tempdir()?;
    std::fs::create_dir_all(directory.path().join("data/catalog"))?;
    let arguments = ["--nodes=3", "--spark-remote=sc://127.0.0.1:1"];
    let mut dev = start_dev(&directory, "dev", &arguments)?;
    dev.until_printed("was made with its own metastore").await?;
    ensure!(!dev.process.ended(EXIT_TIMEOUT).await?.success());
    Ok(())
}

#[tokio::test]
async fn long_real_elastic_dev_mode_scales_to_zero_without_losing_tables() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let (port, spark) = (free_port()?.to_string(), free_port()?.to_string());
    let grpc = format!("libra.node.grpc=127.0.0.1:{}", free_port()?);
    let api = Api::new(&format!("http://127.0.0.1:{port}"))?;
    let file = directory.path().join("libra.yml");
    std::fs::write(&file, "spark.server-groups.default: {idle-minutes: 0.1}")?;
    let elastic = ["--elastic", &format!("--config={}", file.display())];
    for (name, own) in [
        ("elastic", &elastic[..]),
        ("plain", &["--spark-port", &spark]),
    ] {
        let arguments = [&["--port", &port, "--set", &grpc], own].concat();
        let mut dev = start_dev_with_cache(&directory, name, &arguments, None)?;
        let printed = dev.ready_within(Duration::from_secs(300)).await?;
        ensure!(
            name == "elastic" || printed.contains("Spark's web pages"),
            "{printed}"
        );
        let count = Submit::sql("SELECT count(*) FROM mydata");
        let ended = api.run("default", &count, TIME_LIMIT * 4).await?;
        ensure!(
            ended.state == State::Succeeded && ended.rows()[0][0] == 1000,
            "{ended:?}"
        );
        until("only a fixed server to be left", TIME_LIMIT * 2, || async {
            let group = Client::new(&api).get("server-groups/default").await?;
            if name == "elastic" {
                let settings = &group["settings"];
                assert!(
                    settings["idleMinutes"] == 0.1 && settings["max"] == 3,
                    "{settings}"
                );
            }
            Ok(group["servers"].as_array().map(Vec::len) == Some(usize::from(name == "plain")))
        })
        .await?;
        dev.process.signal(Signal::INT)?;
        ensure!(dev.process.ended(EXIT_TIMEOUT).await?.success());
    }
    until("Spark to be gone", EXIT_TIMEOUT, || async {
        Ok(std::net::TcpStream::connect(format!("127.0.0.1:{spark}")).is_err())
    })
    .await
}
