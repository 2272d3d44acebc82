//! Upgrades a cluster of the last release by the script of `deploy/docs/operation.md`, and then recovers it from a disaster.
//! Users log in, and nobody has chosen any other setting.
//!
//! **Invariants:** no accepted statement fails, no row is lost or doubled, and nodes of both builds have equal registries.
//! Afterwards, each user can use their own table and session, and no table of another user.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};
use libra_proto::types::FEATURE_LEVEL;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::balancer::Balancer;
use super::steps::{count_markers, printed_steps};
use super::{Options, Scenario};
use crate::harness::{
    ADMIN_TOKEN, Api, Cluster, CommandOutput, GroupProcess, Libra, Metastore, SparkServer, State,
    Statement, Submit, build_plugin, create_token, libra, libra_binary, pyspark, until,
};
use crate::report::Report;
use crate::scene::succeeded;

const TIME_LIMIT: Duration = Duration::from_secs(600);
/// The client of each port logs in as a user of this name, and owns the table `markers_NAME`.
const PORTS: [&str; 3] = ["rest", "connect", "thrift"];
const ALL_MARKERS: &str = "(TABLE markers_rest UNION ALL TABLE markers_connect UNION ALL TABLE markers_thrift UNION ALL TABLE notes)";
/// In so many steps, a client writes, reads, and sends a statement that must fail.
const ROUND: usize = 6;
/// The state of Ann's session, on which her queued statement relies.
const PREPARATIONS: [&str; 3] = [
    "CREATE TABLE notes (marker STRING) USING csv",
    "SET team.marker = queued",
    "CREATE TEMPORARY VIEW once AS SELECT 1",
];
const QUEUED: &str = "INSERT INTO notes SELECT '${team.marker}' FROM once";
/// What an operator defines for the page's script. The functions wait until the scenario has done their work.
const DEFINITIONS: &str = r#"
COORDINATORS="1 2 3"
IGNORED=versions,disk,fsync
upgrade_coordinator() { echo "upgrade $1"; read -r; }
upgrade_spark() { echo "upgrade $1"; read -r; }
libra() { "$PROGRAM" "$@"; }
"#;

/// Upgrades three coordinators and a Spark server from the last release, and then restores a backup into a new cluster.
#[derive(Debug, clap::Args)]
pub(super) struct Upgrade {
    /// The program `libra` of the last release.
    #[arg(long, env = "LIBRA_TEST_LAST_RELEASE")]
    from: PathBuf,
}

struct Site {
    directory: PathBuf,
    cluster: Cluster,
    spark: SparkServer,
    new_plugin: PathBuf,
    /// Has one client and its load balancer for each entry of [`PORTS`].
    clients: Vec<(GroupProcess, Arc<Balancer>)>,
    /// The client of the user whose statement waits in the queue during the upgrade.
    ann: Api,
}

impl Scenario for Upgrade {
    async fn run(&self, _: &Options, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let directory = directory.path();
        let old_plugin = self.old_plugin(directory).await?;
        let metastore = Metastore::start().await?;
        let spark = metastore.spark(SparkServer::builder());
        let spark = spark.with_plugin_jar(&old_plugin).start().await?;
        let cluster = Cluster::on(&spark.address()).with_logins();
        let cluster = cluster.binary(self.from.clone()).start().await?;
        let token = create_token(cluster.node(2)?, ADMIN_TOKEN, "ann", None).await?;
        let mut site = Site {
            directory: directory.to_owned(),
            ann: cluster.api(2)?.with_token(&token)?,
            cluster,
            spark,
            new_plugin: build_plugin(directory)?,
            clients: Vec::new(),
        };
        for code in PREPARATIONS {
            succeeded(&site.run_as_ann(code).await?)?;
        }
        site.start_clients().await?;
        site.until_clients_worked().await?;
        succeeded(&site.run_as_ann("TABLE markers_rest").await?)?;

        site.hold_clients().await?;
        site.follow_page(report).await?;
        fs::remove_file(directory.join("hold"))?;
        site.until_clients_worked().await?;
        fs::write(directory.join("end"), "")?;
        site.check(report).await?;
        site.check_privileges().await?;

        site.recover_from_disaster().await?;
        site.check_privileges().await
    }
}

impl Upgrade {
    /// A node with a master builds the plug-in whose sources it contains.
    async fn old_plugin(&self, directory: &Path) -> Result<PathBuf> {
        let node = Libra::on("sc://127.0.0.1:1")
            .binary(Some(self.from.clone()))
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
}

/// The second block of the section. The first one has an example of [`DEFINITIONS`].
fn script_of_page() -> Option<&'static str> {
    let page = include_str!("../../../../deploy/docs/operation.md");
    let (_, section) = page.split_once("## Rolling upgrade")?;
    section.split("```bash\n").nth(2)?.split("```").next()
}

