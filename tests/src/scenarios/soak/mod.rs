//! The soak test: Libra runs for hours with all its features, while its processes are killed and paused.
//!
//! This file starts the processes, and [`faults`] disturbs them. `users.py` has the users, and checks their answers.
//! [`resources`] and [`heaps`] check that the processes which are never killed do not grow.
//!
//! **Invariant:** after a fault, the scenario does only what a service manager does: it starts killed coordinators and
//! the metastore again. No command of an operator helps Libra to recover.

mod faults;
mod heaps;
mod plain;
mod resources;
mod servers;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use serde_json::json;

use super::steps::{add_outcome, printed_steps};
use super::{Options, Scenario};
use crate::harness::{
    ADMIN_TOKEN, Certificates, Cluster, CommandOutput, GroupProcess, Lake, Standalone,
    create_token, libra, pyspark, sleep_for,
};
use crate::report::Report;
use crate::rng::Rng;
use crate::scene::NOWHERE;
use faults::{DRIVER_CLASS, EXECUTOR_CLASS, Fault};
use heaps::Heaps;
use resources::Resources;
use servers::{Nessie, jvms, prepare_group, scratch_of};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenarios/soak/users.py");
/// If a user gets no answer for this long, an operator would have to act.
const STEP_WITHIN: Duration = Duration::from_secs(900);
/// The coordinator and the server group that no fault hits.
const STEADY_NODE: u64 = 1;
const STEADY_GROUP: &str = "default";
const DISTURBED_GROUP: &str = "bi";
/// Retention is short, so that it explains no growth after the first half hour.
const SETTINGS: [(&str, &str); 8] = [
    ("libra.session.mode", "SHARED"),
    ("libra.session.timeout-minutes", "10"),
    ("libra.authorization", "on"),
    ("libra.tables.writers", "cluster"),
    ("libra.results.retention-minutes", "10"),
    ("libra.results.idempotency-minutes", "20"),
    ("libra.history.statements", "500"),
    ("libra.batches.max-restart-pause-seconds", "10"),
];

/// A run passes only if it has seen each of these.
const REQUIRED: [&str; 14] = [
    "writes that succeeded",
    "coordinator cache hits",
    "refusals",
    "rows of the stream",
    "REST catalog: writes",
    "REST catalog: reads",
    "REST catalog: refusals",
    "partitioned table: writes",
    "partitioned table: reads",
    "Python: results that were checked",
    "Python: probes that were denied",
    "rival writes that ran again",
    "small queries that were timed beside long statements",
    "system tables: reads",
];

/// Users work on all ports, with TLS, privileges, policies, Delta on S3, a REST catalog, 200 partitions, confined Python, a
/// stream and a dashboard. Coordinators, Spark and the metastore are killed and paused: 120 minutes (short: 10).
#[derive(Debug, clap::Args)]
pub(super) struct Soak {
    /// Checks the heaps in the report of an earlier run: gives plain Spark a like load for as long, and subtracts its
    /// growth.
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["short", "count"])]
    plain: Option<PathBuf>,
}

/// All processes of a run. The coordinators end first, so that they launch nothing more.
struct Site {
    cluster: Cluster,
    spark: Standalone,
    lake: Lake,
    _nessie: Nessie,
    certificates: Certificates,
    directory: tempfile::TempDir,
}

/// A run: its processes, its users, and what they have consumed so far.
struct Run {
    users: GroupProcess,
    site: Site,
    resources: Resources,
}

impl Scenario for Soak {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        if let Some(earlier) = &self.plain {
            return Box::pin(plain::run(earlier, options, report)).await;
        }
        let length = Duration::from_mins(options.count(10, 120) as u64);
        let site = Box::pin(Site::start()).await?;
        let kept = options
            .report
            .as_deref()
            .unwrap_or(site.directory.path())
            .to_owned();
        fs::create_dir_all(&kept)?;
        let mut run = Run {
            users: site.start_users(options, &kept).await?,
            resources: Resources::default(),
            site,
        };
        let mut heaps = Heaps::new(length);
        let outcome = run.measure(&mut heaps, &kept, options, report).await;
        fs::copy(
            run.site.directory.path().join("nessie/output.log"),
            kept.join("nessie.log"),
        )?;
        run.resources.save(&kept)?;
        for id in run.site.cluster.ids() {
            fs::write(
                kept.join(format!("node-{id}.log")),
                run.site.cluster.node(id)?.log()?,
            )?;
        }
        if let Err(error) = &outcome {
            report.add_note(format!("{error:#}"));
            report.inconclusive("the run has not reached its length".to_owned());
        }
        run.resources.check(report);
        heaps.describe(report);
        heaps.check(None, report);
        run.site.ask_doctor(report).await?;
        stop_users(&mut run.users, run.site.directory.path(), report).await?;
        for count in REQUIRED {
            report.require(count, 1);
        }
        Ok(())
    }
}

