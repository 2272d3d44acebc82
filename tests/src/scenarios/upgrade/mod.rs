//! Runs the script of `deploy/docs/operation.md` on a cluster of an older build, while clients of three ports work.
//!
//! **Invariants:** no accepted statement fails, no row is lost or doubled, and nodes of both builds have equal registries.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};
use libra_proto::types::FEATURE_LEVEL;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::balancer::Balancer;
use super::steps::{count_markers, printed_steps};
use super::{Options, Scenario};
use crate::harness::{
    Cluster, GroupProcess, Libra, Metastore, SparkServer, State, Statement, Submit, build_plugin,
    libra, libra_binary, pyspark, until,
};
use crate::report::Report;
use crate::scene::succeeded;

const TIME_LIMIT: Duration = Duration::from_secs(600);
const PORTS: [&str; 3] = ["rest", "connect", "thrift"];
/// In so many steps, a client writes, reads, and sends a statement that must fail.
const ROUND: usize = 6;
/// What an operator defines for the page's script. The functions wait until the scenario has done their work.
const DEFINITIONS: &str = r#"
COORDINATORS="1 2 3"
IGNORED=versions,disk,fsync
upgrade_coordinator() { echo "upgrade $1"; read -r; }
upgrade_spark() { echo "upgrade $1"; read -r; }
libra() { "$PROGRAM" "$@"; }
"#;

/// Upgrades three coordinators and two Spark servers from the build `LIBRA_TEST_BIN_BEFORE` (short: clients make pauses).
#[derive(Debug, clap::Args)]
pub(super) struct Upgrade {}

struct Site {
    cluster: Cluster,
    servers: Vec<SparkServer>,
    new_plugin: PathBuf,
    /// Has one client and its load balancer for each entry of [`PORTS`].
    clients: Vec<(GroupProcess, Arc<Balancer>)>,
}

impl Scenario for Upgrade {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        env::var("LIBRA_TEST_BIN_BEFORE")
            .context("LIBRA_TEST_BIN_BEFORE must name an older `libra`")?;
        let directory = tempfile::tempdir()?;
        let directory = directory.path();
        let old_plugin = plugin_of_older_build(directory).await?;
        let metastore = Metastore::start().await?;
        let mut servers = Vec::new();
        for _ in 0..2 {
            let spark = metastore.spark(SparkServer::builder());
            servers.push(spark.with_plugin_jar(&old_plugin).start().await?);
        }
        let mut site = Site {
            cluster: Cluster::on(&addresses(&servers, ",")).start().await?,
            servers,
            new_plugin: build_plugin(directory)?,
            clients: Vec::new(),
        };
        let create = Submit::sql("CREATE TABLE markers (marker STRING) USING csv");
        succeeded(
            &site
                .cluster
                .any()?
                .run("default", &create, TIME_LIMIT)
                .await?,
        )?;
        let end_file = directory.join("end");
        site.start_clients(&end_file, options.pick("1", "0"))
            .await?;
        site.until_clients_worked().await?;
        site.follow_page(directory, report).await?;
        site.until_clients_worked().await?;
        fs::write(end_file, "")?;
        site.check(report).await
    }
}

fn addresses(servers: &[SparkServer], separator: &str) -> String {
    Vec::from_iter(servers.iter().map(SparkServer::address)).join(separator)
}

/// A node with a master builds the plug-in whose sources it contains.
async fn plugin_of_older_build(directory: &Path) -> Result<PathBuf> {
    let node = Libra::on("sc://127.0.0.1:1")
        .set("spark.launch.master", "local[1]")
        .set(
            "spark.launch.spark-home",
            env::var("SPARK_HOME").context("SPARK_HOME")?,
        )
        .start()
        .await?;
    let built = node.data_dir().join("servers/libra-spark.jar");
    until("the older plug-in", TIME_LIMIT, || async {
        Ok(built.exists())
    })
    .await?;
    let jar = directory.join("older.jar");
    fs::copy(built, &jar)?;
    Ok(jar)
}

/// The second block of the section. The first one has an example of [`DEFINITIONS`].
fn script_of_page() -> Option<&'static str> {
    let page = include_str!("../../../../deploy/docs/operation.md");
    let (_, section) = page.split_once("## Rolling upgrade")?;
    section.split("```bash\n").nth(2)?.split("```").next()
}