impl Site {
    async fn run_as_ann(&self, code: &str) -> Result<Statement> {
        let submit = Submit::sql(code);
        self.ann.run("default", &submit, TIME_LIMIT).await
    }

    fn endpoint(&self, id: u64) -> Result<String> {
        Ok(format!("127.0.0.1:{}", self.cluster.node(id)?.grpc()))
    }

    /// Runs `libra admin` against a node.
    async fn admin(&self, id: u64, words: &[&str]) -> Result<CommandOutput> {
        let (endpoint, token) = (self.endpoint(id)?, self.directory.join("token"));
        fs::write(&token, ADMIN_TOKEN)?;
        let token = token.display().to_string();
        let login = ["admin", "--endpoint", &endpoint, "--token-file", &token];
        libra(&[&login, words].concat()).await
    }

    async fn status(&self, id: u64) -> Result<Value> {
        let words = ["-o", "json", "status", "--local", "--hash"];
        self.admin(id, &words).await?.json()
    }

    async fn until_registries_equal(&self) -> Result<()> {
        until("equal registries", TIME_LIMIT, || async {
            let (one, two, three) = tokio::join!(self.status(1), self.status(2), self.status(3));
            let (Ok(one), Ok(two), Ok(three)) = (one, two, three) else {
                return Ok(false);
            };
            let is_equal = |field: &str| {
                !one[field].is_null() && one[field] == two[field] && two[field] == three[field]
            };
            let is_at_same_index = is_equal("appliedIndex");
            ensure!(
                !is_at_same_index || is_equal("stateHash"),
                "{one} {two} {three}"
            );
            Ok(is_at_same_index)
        })
        .await
    }