impl Run {
    /// Measures the processes during the faults.
    async fn measure(
        &mut self,
        heaps: &mut Heaps,
        kept: &Path,
        options: &Options,
        report: &mut Report,
    ) -> Result<()> {
        self.until_more_steps(1, report).await?;
        // The measurements begin when all users work.
        self.resources = Resources::default();
        let steady = |class: &str| -> Result<u32> {
            let mut found = self.site.processes_of(STEADY_GROUP, class)?;
            found.pop().with_context(|| format!("no {class} runs"))
        };
        let pids = [steady(DRIVER_CLASS)?, steady(EXECUTOR_CLASS)?];
        let faults = Box::pin(self.disturb(heaps.length, options, report));
        heaps.measure_during(pids, kept, faults).await
    }

    /// Injects one fault after the other, until the time is over. Each round has all kinds, in a random order.
    async fn disturb(
        &mut self,
        length: Duration,
        options: &Options,
        report: &mut Report,
    ) -> Result<()> {
        let (began, mut rng, mut round) = (Instant::now(), Rng::new(options.seed, 0), Vec::new());
        for turn in 0.. {
            let calm = Duration::from_secs(rng.below(options.pick(1, 120)));
            self.wait(calm.min(length.saturating_sub(began.elapsed())))
                .await?;
            if began.elapsed() >= length {
                break;
            }
            if round.is_empty() {
                round.extend(Fault::ALL);
            }
            let fault = round.swap_remove(usize::try_from(rng.below(round.len() as u64))?);
            self.site.announce(2 * turn + 1, &format!("{fault:?}"))?;
            self.inject(fault, &mut rng)
                .await
                .with_context(|| format!("{fault:?}"))?;
            report.add(format!("faults: {fault:?}"), 1);
            // The first of the two may have begun before the fault.
            self.until_more_steps(2, report)
                .await
                .with_context(|| format!("after {fault:?}"))?;
            // A leader has more connections than a follower. So the measured node needs the same role all the time.
            self.site.make_leader(STEADY_NODE).await?;
            self.site.announce(2 * turn + 2, "calm")?;
        }
        Ok(())
    }

    /// Waits for `time`, and samples the resource usage meanwhile.
    async fn wait(&mut self, time: Duration) -> Result<()> {
        let began = Instant::now();
        while began.elapsed() < time {
            self.resources.sample(&self.site)?;
            // The proxy would remember all of them.
            self.site.lake.store.proxy.take_requests();
            sleep_for(Duration::from_secs(1)).await;
        }
        Ok(())
    }

    /// The script prints a step whenever each of its users has succeeded again.
    async fn until_more_steps(&mut self, more: usize, report: &mut Report) -> Result<()> {
        let (began, wanted) = (Instant::now(), printed_steps(&self.users)?.len() + more);
        while printed_steps(&self.users)?.len() < wanted {
            ensure!(self.users.exited()?.is_none(), "{}", self.users.tail(40));
            if began.elapsed() > STEP_WITHIN {
                report.broken("a user cannot work until somebody acts");
                anyhow::bail!("{}", self.users.tail(40));
            }
            self.wait(Duration::from_secs(1)).await?;
        }
        Ok(())
    }
}

impl Site {
    async fn start() -> Result<Self> {
        let (spark, lake, certificates) = tokio::try_join!(
            Standalone::start(16, 16),
            Lake::start(),
            Certificates::new(&[])
        )?;
        let (spark, directory) = (spark.on_lake(&lake), tempfile::tempdir()?);
        let mut builder = spark
            .configure_cluster(Cluster::on(NOWHERE))
            .with_logins()
            .set("spark.catalog.metastore", lake.metastore.uri())
            .set("spark.catalog.warehouse", lake.metastore.warehouse());
        for (key, value) in SETTINGS {
            builder = builder.set(key, value);
        }
        for keys in ["signing-keys", "ticket-keys"] {
            builder = builder.set(
                &format!("libra.issuer.{keys}"),
                directory.path().join(keys).display(),
            );
        }
        let mut cluster = builder.prepare().await?;
        // Nessie needs a node's port. So the nodes get all that depends on Nessie as variables.
        let issuer = cluster
            .node(STEADY_NODE)?
            .api
            .base()
            .replace("http:", "https:");
        let nessie = Nessie::start(directory.path(), Some(&issuer)).await?;
        let catalogs = json!({"lake": {"identity": "user", "uri": nessie.client.uri}});
        let mut groups = json!({});
        for (group, max) in [(STEADY_GROUP, 1), (DISTURBED_GROUP, 2)] {
            let config = prepare_group(directory.path(), group, &lake, &nessie)?;
            groups[group] = json!({"sharing": "per-user", "min": 1, "max": max, "idle-minutes": 3, "config": config});
        }
        for id in cluster.ids() {
            let node = cluster.node_mut(id)?;
            for (name, file) in certificates.of_node(id) {
                node.set_env(name, Some(&file));
            }
            // Each node fetches the issuer's keys, as a catalog does.
            node.set_env("SSL_CERT_FILE", certificates.file("node-ca").to_str());
            node.set_env("LIBRA_ISSUER_URL", Some(&issuer));
            node.set_env("LIBRA_CATALOGS", Some(&catalogs.to_string()));
            node.set_env("LIBRA_SPARK_SERVER_GROUPS", Some(&groups.to_string()));
            node.api = node.api.with("https", certificates.client(None)?);
        }
        cluster.start_all()?;
        cluster.wait_ready().await?;
        let site = Self {
            cluster,
            spark,
            lake,
            _nessie: nessie,
            certificates,
            directory,
        };
        site.announce(0, "calm")?;
        Ok(site)
    }

