//! A Spark Standalone cluster with a master and a worker, for servers that Libra launches.
//!
//! **Invariant:** both listen on 127.0.0.1 only. Drivers and executors belong to the worker's
//! process group and end with it.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use libra_dev::programs::SUBMISSION_PORT_KEY;
use rustix::process::{Pid, kill_process};
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::cluster::ClusterBuilder;
use super::lake::Lake;
use super::libra::{LibraBuilder, ProcessOptions};
use super::ports::free_port;
use super::process::{GroupProcess, Signal};
use super::spark::{built_plugin, spark_in};
use super::variables::required;
use super::wait::until;

/// Environment variable that makes Spark's processes listen on 127.0.0.1 only.
const LOOPBACK: [&str; 2] = ["SPARK_LOCAL_IP", "127.0.0.1"];
const READY_WITHIN: Duration = Duration::from_secs(120);

/// An application as the master shows it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct MasterApplication {
    /// Spark's id.
    pub id: String,
    /// `libra <session>`.
    pub name: String,
    /// Cores that its executors have.
    pub cores: u32,
    /// MiB of each executor.
    #[serde(rename = "memoryperexecutor")]
    pub memory: u32,
    /// `RUNNING`, or `WAITING` for its first executor.
    pub state: String,
    /// Start time, in ms since the Unix epoch.
    #[serde(rename = "starttime")]
    pub started_ms: u64,
    /// Duration, in ms.
    #[serde(rename = "duration")]
    pub duration_ms: u64,
}

/// A driver as the master shows it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct MasterDriver {
    /// The master's id.
    pub id: String,
    /// `SUBMITTED` while it waits for a worker.
    pub state: String,
}

/// State of the cluster, as the master shows it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct MasterView {
    /// Number of workers.
    #[serde(rename = "aliveworkers")]
    pub workers: u32,
    /// Running applications.
    #[serde(rename = "activeapps")]
    pub applications: Vec<MasterApplication>,
    /// Applications whose driver has ended.
    #[serde(rename = "completedapps")]
    pub ended: Vec<MasterApplication>,
    /// Drivers that run or wait.
    #[serde(rename = "activedrivers")]
    pub drivers: Vec<MasterDriver>,
}

/// A master with one worker.
#[derive(Debug)]
pub struct Standalone {
    master: u16,
    web: u16,
    submissions: u16,
    worker: GroupProcess,
    _master: GroupProcess,
    home: PathBuf,
    _dir: TempDir,
    /// Spark's settings for the servers that coordinators launch here.
    conf: BTreeMap<String, String>,
}

impl Standalone {
    /// Starts a master, and a worker with `cores` (may be more than the machine has) and `memory`
    /// GiB.
    ///
    /// # Errors
    /// If `SPARK_HOME` is not set, or the worker does not register with the master in time.
    pub async fn start(cores: u32, memory: u32) -> Result<Self> {
        let home = PathBuf::from(required("SPARK_HOME")?);
        let dir = tempfile::tempdir()?;
        let (master, web, submissions) = (free_port()?, free_port()?, free_port()?);
        let (spark, directory) = (spark_in(&home), dir.path());
        let command = spark.master(directory, master, web, submissions);
        let own_master = GroupProcess::start("master", command, &directory.join("master.log"))?;
        let url = format!("spark://127.0.0.1:{master}");
        let command = spark.worker(directory, 0, &url, cores, u64::from(memory) << 10);
        let worker = GroupProcess::start("worker", command, &directory.join("worker.log"))?;
        let started = Self {
            master,
            web,
            submissions,
            worker,
            _master: own_master,
            home,
            _dir: dir,
            conf: Self::conf()
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
        };
        until("the master and its worker", READY_WITHIN, || async {
            Ok(started.view().await.is_ok_and(|view| view.workers == 1))
        })
        .await?;
        Ok(started)
    }

    /// Reads the state of the cluster from the master.
    ///
    /// # Errors
    /// If it does not answer.
    pub async fn view(&self) -> Result<MasterView> {
        let url = format!("http://127.0.0.1:{}/json/", self.web);
        let client = super::api::http_client_builder().build()?;
        Ok(client
            .get(url)
            .send()
            .await?
            .error_for_status()?
            .json()
            .await?)
    }

    /// `spark://host:port`.
    #[must_use]
    pub fn master(&self) -> String {
        format!("spark://127.0.0.1:{}", self.master)
    }

    /// Configuration of launched servers: two executors, little memory.
    #[must_use]
    pub fn conf() -> [(&'static str, &'static str); 3] {
        [
            ("spark.executor.instances", "2"),
            ("spark.executor.memory", "512m"),
            ("spark.driver.memory", "640m"),
        ]
    }

    /// Gives launched servers the object store and the table formats of `lake`.
    #[must_use]
    pub fn on_lake(mut self, lake: &Lake) -> Self {
        self.conf.extend(lake.spark_settings());
        for process in ["driver", "executor"] {
            self.conf
                .insert(format!("spark.{process}.extraClassPath"), lake.jars.clone());
            self.conf
                .insert(format!("spark.{process}.memory"), "1g".to_owned());
        }
        self
    }

    /// Spark's settings for applications that run here.
    pub(super) fn spark_conf(&self) -> Value {
        let mut conf = json!(self.conf);
        conf[SUBMISSION_PORT_KEY] = self.submissions.to_string().into();
        conf["spark.master.ui.port"] = self.web.to_string().into();
        conf
    }

    /// Settings of coordinators that launch a server here for each session.
    fn settings(&self) -> Vec<(&'static str, String)> {
        let mut settings = vec![
            ("libra.session.mode", "ISOLATED".to_owned()),
            ("spark.launch.master", self.master()),
            ("spark.launch.spark-home", self.home.display().to_string()),
            ("spark.launch.config", self.spark_conf().to_string()),
        ];
        settings.extend(built_plugin().map(|jar| ("spark.launch.jar", jar)));
        settings
    }

