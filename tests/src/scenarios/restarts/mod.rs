//! A stream from files into Delta runs as a batch that restarts, while its processes and the coordinators are killed.
//!
//! Each input row must be in the table once, no program may meet its predecessor, and the log must have all attempts.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs};

use anyhow::{Context as _, Result};
use libra_api::{BatchState, Restart, SubmitBatchRequest};
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::batches::{ended, submit};
use super::steps::{kill_and_restart, pause};
use super::{Options, Scenario};
use crate::fault_loop::Client;
use crate::harness::{Cluster, ProcessOptions, until};
use crate::report::Report;
use crate::rng::Rng;
use crate::scene::NOWHERE;

const TIME_LIMIT: Duration = Duration::from_secs(600);
const EXAMPLE: &str = "../deploy/examples/streaming/ingest_orders.py";
const ROWS_PER_FILE: usize = 100;
const SETTINGS: [(&str, &str); 5] = [
    (
        "spark.sql.extensions",
        "io.delta.sql.DeltaSparkSessionExtension",
    ),
    (
        "spark.sql.catalog.spark_catalog",
        "org.apache.spark.sql.delta.catalog.DeltaCatalog",
    ),
    ("spark.databricks.delta.snapshotPartitions", "1"),
    ("spark.driver.extraJavaOptions", "-XX:TieredStopAtLevel=1"),
    ("spark.ui.enabled", "false"),
];

/// Kills the drivers and the coordinators of a stream from files into Delta: 20 kills (short: 5).
#[derive(Debug, clap::Args)]
pub(super) struct Restarts {}

impl Scenario for Restarts {
    async fn run(&self, options: &Options, report: &mut Report) -> Result<()> {
        let directory = tempfile::tempdir()?;
        let directory = directory.path();
        fs::create_dir(directory.join("input"))?;
        fs::write(directory.join("starts"), "")?;
        let mut cluster = start_cluster().await?;
        let api = cluster.api(1)?.clone();
        let example = Path::new(env!("CARGO_MANIFEST_DIR")).join(EXAMPLE);
        for (name, text) in [
            ("stream.py", include_str!("stream.py").to_owned()),
            ("ingest_orders.py", fs::read_to_string(example)?),
        ] {
            let upload = api.request(Method::PUT, &format!("files/{name}"));
            api.send(upload.body(text)).await?.expect(&[200, 201])?;
        }
        let request = SubmitBatchRequest {
            file: "libra:stream.py".to_owned(),
            py_files: vec!["libra:ingest_orders.py".to_owned()],
            args: vec![directory.display().to_string()],
            conf: SETTINGS
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            restart: Restart::OnFailure,
            ..SubmitBatchRequest::default()
        };
        let id = submit(&api, &request).await?.batch_id;
        let mut kills = Report::default();
        let fault = async |turn: usize, rng: &mut Rng| {
            kill(&mut cluster, directory, turn, rng, &mut kills).await
        };
        let mut source = [Source {
            directory,
            files: 0,
        }];
        options
            .fault_loop((5, 20), 1)
            .run(&mut source, fault, report)
            .await?;
        report.merge(kills);

        fs::write(directory.join("stop"), "")?;
        let batch = ended(&api, &id, TIME_LIMIT).await?;
        let log = api
            .get(&format!("batches/{id}/log"))
            .await?
            .expect(&[200])?
            .text();
        let (attempts, logged) = (
            batch.attempts as usize,
            log.matches("the program begins").count(),
        );
        if batch.state != BatchState::Succeeded
            || attempts != report.count("restarts") + 1
            || logged != attempts
        {
            report.broken(format!("the log has {logged} attempts of {batch:?}"));
        }
        if directory.join("overlap").exists() {
            report.broken("a program has begun before the end of its predecessor");
        }
        report.check_writes(serde_json::from_slice(&fs::read(
            directory.join("counts"),
        )?)?);
        Ok(())
    }
}