    async fn start_users(&self, options: &Options, logs: &Path) -> Result<GroupProcess> {
        let (ca, mut tokens, mut nodes) =
            (self.certificates.file("node-ca"), json!({}), Vec::new());
        // The administrator comes last, because the first token of one ends the bootstrap token.
        for user in ["alice", "bob", "carol", "admins"] {
            let token = create_token(
                self.cluster.node(STEADY_NODE)?,
                ADMIN_TOKEN,
                user,
                Some(&ca),
            );
            tokens[user] = token.await?.into();
        }
        fs::write(
            self.directory.path().join("token"),
            tokens["admins"].as_str().context("no token")?,
        )?;
        for id in self.cluster.ids() {
            let node = self.cluster.node(id)?;
            let [connect, flight, thrift, livy] =
                [node.connect(), node.flight(), node.thrift(), node.livy()]
                    .map(|port| format!("127.0.0.1:{port}"));
            nodes.push(json!({
                "rest": node.api.base(), "connect": connect, "flight": flight, "thrift": thrift, "livy": livy,
            }));
        }
        let setup = json!({
            "seed": options.seed, "directory": self.directory.path(), "nodes": nodes, "tokens": tokens, "group": DISTURBED_GROUP,
        });
        let mut command = pyspark()?;
        command.arg(SCRIPT).arg(setup.to_string());
        command
            .env("SSL_CERT_FILE", &ca)
            .env("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", &ca);
        let log = logs.join("users.log");
        fs::write(&log, "")?;
        GroupProcess::start("users.py", command, &log)
    }

    /// Tells the users which phase has begun. In a phase with an even number, nothing may fail.
    fn announce(&self, phase: u32, name: &str) -> Result<()> {
        let unfinished = self.directory.path().join("phase.new");
        fs::write(&unfinished, format!("{phase} {name}"))?;
        Ok(fs::rename(unfinished, self.directory.path().join("phase"))?)
    }

    /// Runs `libra admin` as an administrator.
    async fn admin(&self, command: &[&str]) -> Result<CommandOutput> {
        let endpoint = format!("127.0.0.1:{}", self.cluster.node(STEADY_NODE)?.grpc());
        let [token, ca] = [
            self.directory.path().join("token"),
            self.certificates.file("node-ca"),
        ]
        .map(|it| it.display().to_string());
        let login = [
            "admin",
            "--endpoint",
            &endpoint,
            "--token-file",
            &token,
            "--ca",
            &ca,
        ];
        libra(&[&login[..], command].concat()).await
    }

    async fn make_leader(&self, node: u64) -> Result<()> {
        let transfer = ["nodes", "transfer", &node.to_string()];
        self.admin(&transfer).await?.expect(0)?;
        Ok(())
    }

    /// Runs `libra admin doctor`. Each problem fails the run, because an operator would have to fix it.
    async fn ask_doctor(&self, report: &mut Report) -> Result<()> {
        let printed = self.admin(&["doctor", "--output", "json"]).await?;
        let answer: serde_json::Value = serde_json::from_str(&printed.out).context(printed.err)?;
        for finding in answer["findings"].as_array().context("no findings")? {
            let text = format!("doctor: {}: {}", finding["severity"], finding["what"]);
            if finding["severity"] == "problem" {
                report.broken(text);
            } else {
                report.add_note(text);
            }
        }
        Ok(())
    }

    /// The processes of a server group whose command line has this class.
    fn processes_of(&self, group: &str, class: &str) -> Result<Vec<u32>> {
        jvms(
            &self.spark,
            &scratch_of(self.directory.path(), group),
            class,
        )
    }
}

/// Lets the users end their steps and check the tables, and adds their outcome to the report.
async fn stop_users(users: &mut GroupProcess, directory: &Path, report: &mut Report) -> Result<()> {
    fs::write(directory.join("stop"), "")?;
    users.ended(STEP_WITHIN).await?;
    add_outcome(&users.printed()?, report).with_context(|| users.tail(40))
}
