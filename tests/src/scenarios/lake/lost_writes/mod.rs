//! Writes whose Spark server is killed or paused. The store holds each write at its own step, so many share one fault.
//!
//! This file starts the processes, and controls them and the store's proxy for `main.py`. That script draws the writes and
//! injects the faults. `attacks.py` has the fixed cases, `contention.py` runs concurrent MERGEs, and `writes.py` has
//! their helpers.

use std::collections::{BTreeMap, VecDeque};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use axum::routing::post;
use axum::{Json, Router};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use super::cancels::writes_rows;
use super::site::{Site, User, Write, publishes};
use crate::harness::{GroupProcess, HeldRequest, Lake, Libra, SparkServer, Yarn, pyspark};
use crate::report::Report;
use crate::scenarios::steps::add_outcome;
use crate::scenarios::{Options, Scenario};
use crate::scene::succeeded;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/scenarios/lake/lost_writes/main.py"
);
const TIME_LIMIT: Duration = Duration::from_hours(3);
const SPARK_SETTINGS: &[(&str, &str)] = &[
    ("spark.libra.lateRequestSeconds", "30"),
    // Each held task takes a slot.
    ("spark.master", "local[128]"),
    ("spark.default.parallelism", "2"),
    ("spark.driver.memory", "3g"),
    ("spark.buffer.pageSize", "1m"),
    // For tables of a few rows, these cost more than they save.
    ("spark.sql.adaptive.enabled", "false"),
    ("spark.sql.codegen.wholeStage", "false"),
    ("spark.sql.codegen.factoryMode", "NO_CODEGEN"),
    ("spark.sql.ui.explainMode", "simple"),
    // After a longer pause, a local Spark gives up its own executor, and exits ten minutes later.
    ("spark.network.timeout", "1h"),
    // A client must not give up a request that is held.
    ("spark.hadoop.fs.s3a.connection.timeout", "15m"),
    ("spark.hadoop.fs.s3a.connection.request.timeout", "15m"),
    (
        "spark.sql.catalog.ice.rest.client.socket-timeout-ms",
        "900000",
    ),
    // Iceberg's writes share one pool of threads.
    (
        "spark.driver.defaultJavaOptions",
        "-Diceberg.worker.num-threads=32",
    ),
];
/// Kills the process whose id the script has put beside it. Without that file it fails, which confirms no termination.
const FENCE_COMMAND: &str = "#!/bin/sh\n[ \"$1\" = 127.0.0.1 ] && kill -9 \"$(cat \"$0.pid\")\"\n";

/// Spark is killed or paused during writes to Parquet, Delta and Iceberg on s3a: 300 writes (short: 30), and fixed attacks.
#[derive(Debug, clap::Args)]
pub(in crate::scenarios) struct LostWrites {
    /// Only the cases whose name matches this regular expression, such as `attack_15` or `random_write delta`.
    #[arg(long, default_value = "")]
    only: String,
    /// Switches a safety of the coordinators off: `write-gate` or `commit-barrier`. The run must then fail.
    #[arg(long, env = "SAFETY_OFF")]
    safety_off: Option<String>,
    /// Leaves out the case of Delta on HDFS, which needs `LIBRA_TEST_HADOOP`.
    #[arg(long)]
    without_hdfs: bool,
}

/// What the script can ask for.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Call {
    /// An id, and patterns that requests must match one after the other. Holds the request that matches the last one.
    Hold(u64, VecDeque<String>),
    /// The ids of the holds that have a request.
    Held,
    Deliver(u64),
    Discard(u64),
    TakeRequests,
    ServerPid(usize),
    RestartServer(usize),
    Leader,
    RestartNode(u64),
    StartHdfs,
    Admin(String),
}

struct Controls {
    site: Site,
    holds: BTreeMap<u64, oneshot::Receiver<HeldRequest>>,
    hdfs: Option<Yarn>,
}

impl Controls {
    async fn answer(&mut self, call: Call) -> Result<Value> {
        let (site, holds) = (&mut self.site, &mut self.holds);
        let mut take = |id| holds.remove(&id)?.try_recv().ok();
        Ok(match call {
            Call::Hold(id, mut patterns) => {
                let hold = site
                    .lake
                    .store
                    .proxy
                    .hold_without_time_limit(move |request| {
                        if patterns.front().is_some_and(|it| matches(request, it)) {
                            patterns.pop_front();
                        }
                        patterns.is_empty()
                    });
                holds.insert(id, hold);
                Value::Null
            }
            Call::Held => holds
                .iter()
                .filter(|it| !it.1.is_empty())
                .map(|it| *it.0)
                .collect(),
            Call::Deliver(id) => match take(id) {
                Some(request) => json!(request.deliver().await),
                None => Value::Null,
            },
            Call::Discard(id) => json!(take(id).map(HeldRequest::discard)),
            Call::TakeRequests => json!(site.lake.store.proxy.take_requests()),
            Call::ServerPid(server) => json!(site.servers[server].pid()),
            Call::RestartServer(server) => json!(site.servers[server].restart().await?),
            Call::Leader => json!(site.cluster.leader().await?),
            Call::RestartNode(id) => json!(site.cluster.restart(id).await?),
            Call::StartHdfs => json!(self.hdfs.insert(Yarn::start_only_hdfs().await?).hdfs_urls()),
            Call::Admin(line) => json!(site.admin(&line).await?.expect(0)?.out),
        })
    }
}