async fn start_cluster() -> Result<Cluster> {
    let variable = |name: &'static str| env::var(name).context(name);
    let parent = std::process::id().to_string();
    let own = [
        ("SPARK_LOCAL_IP", "127.0.0.1"),
        ("SPARK_LIBRA_PARENT", &parent),
    ];
    let options = ProcessOptions {
        env: own
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        ..ProcessOptions::default()
    };
    let mut cluster = Cluster::on(NOWHERE)
        .isolated(1)
        .set("libra.batches.master", "local[1]")
        .set("libra.batches.max-restart-pause-seconds", 2)
        .set("spark.launch.spark-home", variable("SPARK_HOME")?)
        .set(
            "spark.launch.config",
            serde_json::json!({"spark.driver.extraClassPath": variable("LIBRA_TEST_LAKE")?}),
        );
    if let Ok(jar) = variable("LIBRA_TEST_PLUGIN") {
        cluster = cluster.set("spark.launch.jar", jar);
    }
    (1..=3)
        .fold(cluster, |it, id| it.process_options(id, options.clone()))
        .start()
        .await
}

/// Injects one fault, and returns its name. If it ends the program, waits for the next one.
async fn kill(
    cluster: &mut Cluster,
    directory: &Path,
    turn: usize,
    rng: &mut Rng,
    report: &mut Report,
) -> Result<String> {
    let starts = || fs::read_to_string(directory.join("starts"));
    let before = starts()?;
    let pid = |index| Pid::from_raw(before.lines().last()?.split(' ').nth(index)?.parse().ok()?);
    let (driver, spark) = pid(0).zip(pid(1)).context("no program")?;
    let leader = cluster.leader().await?;
    // Rows are doubled most easily if Delta has a commit that the checkpoint lacks.
    let is_between_commits = || {
        let next =
            (0..u32::MAX).find(|it| !directory.join(format!("checkpoint/commits/{it}")).exists());
        next.is_some_and(|it| {
            directory
                .join(format!("table/_delta_log/{it:020}.json"))
                .exists()
        })
    };
    if rng.once_in(2) {
        until("a commit", TIME_LIMIT, || async {
            Ok(is_between_commits())
        })
        .await?;
    } else {
        pause(rng, 3_000).await;
    }
    let name = match turn % 5 {
        0 => kill_process(spark, Signal::KILL).map(|()| "kill of Spark's driver")?,
        1 => {
            kill_and_restart(cluster, leader, rng, 2_000).await?;
            return Ok("kill of the leader".to_owned());
        }
        2 => {
            kill_process(driver, Signal::KILL)?;
            return Ok("kill of Libra's driver, whose program goes on".to_owned());
        }
        3 => kill_process_group(driver, Signal::KILL).map(|()| "kill of all processes")?,
        _ => kill_process_group(driver, Signal::KILL)
            .map(|()| "kill of all processes and the leader")?,
    };
    let killed_at = Instant::now();
    report.add(
        "deaths between the commits of table and checkpoint",
        usize::from(is_between_commits()),
    );
    if turn % 5 == 4 {
        kill_and_restart(cluster, leader, rng, 2_000).await?;
    }
    until("the next attempt", TIME_LIMIT, || async {
        Ok(starts()? != before)
    })
    .await?;
    report.add("restarts", 1);
    report.sample(
        "seconds from a kill to the next program",
        killed_at.elapsed().as_secs_f64(),
    );
    Ok(name.to_owned())
}

/// Writes the input. Each file becomes one batch of the stream.
struct Source<'a> {
    directory: &'a Path,
    files: usize,
}

impl Client for Source<'_> {
    async fn step(&mut self, report: &mut Report) -> Result<()> {
        let (directory, file) = (self.directory, self.files);
        let rows: Vec<_> = (0..ROWS_PER_FILE)
            .map(|row| format!("{file}-{row}"))
            .collect();
        fs::write(directory.join("next"), rows.join(",9.99\n") + ",9.99")?;
        fs::rename(
            directory.join("next"),
            directory.join(format!("input/{file}")),
        )?;
        for row in rows {
            report.wrote(row, true);
        }
        self.files += 1;
        let commit = directory.join(format!("checkpoint/commits/{file}"));
        until("the stream to take a file", TIME_LIMIT, || async {
            Ok(commit.exists())
        })
        .await
    }
}
