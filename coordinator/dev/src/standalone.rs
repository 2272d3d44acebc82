//! A Spark Standalone cluster on this machine, in which Libra launches Spark servers.

use std::fs;

use anyhow::{Context as _, Result};

use crate::install::remove;
use crate::ports::{Ports, get};
use crate::programs::{Pyspark, SUBMISSION_PORT_KEY};
use crate::server::Server;
use crate::settings::Settings;
use crate::{Stop, drivers, lake, machine, say};

const MASTER_PORT: u16 = 7_077;
const UI_PORT: u16 = 8_180;
/// Port of the master's submission server, which starts the drivers of batches.
const SUBMISSION_PORT: u16 = 6_066;
/// Cores that the worker offers: enough for a driver and two executors for each of six sessions, or for the servers
/// of `--elastic`, a replacement and a batch. This may be more than the machine has, because these processes are
/// mostly idle.
const CORES: u32 = 19;
/// If this many bytes of memory are available, executors get 2 GB, as in deploy/docs/launcher.md. Otherwise they
/// get 512 MB.
const MUCH_MEMORY: u64 = 24_000_000_000;

/// A master and a worker.
pub(crate) struct Standalone {
    /// Comes first, so that its drivers and executors end before the master.
    worker: Server,
    master: Server,
    ui_port: u16,
    pub(crate) variables: drivers::Variables,
}

impl Standalone {
    /// Starts master and worker, and waits until the worker is registered.
    pub(crate) fn start(
        pyspark: &Pyspark,
        settings: &Settings,
        ports: &mut Ports,
        stop: &Stop,
    ) -> Result<Self> {
        let directory = settings.data_dir.join("standalone");
        // The servers of the last start are gone, so their files are useless.
        remove(&directory)?;
        fs::create_dir_all(&directory)
            .with_context(|| format!("cannot write to {}", directory.display()))?;
        let port = ports.take(MASTER_PORT, "Spark's master");
        let ui_port = ports.take(UI_PORT, "the master's web page");
        let submission_port = ports.take(SUBMISSION_PORT, "the master's submission server");
        let memory = machine::available_memory().unwrap_or_default() >> 20;
        let worker_port = ports.take(0, "Spark's worker");
        let url = format!("spark://127.0.0.1:{port}");
        let start = |name, command, port, log: &str| {
            Server::start(name, command, port, directory.join(log), &settings.data_dir)
        };
        say("starting a Standalone cluster of Spark");
        let master = pyspark.master(&directory, port, ui_port, submission_port);
        let mut master = start("Spark's master", master, port, "master.log")?;
        let worker = pyspark.worker(&directory, worker_port, &url, CORES, memory);
        let mut worker = start("Spark's worker", worker, worker_port, "worker.log")?;
        worker.until_ready(stop, |_| master.check().map(|()| has_worker(ui_port)))?;
        let mut conf = driver_conf(submission_port);
        if let Some(((key, value), conf)) = lake::kill_timeout(pyspark).zip(conf.as_object_mut()) {
            conf.insert(key.to_owned(), value.into());
        }
        let mut variables = drivers::variables(pyspark, settings, conf);
        variables.push(("LIBRA_SPARK_LAUNCH_MASTER", url));
        Ok(Self {
            worker,
            master,
            ui_port,
            variables,
        })
    }

    /// URL of the master's web UI.
    pub(crate) fn ui(&self) -> String {
        format!("http://127.0.0.1:{}", self.ui_port)
    }

    /// Starts master and worker again if they have ended.
    pub(crate) fn keep_running(&mut self) -> Result<()> {
        self.master.keep_running()?;
        self.worker.keep_running()
    }
}

fn has_worker(ui_port: u16) -> bool {
    get(&format!("127.0.0.1:{ui_port}"), "/json/")
        .is_ok_and(|answer| answer.contains("\"aliveworkers\" : 1"))
}

fn driver_conf(submission_port: u16) -> serde_json::Value {
    let is_large = machine::available_memory().is_some_and(|bytes| bytes >= MUCH_MEMORY);
    serde_json::json!({
        "spark.executor.instances": "2",
        "spark.executor.memory": if is_large { "2g" } else { "512m" },
        "spark.driver.memory": "700m",
        SUBMISSION_PORT_KEY: submission_port.to_string(),
    })
}
