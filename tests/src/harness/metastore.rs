//! A Hive metastore from Spark's own jars: the catalog that several Spark servers share.

use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use libra_dev::programs::catalog_conf;
use tempfile::TempDir;

use super::cluster::ClusterBuilder;
use super::ports::free_port;
use super::process::{GroupProcess, Signal};
use super::spark::{SparkBuilder, build_plugin, built_plugin, spark_in};
use super::variables::required;
use super::wait::until;

/// 10 s on an idle machine with two cores.
const READY_WITHIN: Duration = Duration::from_secs(120);

/// A metastore that belongs to one test. Its tables survive a restart.
#[derive(Debug)]
pub struct Metastore {
    process: Option<GroupProcess>,
    port: u16,
    home: PathBuf,
    /// Empty for a local directory.
    warehouse: String,
    class_path: PathBuf,
    settings: Vec<(String, String)>,
    dir: TempDir,
}

impl Metastore {
    /// Starts it and waits until it answers.
    ///
    /// # Errors
    /// If `SPARK_HOME` is not set, or it does not answer within two minutes.
    pub async fn start() -> Result<Self> {
        Self::start_on("", "", Vec::new()).await
    }

    /// Starts it with a warehouse on another file system, which needs this class path and these settings of Hadoop.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_on(
        warehouse: &str,
        class_path: &str,
        settings: Vec<(String, String)>,
    ) -> Result<Self> {
        let dir = tempfile::tempdir()?;
        let class_path = format!("{}:{class_path}", build_plugin(dir.path())?.display());
        let mut metastore = Self {
            process: None,
            port: free_port()?,
            home: required("SPARK_HOME")?.into(),
            warehouse: warehouse.to_owned(),
            class_path: class_path.trim_end_matches(':').into(),
            settings,
            dir,
        };
        metastore.restart().await?;
        Ok(metastore)
    }

    /// Kills it with SIGKILL.
    ///
    /// # Errors
    /// If the operating system refuses.
    pub fn kill(&mut self) -> Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill()?;
        }
        Ok(())
    }

    /// Sends a signal, such as SIGSTOP or SIGCONT.
    ///
    /// # Errors
    /// If it is not running.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let process = self.process.as_ref();
        process
            .context("the metastore does not run")?
            .signal(signal)
    }

    /// Starts it again, on the same port and with the same tables.
    ///
    /// # Errors
    /// If it does not answer within two minutes.
    pub async fn restart(&mut self) -> Result<()> {
        self.kill()?;
        let (spark, jars) = (spark_in(&self.home), Some(self.class_path.as_path()));
        let mut command = spark.metastore(self.dir.path(), self.port, &self.warehouse(), jars);
        for (key, value) in &self.settings {
            command.arg("--hiveconf").arg(format!("{key}={value}"));
        }
        let log = self.dir.path().join("metastore.log");
        self.process = Some(GroupProcess::start("the metastore", command, &log)?);
        let port = self.port;
        until("the metastore to answer", READY_WITHIN, || async move {
            Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok())
        })
        .await
    }

    /// Its address for clients.
    #[must_use]
    pub fn uri(&self) -> String {
        format!("thrift://127.0.0.1:{}", self.port)
    }

    /// The directory or URL of its tables.
    #[must_use]
    pub fn warehouse(&self) -> String {
        match self.warehouse.as_str() {
            "" => self.dir.path().join("warehouse").display().to_string(),
            url => url.to_owned(),
        }
    }

    /// A Spark server with Libra's plug-in that has its tables here.
    #[must_use]
    pub fn spark(&self, builder: SparkBuilder) -> SparkBuilder {
        catalog_conf(self.uri(), self.warehouse())
            .iter()
            .fold(builder, |spark, (key, value)| spark.conf(key, value))
            .with_plugin()
            // Spark's default. Other test servers do not keep the files of tables.
            .conf("spark.sql.filesourceTableRelationCacheSize", "1000")
    }

    /// Configures coordinators to launch a server on this machine for each session. The servers have their
    /// tables here.
    #[must_use]
    pub fn configure_exclusive_servers(&self, builder: ClusterBuilder) -> ClusterBuilder {
        let builder = match built_plugin() {
            Some(jar) => builder.set("spark.launch.jar", jar),
            None => builder,
        };
        builder
            .set("spark.catalog.metastore", self.uri())
            .set("spark.catalog.warehouse", self.warehouse())
            .set("spark.launch.master", "local[2]")
            .set("spark.launch.spark-home", self.home.display())
            // Servers outlive a killed coordinator, but must not outlive the test for long.
            .set("spark.launch.orphan-timeout-minutes", "0.5")
    }
}