/// Whether a request contains each word of the pattern, but no word that is marked with `!`. `$` is the request's end.
fn matches(request: &str, pattern: &str) -> bool {
    let request = format!("{request}$");
    let mut words = pattern.split(' ');
    words.all(|it| request.contains(it.trim_start_matches('!')) != it.starts_with('!'))
}

impl Scenario for LostWrites {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let fence = directory.path().join("fence");
        fs::write(&fence, FENCE_COMMAND)?;
        fs::set_permissions(&fence, Permissions::from_mode(0o700))?;
        let settings = [
            ("libra.scheduler.slots", "128"),
            ("spark.fence-command", &fence.to_string_lossy()),
        ];
        let site = Site::start(SPARK_SETTINGS, &settings, self.safety_off.as_deref()).await?;

        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut nodes = Vec::new();
        for id in site.cluster.ids() {
            let node = site.cluster.node(id)?;
            nodes.push(json!({"rest": node.api.base(), "connect": node.connect()}));
        }
        let count = options.count(30, 300);
        let setup = json!({
            "seed": options.seed, "count": count, "short": options.short, "only": self.only, "fence": fence, "nodes": nodes, "hdfs": !self.without_hdfs,
            "controls": listener.local_addr()?, "servers": site.servers.each_ref().map(SparkServer::address),
        });
        let mut command = pyspark()?;
        command.arg(SCRIPT).arg(setup.to_string());
        let logs = options.report.as_deref().unwrap_or(directory.path());
        fs::create_dir_all(logs)?;
        let mut script = GroupProcess::start("main.py", command, &logs.join("lost-writes.log"))?;
        let mut controls = Controls {
            site,
            holds: BTreeMap::new(),
            hdfs: None,
        };
        tokio::select! {
            status = script.ended(TIME_LIMIT) => ensure!(status?.success(), "{}", script.tail(60)),
            failed = Box::pin(serve(listener, &mut controls)) => failed?,
        }
        add_outcome(&script.printed()?, report)?;
        report.require("cases that passed", 1);
        if self.only.is_empty() {
            report.require("random writes that lost their server", count);
        }
        Ok(())
    }
}

/// Answers the script's calls, one at a time.
async fn serve(listener: TcpListener, controls: &mut Controls) -> Result<()> {
    let (sender, mut calls) = mpsc::channel(1);
    let forward = move |Json(call): Json<Call>| async move {
        let (reply, answer) = oneshot::channel::<Result<Value, String>>();
        let _ = sender.send((call, reply)).await;
        Json(answer.await.ok())
    };
    tokio::spawn(axum::serve(listener, Router::new().route("/", post(forward))).into_future());
    loop {
        let (call, reply) = calls.recv().await.context("the controls have stopped")?;
        let _ = reply.send(controls.answer(call).await.map_err(|it| format!("{it:#}")));
    }
}

/// The shortest form, for one server: kills it during one commit to each of these tables of Delta or Iceberg.
///
/// # Errors
/// If a commit is not recovered, or a write runs again.
pub async fn recover_commits(
    lake: &Lake,
    spark: &mut SparkServer,
    node: &Libra,
    tables: &[String],
) -> Result<()> {
    let (user, proxy) = (User::of(node, "ann"), &lake.store.proxy);
    let (mut jobs, mut commits) = (Vec::new(), Vec::new());
    for table in tables {
        let commit =
            proxy.hold(|it| publishes(it, "delta") || matches(it, "POST /tables/ !/metrics"));
        jobs.push(user.begin(&Write::Insert.sql(table, 99)).await?);
        commits.push(commit.await?);
    }
    spark.kill()?;
    for commit in commits {
        let status = commit.deliver().await;
        ensure!(status.as_deref() == Some("200"), "a commit got {status:?}");
    }
    proxy.take_requests();
    spark.restart().await?;
    for job in jobs {
        let ended = user.ended(&job).await?;
        succeeded(&ended)?;
        ensure!(ended.recovered == Some(true), "{ended:?}");
    }
    let requests = proxy.take_requests();
    ensure!(!requests.iter().any(|it| writes_rows(it)), "{requests:?}");
    Ok(())
}