    /// The process group of the worker, its drivers and its executors.
    #[must_use]
    pub fn process_group(&self) -> u32 {
        self.worker.pid()
    }

    /// Port of the server that starts the drivers of batches.
    #[must_use]
    pub fn submission_port(&self) -> u16 {
        self.submissions
    }

    /// Lets coordinators reach the submission server through another port.
    #[must_use]
    pub fn submit_through(self, port: u16) -> Self {
        Self {
            submissions: port,
            ..self
        }
    }

    /// Configures three coordinators to launch a server here for each session.
    #[must_use]
    pub fn configure_cluster(&self, builder: ClusterBuilder) -> ClusterBuilder {
        let options = ProcessOptions {
            env: vec![LOOPBACK.map(str::to_owned).into()],
            ..ProcessOptions::default()
        };
        let nodes = (1..=3).fold(builder, |builder, id| {
            builder.process_options(id, options.clone())
        });
        let settings = self.settings().into_iter();
        settings.fold(nodes, |nodes, (key, value)| nodes.set(key, value))
    }

    /// Configures one coordinator to launch a server here for each session.
    #[must_use]
    pub fn configure_node(&self, builder: LibraBuilder) -> LibraBuilder {
        let [name, value] = LOOPBACK;
        let settings = self.settings().into_iter();
        settings.fold(builder.env(name, value), |libra, (key, value)| {
            libra.set(key, value)
        })
    }

    /// A `spark-submit` command for this cluster, without Libra.
    #[must_use]
    pub fn submit(&self) -> Command {
        let mut command = Command::new(self.home.join("bin/spark-submit"));
        let [name, value] = LOOPBACK;
        command
            .env("SPARK_HOME", &self.home)
            .env(name, value)
            .args(["--master", &self.master()]);
        command
    }

    /// Process ids of the drivers that run here, by application name.
    ///
    /// # Errors
    /// If the processes of this machine cannot be listed.
    pub fn drivers(&self) -> Result<BTreeMap<String, u32>> {
        const NAME: &str = "-Dspark.app.name=";
        let drivers = self.processes("DriverWrapper")?.into_iter();
        let named = drivers.filter_map(|(pid, command)| {
            let name = command.split('\0').find_map(|word| word.strip_prefix(NAME));
            Some((name?.to_owned(), pid))
        });
        Ok(named.collect())
    }

    /// Lists the process id and the batch of each driver. The list includes drivers that have replaced a killed one.
    ///
    /// # Errors
    /// If the processes of this machine cannot be listed.
    pub fn batch_drivers(&self) -> Result<Vec<(u32, String)>> {
        const CLASS: &str = "org.libra.spark.BatchDriver";
        let all = self.processes(CLASS)?;
        let is_java = |command: &str| {
            let program = command.split('\0').next();
            program.is_some_and(|program| program.ends_with("java"))
        };
        let drivers = all.into_iter().filter(|(_, command)| is_java(command));
        let batch_of = |command: &str| {
            let batch = command.split('\0').skip_while(|it| *it != CLASS).nth(1);
            batch.unwrap_or_default().to_owned()
        };
        Ok(drivers.map(|(pid, it)| (pid, batch_of(&it))).collect())
    }

    /// The processes of the worker whose command line contains `text`, each with its command line.
    ///
    /// # Errors
    /// If the processes of this machine cannot be listed.
    pub fn processes(&self, text: &str) -> Result<BTreeMap<u32, String>> {
        let mut found = BTreeMap::new();
        for entry in fs::read_dir("/proc")? {
            let entry = entry?;
            let pid = entry
                .file_name()
                .to_str()
                .and_then(|name| name.parse().ok());
            let Some(pid) = pid else {
                continue;
            };
            // The process may have ended meanwhile.
            let read = |file: &str| fs::read_to_string(entry.path().join(file)).unwrap_or_default();
            let group = read("stat")
                .rsplit(')')
                .next()
                .and_then(|rest| rest.split(' ').nth(3)?.parse().ok());
            let command = read("cmdline");
            if group == Some(self.process_group()) && command.contains(text) {
                found.insert(pid, command);
            }
        }
        Ok(found)
    }

    /// Kills the driver of a session with SIGKILL.
    ///
    /// # Errors
    /// If the session has no driver here.
    pub fn kill_driver(&self, session: &str) -> Result<()> {
        let drivers = self.drivers()?;
        let pid = drivers.get(&format!("libra {session}"));
        let pid = pid.with_context(|| format!("{session} has no driver among {drivers:?}"))?;
        Self::kill(*pid)
    }

    /// Kills a process with SIGKILL.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn kill(pid: u32) -> Result<()> {
        Self::signal(pid, Signal::KILL)
    }

    /// Sends a signal to a process.
    ///
    /// # Errors
    /// If the process has ended.
    pub fn signal(pid: u32, signal: Signal) -> Result<()> {
        let pid = Pid::from_raw(i32::try_from(pid)?).context("process 0")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Waits until there are no applications, drivers or driver processes.
    ///
    /// # Errors
    /// If something is left over after `limit`.
    pub async fn until_empty(&self, limit: Duration) -> Result<()> {
        let waited = until("the cluster to be empty", limit, || async {
            let view = self.view().await?;
            Ok(view.applications.is_empty()
                && view.drivers.is_empty()
                && self.drivers()?.is_empty())
        });
        let waited = waited.await;
        if waited.is_err() {
            let view = self.view().await?;
            return waited.with_context(|| format!("{view:?}, {:?}", self.drivers()));
        }
        waited
    }
}
