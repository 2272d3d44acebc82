//! A Hive metastore from Spark's own jars: the catalog that several Spark servers share.

use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use tempfile::TempDir;

use super::cluster::ClusterBuilder;
use super::ports::free_port;
use super::process::GroupProcess;
use super::spark::built_plugin;
use super::spark::{JAVA_OPTIONS, SparkBuilder};
use super::variables::required;
use super::wait::until;

const CLASS: &str = "org.apache.hadoop.hive.metastore.HiveMetaStore";
/// 10 s on an idle machine with two cores.
const READY_WITHIN: Duration = Duration::from_secs(120);

/// A metastore that belongs to one test. Its tables survive a restart.
#[derive(Debug)]
pub struct Metastore {
    process: Option<GroupProcess>,
    port: u16,
    home: PathBuf,
    /// Empty for a local folder.
    warehouse: String,
    class_path: String,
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
    pub(super) async fn start_on(
        warehouse: &str,
        class_path: &str,
        settings: Vec<(String, String)>,
    ) -> Result<Self> {
        let mut metastore = Self {
            process: None,
            port: free_port()?,
            home: required("SPARK_HOME")?.into(),
            warehouse: warehouse.to_owned(),
            class_path: class_path.to_owned(),
            settings,
            dir: tempfile::tempdir()?,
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

    /// Starts it again, on the same port and with the same tables.
    ///
    /// # Errors
    /// If it does not answer within two minutes.
    pub async fn restart(&mut self) -> Result<()> {
        self.kill()?;
        let database = self.dir.path().join("metastore_db");
        let mut command = Command::new(self.home.join("bin/spark-class"));
        command
            .args([CLASS, "-p", &self.port.to_string()])
            .current_dir(self.dir.path())
            .env("SPARK_HOME", &self.home)
            .env("SPARK_DIST_CLASSPATH", &self.class_path)
            .env("JAVA_TOOL_OPTIONS", JAVA_OPTIONS);
        let url = format!(
            "jdbc:derby:;databaseName={};create=true",
            database.display()
        );
        for (key, value) in [
            ("javax.jdo.option.ConnectionURL", url.as_str()),
            ("datanucleus.schema.autoCreateAll", "true"),
            ("datanucleus.connectionPoolingType", "HikariCP"),
            ("hive.metastore.schema.verification", "false"),
            ("hive.metastore.warehouse.dir", &self.warehouse()),
            ("hive.async.log.enabled", "false"),
        ] {
            command.arg("--hiveconf").arg(format!("{key}={value}"));
        }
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

    /// The folder or URL of its tables.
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
        builder
            .with_plugin()
            .conf("spark.sql.catalogImplementation", "hive")
            .conf("spark.hadoop.hive.metastore.uris", &self.uri())
            .conf("spark.sql.warehouse.dir", &self.warehouse())
            .conf("spark.libra.allWritersUsePlugin", "true")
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
            .set("spark.launch.outlives-minutes", "0.5")
    }
}
