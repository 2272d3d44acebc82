//! `libra-bench start`: from the launch of a Spark server to its first answers, with and without the class archive.
//!
//! The servers run in local mode, with the plug-in and a shared metastore. No cluster manager takes part.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use libra_actors::ports::ResultPart;
use libra_actors::spark::{Body, Client, ClientOptions, ServerAddress, SparkSession};
use uuid::Uuid;

use super::process::cpu_seconds;
use super::report::{Goal, Report};
use libra_tests::figures::median;
use libra_tests::harness::{Metastore, SparkServer, build_plugin};

const PLAIN: &str = "plain";
const ARCHIVE: &str = "with the archive";
const WARM: &str = "with the archive and a warm-up";
const FIRST_ANSWER: &str = "launch to SELECT 1";
const FIRST_TABLE: &str = "first query on a table";
const CLOCKS: [&str; 2] = ["time", "processor time"];

/// How much is measured.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// How often each kind of server starts.
    #[arg(long, default_value_t = 3)]
    pub turns: usize,
    /// Keeps the archive in this directory for the next run [default: a temporary directory]
    #[arg(long)]
    pub cache: Option<PathBuf>,
}

/// Runs the benchmark with the Spark of `SPARK_HOME`. Needs a JDK for the plug-in.
///
/// # Errors
/// If the archive cannot be made, a server does not start, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("start")?;
    let directory = tempfile::tempdir()?;
    // The archive's Java knows the plug-in by this name.
    let plugin = directory.path().join("libra-spark.jar");
    std::fs::copy(build_plugin(directory.path())?, &plugin)?;
    let java = make_archive(
        &plugin,
        options.cache.as_deref().unwrap_or(directory.path()),
    )?;
    let metastore = Metastore::start().await?;
    let builder = |side| {
        let spark = metastore
            .spark(SparkServer::builder())
            .with_plugin_jar(&plugin);
        if side == PLAIN {
            spark
        } else {
            spark.java_home(&java)
        }
    };
    let writer = builder(ARCHIVE).start().await?;
    let create =
        "CREATE TABLE sales USING parquet AS SELECT id, string(id % 7) AS shop FROM range(1000)";
    let (_, session) = connect(&writer).await?;
    execute(&session, create).await?;
    drop(writer);
    for _ in 0..options.turns {
        for side in [PLAIN, ARCHIVE, WARM] {
            let launched = Instant::now();
            let server = builder(side).start().await?;
            for (step, seconds) in first_answers(&server, launched, side == WARM).await? {
                for (clock, seconds) in CLOCKS.into_iter().zip(seconds) {
                    report.row(&format!("{step}, {clock}"), side, seconds, "s");
                }
            }
        }
    }
    for (step, side) in [
        (FIRST_ANSWER, ARCHIVE),
        (FIRST_TABLE, ARCHIVE),
        (FIRST_TABLE, WARM),
    ] {
        for clock in CLOCKS {
            let measure = format!("{step}, {clock}");
            let ratio =
                median(&report.values(&measure, side)) / median(&report.values(&measure, PLAIN));
            let name = format!("{measure}: {side} / {PLAIN}");
            if step == FIRST_ANSWER {
                report.check(name, ratio, "", Goal::AtMost(0.7));
            } else {
                report.figure(name, ratio, "");
            }
        }
    }
    report.end()
}

/// Returns the seconds of each step on both [`CLOCKS`].
async fn first_answers(
    server: &SparkServer,
    launched: Instant,
    warms_up: bool,
) -> Result<[(&'static str, [f64; 2]); 2]> {
    let pid = server.pid().context("Spark does not run")?;
    let clocks = || anyhow::Ok([launched.elapsed().as_secs_f64(), cpu_seconds(pid)?]);
    let (client, session) = connect(server).await?;
    execute(&session, "SELECT 1").await?;
    let answered = clocks()?;
    if warms_up {
        client.warm_up(1).await?;
    }
    let before = clocks()?;
    execute(
        &session,
        "SELECT shop, sum(id) FROM sales WHERE id > 5 GROUP BY shop",
    )
    .await?;
    let after = clocks()?;
    Ok([
        (FIRST_ANSWER, answered),
        (FIRST_TABLE, [after[0] - before[0], after[1] - before[1]]),
    ])
}

/// Opens a session directly on Spark.
async fn connect(server: &SparkServer) -> Result<(Client, SparkSession)> {
    let address = ServerAddress::parse(&server.address())?;
    let client = Client::new(&address, ClientOptions::default())?;
    let id = Uuid::new_v4().to_string();
    let incarnation = client.open(&id, &BTreeMap::new()).await?;
    let session = client.session(&incarnation);
    Ok((client, session))
}

/// Runs a statement and reads its whole result.
async fn execute(session: &SparkSession, sql: &str) -> Result<()> {
    let operation = Uuid::new_v4().to_string();
    let mut stream = session.execute(&operation, sql, "").await?;
    let mut last = None;
    loop {
        match stream.next().await? {
            Some(it) if matches!(it.body, Body::Result(ResultPart::Complete)) => return Ok(()),
            Some(it) => last = Some(it.response_id),
            // Spark ends every stream after some time.
            None => stream = session.reattach(&operation, last.as_deref()).await?,
        }
    }
}

/// Returns the `JAVA_HOME` that uses the archive.
fn make_archive(plugin: &Path, directory: &Path) -> Result<PathBuf> {
    let script = include_str!("../../../../deploy/spark/class_archive.py");
    let spark = std::env::var_os("SPARK_HOME").context("SPARK_HOME is not set")?;
    let output = Command::new("python3")
        .args(["-c", script])
        .arg(spark)
        .args([plugin, directory])
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim_end().into())
}
