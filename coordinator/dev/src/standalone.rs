//! A Spark Standalone cluster on this machine, in which Libra launches Spark servers.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use crate::install::Pyspark;
use crate::ports::{Ports, get};
use crate::server::Server;
use crate::settings::{ALL_WRITERS_USE_PLUGIN, Settings};
use crate::{POLL_INTERVAL, Stop, machine, say};

const MASTER: &str = "org.apache.spark.deploy.master.Master";
const WORKER: &str = "org.apache.spark.deploy.worker.Worker";
const MASTER_PORT: u16 = 7_077;
const UI_PORT: u16 = 8_180;
/// Port of the master's submission server, which starts the drivers of batches.
const SUBMISSION_PORT: u16 = 6_066;
const SUBMISSION_PORT_KEY: &str = "spark.master.rest.port";
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// Cores that the worker offers: enough for a driver and two executors for each of six sessions, or for the servers
/// of `--elastic`, a replacement and a batch. This may be more than the machine has, because these processes are
/// mostly idle.
const CORES: u32 = 19;
/// If this many bytes of memory are available, executors get 2 GB, as in deploy/docs/launcher.md. Otherwise they
/// get 512 MB.
const MUCH_MEMORY: u64 = 24_000_000_000;

/// A master and a worker.
pub(crate) struct Standalone {
    master: Server,
    worker: Server,
    port: u16,
    ui_port: u16,
    submission_port: u16,
    home: PathBuf,
    /// Environment variables that tell the coordinators where the catalog and Java are.
    variables: Vec<(&'static str, String)>,
}

impl Standalone {
    /// Starts master and worker, and waits until the worker is registered; `None` if `stop` is requested first.
    pub(crate) fn start(
        pyspark: &Pyspark,
        settings: &Settings,
        ports: &mut Ports,
        stop: &Stop,
    ) -> Result<Option<Self>> {
        let folder = settings.data_dir.join("standalone");
        // The applications of the last start are gone, so their files are useless.
        if folder.exists() {
            fs::remove_dir_all(&folder)?;
        }
        fs::create_dir_all(&folder)
            .with_context(|| format!("cannot write to {}", folder.display()))?;
        let port = ports.take(MASTER_PORT, "Spark's master");
        let ui_port = ports.take(UI_PORT, "the master's web page");
        let submission_port = ports.take(SUBMISSION_PORT, "the master's submission server");
        let memory = machine::available_memory().unwrap_or_default() >> 20;
        let worker_port = ports.take(0, "Spark's worker");
        let start = |name, class: &str, port: u16, log: &str, arguments: &[String]| {
            let mut command = Command::new(pyspark.home.join("bin/spark-class"));
            command
                .arg(class)
                .args(["--host", "127.0.0.1", "--port", &port.to_string()])
                .args(arguments)
                .current_dir(&folder)
                .env("SPARK_HOME", &pyspark.home)
                .envs(pyspark.java_variable())
                .env("SPARK_LOCAL_IP", "127.0.0.1")
                .env(
                    "SPARK_MASTER_OPTS",
                    format!("-D{SUBMISSION_PORT_KEY}={submission_port}"),
                )
                .env("PYSPARK_PYTHON", &pyspark.python)
                .env_remove("SPARK_CONF_DIR");
            Server::start(name, command, port, folder.join(log), &settings.data_dir)
        };
        let words = |pairs: &[(&str, String)]| -> Vec<String> {
            let pairs = pairs.iter();
            pairs
                .flat_map(|(name, value)| [(*name).to_owned(), value.clone()])
                .collect()
        };
        say("starting a Standalone cluster of Spark");
        let master = words(&[("--webui-port", ui_port.to_string())]);
        let mut worker = words(&[
            ("--webui-port", "0".to_owned()),
            ("--cores", CORES.to_string()),
            ("--memory", format!("{memory}m")),
            ("--work-dir", folder.join("work").display().to_string()),
        ]);
        worker.push(format!("spark://127.0.0.1:{port}"));
        let mut cluster = Self {
            master: start("Spark's master", MASTER, port, "master.log", &master)?,
            worker: start("Spark's worker", WORKER, worker_port, "worker.log", &worker)?,
            port,
            ui_port,
            submission_port,
            home: pyspark.home.clone(),
            variables: catalog(settings)
                .into_iter()
                .chain(pyspark.java_variable())
                .collect(),
        };
        let began = Instant::now();
        while !cluster.has_worker() {
            cluster.master.check()?;
            cluster.worker.check()?;
            if stop.is_requested() {
                cluster.stop();
                return Ok(None);
            }
            if began.elapsed() > START_TIMEOUT {
                let log = cluster.worker.log_end();
                bail!("the worker did not come to its master; {log}");
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
        Ok(Some(cluster))
    }

    /// Environment variables for the coordinators.
    pub(crate) fn environment(&self) -> Vec<(&'static str, String)> {
        let is_large = machine::available_memory().is_some_and(|bytes| bytes >= MUCH_MEMORY);
        let memory = if is_large { "2g" } else { "512m" };
        let conf = format!(
            r#"{{"spark.executor.instances": 2, "spark.executor.memory": {memory}, "spark.driver.memory": 700m, "{ALL_WRITERS_USE_PLUGIN}": true, "{SUBMISSION_PORT_KEY}": {}}}"#,
            self.submission_port
        );
        let mut variables = vec![
            (
                "LIBRA_SPARK_LAUNCH_MASTER",
                format!("spark://127.0.0.1:{}", self.port),
            ),
            (
                "LIBRA_SPARK_LAUNCH_SPARK_HOME",
                self.home.display().to_string(),
            ),
            ("LIBRA_SPARK_LAUNCH_CONFIG", conf),
            ("SPARK_LOCAL_IP", "127.0.0.1".to_owned()),
        ];
        variables.extend(self.variables.iter().cloned());
        variables
    }

    /// URL of the master's web UI.
    pub(crate) fn ui(&self) -> String {
        format!("http://127.0.0.1:{}", self.ui_port)
    }

    fn has_worker(&self) -> bool {
        get(&format!("127.0.0.1:{}", self.ui_port), "/json/")
            .is_ok_and(|answer| answer.contains("\"aliveworkers\" : 1"))
    }

    /// Starts master and worker again if they have ended.
    pub(crate) fn keep_running(&mut self) -> Result<()> {
        self.master.keep_running()?;
        self.worker.keep_running()
    }

    /// Stops master and worker, and with them all drivers and executors.
    pub(crate) fn stop(self) {
        self.worker.stop();
        self.master.stop();
    }
}

/// Environment variables that tell the coordinators where the catalog is, from `settings`.
pub(crate) fn catalog(settings: &Settings) -> Vec<(&'static str, String)> {
    let variables = [
        (
            "spark.hadoop.hive.metastore.uris",
            "LIBRA_SPARK_CATALOG_METASTORE",
        ),
        ("spark.sql.warehouse.dir", "LIBRA_SPARK_CATALOG_WAREHOUSE"),
    ];
    let value = |wanted: &str| {
        let mut all = settings.catalog.iter();
        all.find(|(key, _)| key == wanted)
            .map(|(_, value)| value.clone())
    };
    let variables = variables.into_iter();
    variables
        .filter_map(|(key, name)| Some((name, value(key)?)))
        .collect()
}
