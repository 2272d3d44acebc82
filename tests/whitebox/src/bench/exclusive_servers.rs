//! `libra-bench exclusive-servers`: measures the first response of a session with its own Spark
//! server, compared with Spark without Libra.
//!
//! **Invariant:** both sides launch the same driver and executors in the same cluster, in turns.
//! The processes of one side have ended before the other side begins.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::report::{Goal, Report};
use super::sides::Direct;
use libra_tests::figures::median;
use libra_tests::harness::{Api, Libra, LibraBuilder, Standalone, State, Submit, free_port, until};

const LIBRA: &str = "libra";
const SPARK: &str = "spark";
const FIRST: &str = "first answer, cold";
const SPARE: &str = "first answer, spare";
/// Maximum time that Libra adds to Spark's own time, in seconds.
const MAX_ADDED_SECONDS: Goal = Goal::AtMost(1.0);
/// Maximum time of the first response from a spare server, in seconds.
const MAX_SPARE_SECONDS: Goal = Goal::AtMost(1.0);
const TIME_LIMIT: Duration = Duration::from_secs(300);
/// Main class of the side without Libra. Spark refuses to run its own server class on a worker.
const PLAIN_SOURCE: &str =
    "public class Plain { public static void main(String[] a) throws Exception {
    org.apache.spark.sql.connect.service.SparkConnectServer.main(a); } }";
const DRIVER_JAVA: &str =
    "--add-opens=java.base/java.nio=ALL-UNNAMED --add-opens=java.base/sun.nio.ch=ALL-UNNAMED";
const EXECUTOR_OPTIONS: &str = "spark.executor.extraJavaOptions";
const EXECUTOR_JAVA: &str = "-XX:+UseSerialGC";

#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// Launches of each side.
    #[arg(long, default_value_t = 3)]
    pub turns: usize,
    /// How many sessions take a spare server, one after the other, in each turn.
    #[arg(long, default_value_t = 3)]
    pub spare: usize,
}

/// Runs the benchmark. Needs `SPARK_HOME` and a JDK.
///
/// # Errors
/// If a process does not start, or a statement fails.
pub async fn run(options: &Options) -> Result<Report> {
    let mut report = Report::begin("exclusive-servers")?;
    let cluster = Standalone::start(16, 16).await?;
    let folder = tempfile::tempdir()?;
    let plain = build_plain(folder.path())?;
    let libra = coordinator(&cluster).start().await?;
    for turn in 0..options.turns {
        for n in 0..2 {
            let (side, took) = if (n + turn) % 2 == 0 {
                (SPARK, direct(&cluster, &plain).await?)
            } else {
                (
                    LIBRA,
                    first_answer(&libra.api, &format!("cold-{turn}")).await?,
                )
            };
            report.row(FIRST, turn, side, took.as_secs_f64(), "s");
            libra.api.close_sessions().await?;
            cluster.until_empty(TIME_LIMIT).await?;
        }
    }
    let (spark, own) = (report.values(FIRST, SPARK), report.values(FIRST, LIBRA));
    report.figure("Spark itself, median", median(&spark), "s");
    report.figure("cold session, median", median(&own), "s");
    report.judge(
        "added to Spark itself",
        median(&own) - median(&spark),
        "s",
        MAX_ADDED_SECONDS,
    );
    drop(libra);

    let libra = coordinator(&cluster);
    let libra = libra
        .set("spark.server-groups.default.spare", options.spare)
        .start()
        .await?;
    for turn in 0..options.turns {
        until_spares_are_ready(&libra.api, options.spare).await?;
        for n in 0..options.spare {
            let took = first_answer(&libra.api, &format!("ready-{turn}-{n}")).await?;
            report.row(SPARE, turn, LIBRA, took.as_secs_f64(), "s");
        }
        libra.api.close_sessions().await?;
    }
    report.judge(
        "first answer from a spare, median",
        median(&report.values(SPARE, LIBRA)),
        "s",
        MAX_SPARE_SECONDS,
    );
    report.end()
}

/// Options of a coordinator that launches servers. Executors use the full compiler as in
/// production, unlike the short-lived ones of the tests.
fn coordinator(cluster: &Standalone) -> LibraBuilder {
    let own = Libra::on("sc://127.0.0.1:1");
    let executors = format!("spark.launch.config.{EXECUTOR_OPTIONS}");
    cluster.configure_node(own).set(&executors, EXECUTOR_JAVA)
}

async fn first_answer(api: &Api, session: &str) -> Result<Duration> {
    let began = Instant::now();
    let ended = api
        .run(session, &Submit::sql("SELECT 1"), TIME_LIMIT)
        .await?;
    ensure!(ended.state == State::Succeeded, "{:?}", ended.error);
    Ok(began.elapsed())
}

/// Waits until `wanted` spare servers have run their first statements.
async fn until_spares_are_ready(api: &Api, wanted: usize) -> Result<()> {
    until("spare servers to be ready", TIME_LIMIT, || async {
        let health: serde_json::Value = api.get("/actuator/health").await?.json(&[200])?;
        let ready = health["components"]["spark"]["details"]["sparesReady"].as_u64();
        Ok(ready >= Some(wanted as u64))
    })
    .await
}

fn build_plain(folder: &Path) -> Result<PathBuf> {
    let home = PathBuf::from(std::env::var("SPARK_HOME").context("SPARK_HOME is not set")?);
    let (source, jar) = (folder.join("Plain.java"), folder.join("plain.jar"));
    std::fs::write(&source, PLAIN_SOURCE)?;
    let mut compile = Command::new("javac");
    compile
        .arg("-cp")
        .arg(home.join("jars/*"))
        .arg("-d")
        .arg(folder)
        .arg(&source);
    let mut pack = Command::new("jar");
    pack.args(["--create", "--file"])
        .arg(&jar)
        .arg("-C")
        .arg(folder)
        .arg("Plain.class");
    for mut command in [compile, pack] {
        ensure!(command.status()?.success(), "{command:?} failed");
    }
    Ok(jar)
}

/// Launches the same server without Libra, and measures the time to its first response.
async fn direct(cluster: &Standalone, jar: &Path) -> Result<Duration> {
    let port = free_port()?;
    let mut submit = cluster.submit();
    submit
        .args([
            "--deploy-mode",
            "cluster",
            "--class",
            "Plain",
            "--name",
            "libra plain",
        ])
        .args(["--conf", &format!("spark.connect.grpc.binding.port={port}")])
        .args(["--conf", "spark.connect.grpc.binding.address=127.0.0.1"])
        .args([
            "--conf",
            "spark.cores.max=2",
            "--conf",
            "spark.executor.cores=1",
        ]);
    for (key, value) in Standalone::conf() {
        let value = match key {
            "spark.driver.extraJavaOptions" => format!("{DRIVER_JAVA} {value}"),
            EXECUTOR_OPTIONS => EXECUTOR_JAVA.to_owned(),
            _ => value.to_owned(),
        };
        submit.args(["--conf", &format!("{key}={value}")]);
    }
    let began = Instant::now();
    let mut submitting = submit.arg(format!("file:{}", jar.display())).spawn()?;
    let address = format!("sc://127.0.0.1:{port}");
    until("Spark itself to answer", TIME_LIMIT, || async {
        let Ok(spark) = Direct::open(&address).await else {
            return Ok(false);
        };
        Ok(spark.run("SELECT 1").await.is_ok())
    })
    .await?;
    let took = began.elapsed();
    submitting.wait()?;
    cluster.kill_driver("plain")?;
    Ok(took)
}
