//! A server group on Spark Standalone grows, shrinks and loses servers while two users work through all ports.
//!
//! This file starts the processes. `main.py` has the steps, and can also be pointed at any other cluster.

use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use super::{Options, Scenario};
use crate::harness::{ADMIN_TOKEN, Catalog, Cluster, Libra, Standalone, pyspark, tokens_of_users};
use crate::report::Report;
use crate::scene::{NOWHERE, TIME_LIMIT};

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/src/scenarios/server_groups/main.py"
);
const WORKER_CORES: u32 = 32;
const STEPS: [&str; 9] = [
    "day",
    "spare",
    "replacement",
    "long-writes",
    "killed-driver",
    "cache",
    "bad-settings",
    "slow-start",
    "end",
];

/// Servers of a group come and go under six kinds of clients, and are replaced and killed (short: 0, 3, 0 and 1 servers).
#[derive(Debug, clap::Args)]
pub(super) struct ServerGroups {
    /// Runs only these steps.
    #[arg(long, value_delimiter = ',', value_parser = STEPS)]
    steps: Vec<String>,
    /// Keeps Delta tables on s3a, and checks privileges. Needs what `tests/lake.sh` installs.
    #[arg(long)]
    lake: bool,
}

/// A line that the script prints.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    Count(String, usize),
    Sample(String, f64),
    Broken(String),
}

impl Scenario for ServerGroups {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let (mut spark, catalog) = tokio::try_join!(
            Standalone::start(WORKER_CORES, 16),
            Catalog::start(self.lake)
        )?;
        if let Catalog::Lake(lake) = &catalog {
            spark = spark.on_lake(lake);
        }
        let metastore = catalog.metastore();
        let builder = Cluster::on(NOWHERE).nodes(options.pick(1, 3));
        let cluster = spark
            .configure_cluster(builder)
            .set("libra.session.mode", "SHARED")
            // The users' queries are small, and must still wait for a slot or a server.
            .set("libra.scheduler.express-slots", 0)
            .set("spark.server-groups.default.sharing", "per-user")
            .with_logins()
            .set("libra.authorization", if self.lake { "on" } else { "off" })
            .set("spark.catalog.metastore", metastore.uri())
            .set("spark.catalog.warehouse", metastore.warehouse())
            .start()
            .await?;
        let node = cluster.node(1)?;
        let mut steps: Vec<_> = self.steps.iter().map(String::as_str).collect();
        if steps.is_empty() {
            steps = options.pick(vec!["day", "end"], STEPS.into());
        }
        let mut python = script_for(node, ADMIN_TOKEN).await?;
        python.args(&steps);
        if self.lake {
            python.args(["--format=delta", "--authorization"]);
        } else {
            python.arg(format!("--warehouse={}", metastore.warehouse()));
        }
        let size = json!({"spark.cores.max": "2", "spark.executor.cores": "2", "spark.executor.instances": "1"});
        let mut script = python
            .arg(format!("--config={size}"))
            .arg(format!("--worker-cores={WORKER_CORES}"))
            .arg(format!("--worker-group={}", spark.process_group()))
            .stdout(Stdio::piped())
            .spawn()?;
        let mut lines = BufReader::new(script.stdout.take().context("no output")?).lines();
        while let Some(line) = lines.next_line().await? {
            match serde_json::from_str(&line).context(line)? {
                Line::Count(name, more) => report.add(name, more),
                Line::Sample(name, value) => report.sample(name, value),
                Line::Broken(what) => report.broken(what),
            }
        }
        ensure!(script.wait().await?.success(), "main.py has failed");
        report.require("steps", steps.len());
        if steps.last() == Some(&"end")
            && let Err(error) = spark.until_empty(TIME_LIMIT).await
        {
            report.broken(format!("a server is left behind: {error:#}"));
        }
        Ok(())
    }
}

/// The command that runs `main.py` with all ports of a node. The caller adds the steps.
///
/// # Errors
/// If Python is missing, or `admin_token` cannot create the tokens of the users.
pub async fn script_for(node: &Libra, admin_token: &str) -> Result<Command> {
    let mut python = Command::from(pyspark()?);
    python
        .arg(SCRIPT)
        .arg(format!("--rest={}", node.api.base()));
    for (name, port) in [
        ("connect", node.connect()),
        ("flight", node.flight()),
        ("thrift", node.thrift()),
        ("livy", node.livy()),
    ] {
        python.arg(format!("--{name}=127.0.0.1:{port}"));
    }
    python.env("TOKENS", tokens_of_users(node, admin_token).await?);
    python.kill_on_drop(true);
    Ok(python)
}