    async fn start_clients(&mut self) -> Result<()> {
        let mut ports = Vec::new();
        for id in self.cluster.ids() {
            let node = self.cluster.node(id)?;
            let (_, http) = node.api.base().rsplit_once(':').context("no port")?;
            ports.push([http.parse()?, node.connect(), node.thrift()]);
        }
        for (index, name) in PORTS.into_iter().enumerate() {
            let (balancer, address) =
                Balancer::start(ports.iter().map(|it| it[index]).collect()).await?;
            let token = create_token(self.cluster.node(1)?, ADMIN_TOKEN, name, None).await?;
            let mut python = pyspark()?;
            python.arg(concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/src/scenarios/upgrade/client.py"
            ));
            python
                .args([name, &address.to_string(), &token])
                .arg(&self.directory);
            let client = GroupProcess::start(name, python, &self.directory.join(name))?;
            self.clients.push((client, balancer));
        }
        Ok(())
    }

    /// Waits until the steps of each client meet the condition, which also gets the number of its earlier steps.
    async fn until_steps(&mut self, is_met: impl Fn(&[String], usize) -> bool) -> Result<()> {
        let before = self
            .clients
            .iter()
            .map(|it| Ok(printed_steps(&it.0)?.len()));
        let before: Vec<_> = before.collect::<Result<_>>()?;
        for ((client, _), before) in self.clients.iter_mut().zip(before) {
            let mut has_met = || {
                ensure!(client.exited()?.is_none(), "{}", client.tail(40));
                Ok(is_met(&printed_steps(client)?, before))
            };
            until("a client", TIME_LIMIT, || std::future::ready(has_met())).await?;
        }
        Ok(())
    }

    async fn until_clients_worked(&mut self) -> Result<()> {
        self.until_steps(|steps, before| steps.len() >= before + ROUND)
            .await
    }

    /// The clients keep their sessions, and send nothing.
    async fn hold_clients(&mut self) -> Result<()> {
        fs::write(self.directory.join("hold"), "")?;
        self.until_steps(|steps, _| steps.last().is_some_and(|it| it == "held"))
            .await
    }

    fn start_script(&self) -> Result<Child> {
        let script = script_of_page().context("the page has no script")?;
        Ok(Command::new("bash")
            .args(["-c", &format!("{DEFINITIONS}{script}")])
            .current_dir(&self.directory)
            .env("PROGRAM", libra_binary()?)
            .env("LIBRA_ADMIN_ENDPOINT", self.endpoint(1)?)
            .env("LIBRA_URL", self.cluster.api(1)?.base())
            .env("LIBRA_TOKEN", ADMIN_TOKEN)
            .env("SPARK_SERVERS", self.spark.address())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?)
    }

    #[expect(clippy::print_stdout, reason = "shows what the operator would see")]
    async fn follow_page(&mut self, report: &mut Report) -> Result<()> {
        let mut script = self.start_script()?;
        let mut answers = script.stdin.take().context("no input")?;
        let mut lines = BufReader::new(script.stdout.take().context("no output")?).lines();
        let follow = async {
            let mut queued = None;
            while let Some(line) = lines.next_line().await? {
                println!("{line}");
                let Some(name) = line.strip_prefix("upgrade ") else {
                    continue;
                };
                let job = match &queued {
                    Some(job) => job,
                    None => {
                        let submitted = self.ann.submit("default", &Submit::sql(QUEUED)).await?;
                        queued.insert(submitted.job_id)
                    }
                };
                ensure!(self.ann.statement(job).await?.state == State::Queued);
                match name.parse() {
                    Ok(id) => self.upgrade_coordinator(id).await?,
                    Err(_) => self.upgrade_spark().await?,
                }
                report.add("upgraded processes", 1);
                answers.write_all(b"\n").await?;
            }
            ensure!(script.wait().await?.success(), "the script has failed");
            let job = queued.context("nothing was upgraded")?;
            report.wrote("queued".to_owned(), true);
            succeeded(&self.ann.ended(&job, TIME_LIMIT).await?)
        };
        timeout(3 * TIME_LIMIT, follow)
            .await
            .context("the script has not ended")?
    }

    /// The start of the last node raises the feature level, and makes the cluster's secrets. Node 1 misses that.
    async fn upgrade_coordinator(&mut self, id: u64) -> Result<()> {
        ensure!(self.cluster.terminate(id).await?.success());
        self.cluster.node_mut(id)?.upgrade();
        if id == 3 {
            self.cluster.kill9(1)?;
            self.cluster.restart(id).await?;
            ensure!(self.status(id).await?["featureLevel"] == FEATURE_LEVEL);
            self.cluster.restart(1).await?;
        } else {
            self.cluster.restart(id).await?;
        }
        self.until_registries_equal().await
    }

    async fn upgrade_spark(&mut self) -> Result<()> {
        let doctor = self.admin(1, &["doctor"]).await?.expect(1)?;
        ensure!(doctor.out.contains("protocol"), "{}", doctor.out);
        self.spark.replace_plugin(&self.new_plugin);
        self.spark.restart().await
    }

    async fn check(&mut self, report: &mut Report) -> Result<()> {
        for ((client, _), port) in self.clients.iter_mut().zip(PORTS) {
            ensure!(
                client.ended(TIME_LIMIT).await?.success(),
                "{}",
                client.tail(40)
            );
            let steps = printed_steps(client)?;
            for (number, step) in steps.iter().filter(|it| *it != "held").enumerate() {
                report.wrote(format!("{port}-{number}"), step == "wrote");
                match step.as_str() {
                    "wrote" | "read" | "raised" | "reconnected" => {
                        report.add(format!("{port}: {step}"), 1)
                    }
                    _ => report.broken(format!("{port}, step {number}: {step}")),
                }
            }
            report.require(&format!("{port}: read"), 2);
        }
        let api = self.cluster.any()?.with_token(ADMIN_TOKEN)?;
        report.check_writes(count_markers(&api, "default", ALL_MARKERS, TIME_LIMIT).await?);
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
        report.require("upgraded processes", 4);
        report.require("accepted statements", ROUND);
        self.until_registries_equal().await
    }

    async fn check_privileges(&self) -> Result<()> {
        let notes = count_markers(&self.ann, "default", "notes", TIME_LIMIT).await?;
        ensure!(notes == [("queued".to_owned(), 1)].into(), "{notes:?}");
        let foreign = self.run_as_ann("TABLE markers_rest").await?;
        ensure!(
            foreign.error_class() == Some("LIBRA_PERMISSION_DENIED"),
            "{foreign:?}"
        );
        Ok(())
    }

    /// Only the data directory of node 1 survives. Follows the steps of `deploy/docs/disaster-recovery.md`.
    async fn recover_from_disaster(&mut self) -> Result<()> {
        for id in self.cluster.ids() {
            self.cluster.kill9(id)?;
        }
        let backup = self.directory.join("survivor.backup").display().to_string();
        let survivor = self.cluster.node(1)?.data_dir().display().to_string();
        libra(&["admin", "backup", &backup, "--data-dir", &survivor])
            .await?
            .expect(0)?;
        self.spark.restart().await?;
        for id in self.cluster.ids() {
            self.cluster.wipe(id)?;
        }
        self.cluster.start_all()?;
        self.cluster.wait_ready().await?;
        // The bootstrap token counts a moment after the start.
        until("the bootstrap token", TIME_LIMIT, || async {
            Ok(self.status(1).await.is_ok())
        })
        .await?;
        self.admin(1, &["restore", &backup, "--yes"])
            .await?
            .expect(0)?;
        self.until_registries_equal().await?;
        // The first statement of a restored session learns that the session's state is lost.
        let first = self.run_as_ann("SELECT 1").await?;
        ensure!(
            matches!(first.error_class(), None | Some("LIBRA_SESSION_RESET")),
            "{first:?}"
        );
        let chosen = self.run_as_ann("USE default").await?;
        ensure!(chosen.error.is_none(), "{chosen:?}");
        Ok(())
    }
}