impl Site {
    async fn start_clients(&mut self, end_file: &Path, pause_seconds: &str) -> Result<()> {
        let mut ports = Vec::new();
        for id in self.cluster.ids() {
            let node = self.cluster.node(id)?;
            let (_, http) = node.api.base().rsplit_once(':').context("no port")?;
            ports.push([http.parse()?, node.connect(), node.thrift()]);
        }
        for (index, name) in PORTS.into_iter().enumerate() {
            let (balancer, address) =
                Balancer::start(ports.iter().map(|it| it[index]).collect()).await?;
            let mut python = pyspark()?;
            python.arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/src/scenarios/upgrade/client.py"
            ));
            python
                .args([name, &address.to_string()])
                .arg(end_file)
                .arg(pause_seconds);
            let client = GroupProcess::start(name, python, &end_file.with_file_name(name))?;
            self.clients.push((client, balancer));
        }
        Ok(())
    }

    async fn until_clients_worked(&mut self) -> Result<()> {
        let before = self
            .clients
            .iter()
            .map(|it| Ok(printed_steps(&it.0)?.len()));
        let before: Vec<_> = before.collect::<Result<_>>()?;
        for ((client, _), before) in self.clients.iter_mut().zip(before) {
            let mut has_worked = || {
                ensure!(client.exited()?.is_none(), "{}", client.tail(40));
                Ok(printed_steps(client)?.len() >= before + ROUND)
            };
            until("a client to go on", TIME_LIMIT, || {
                std::future::ready(has_worked())
            })
            .await?;
        }
        Ok(())
    }

    fn endpoint(&self) -> Result<String> {
        Ok(format!("127.0.0.1:{}", self.cluster.node(1)?.grpc()))
    }

    fn start_script(&self, directory: &Path) -> Result<Child> {
        let script = script_of_page().context("the page has no script")?;
        Ok(Command::new("bash")
            .args(["-c", &format!("{DEFINITIONS}{script}")])
            .current_dir(directory)
            .env("PROGRAM", libra_binary()?)
            .env("LIBRA_ADMIN_ENDPOINT", self.endpoint()?)
            .env("SPARK_SERVERS", addresses(&self.servers, " "))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?)
    }

    #[expect(clippy::print_stdout, reason = "shows what the operator would see")]
    async fn follow_page(&mut self, directory: &Path, report: &mut Report) -> Result<()> {
        let mut script = self.start_script(directory)?;
        let mut answers = script.stdin.take().context("no input")?;
        let mut lines = BufReader::new(script.stdout.take().context("no output")?).lines();
        let follow = async {
            while let Some(line) = lines.next_line().await? {
                println!("{line}");
                if let Some(name) = line.strip_prefix("upgrade ") {
                    match name.parse() {
                        Ok(id) => self.upgrade_coordinator(id).await?,
                        Err(_) => self.upgrade_spark(name, report).await?,
                    }
                    report.add("upgraded processes", 1);
                    answers.write_all(b"\n").await?;
                }
            }
            ensure!(script.wait().await?.success(), "the script has failed");
            Ok(())
        };
        timeout(3 * TIME_LIMIT, follow)
            .await
            .context("the script has not ended")?
    }

    /// The clients go to the node that is upgraded next, so each restart hits them.
    async fn upgrade_coordinator(&mut self, id: u64) -> Result<()> {
        for (_, balancer) in &self.clients {
            balancer.avoid(id);
        }
        ensure!(self.cluster.terminate(id).await?.success());
        self.cluster.restart(id).await?;
        self.until_clients_worked().await?;
        self.cluster.until_registries_equal().await
    }

    async fn upgrade_spark(&mut self, address: &str, report: &mut Report) -> Result<()> {
        report.add(
            "notes of doctor about an older plug-in",
            self.doctor_names_older_plugin().await?.into(),
        );
        let server = self.servers.iter_mut().find(|it| it.address() == address);
        let server = server.context("no such server")?;
        server.replace_plugin(&self.new_plugin);
        server.restart().await
    }

    async fn doctor_names_older_plugin(&self) -> Result<bool> {
        let said = libra(&[
            "admin",
            "--endpoint",
            &self.endpoint()?,
            "--output",
            "json",
            "doctor",
        ])
        .await?;
        Ok(said.out.contains("previous Libra release"))
    }

    async fn check(&mut self, report: &mut Report) -> Result<()> {
        for ((client, _), port) in self.clients.iter_mut().zip(PORTS) {
            ensure!(
                client.ended(TIME_LIMIT).await?.success(),
                "{}",
                client.tail(40)
            );
            for (number, step) in printed_steps(client)?.iter().enumerate() {
                report.wrote(format!("{port}-{number}"), step == "wrote");
                match step.as_str() {
                    "wrote" | "read" | "raised" | "reconnected" => {
                        report.add(format!("{port}: {step}"), 1)
                    }
                    _ => report.broken(format!("{port}, step {number}: {step}")),
                }
            }
            report.require(&format!("{port}: read"), 1);
        }
        let api = self.cluster.any()?;
        report.check_writes(count_markers(api, "default", "markers", TIME_LIMIT).await?);
        // Only the history has the end of a statement whose client has lost its connection.
        let history = api
            .get_as("/api/v1/statements", "application/x-ndjson")
            .await?;
        for line in history.expect(&[200])?.text().lines() {
            let statement: Statement = serde_json::from_str(line)?;
            report.add("accepted statements", 1);
            let is_intended = statement.error_class() == Some("USER_RAISED_EXCEPTION");
            if statement.state != State::Succeeded && !is_intended {
                report.broken(format!("a statement has not succeeded: {line}"));
            }
        }
        if self.doctor_names_older_plugin().await?
            || self.cluster.status(1).await?.feature_level != FEATURE_LEVEL
        {
            report.broken("the new features are not in use after the upgrade");
        }
        report.require("upgraded processes", 5);
        report.require("accepted statements", ROUND);
        self.cluster.until_registries_equal().await
    }
}
