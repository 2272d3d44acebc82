//! A real YARN with one node, and a real HDFS for the files that Spark sends to executors.
//!
//! **Invariant:** all servers listen on 127.0.0.1 only.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::cluster::ClusterBuilder;
use super::libra::ProcessOptions;
use super::ports::free_port;
use super::process::GroupProcess;
use super::spark::built_plugin;
use super::standalone::Standalone;
use super::variables::required;
use super::wait::until;

const NAME_NODE: &str = "org.apache.hadoop.hdfs.server.namenode.NameNode";
const SERVERS: [&str; 4] = [
    NAME_NODE,
    "org.apache.hadoop.hdfs.server.datanode.DataNode",
    "org.apache.hadoop.yarn.server.resourcemanager.ResourceManager",
    "org.apache.hadoop.yarn.server.nodemanager.NodeManager",
];
/// Settings with the addresses of the servers. Each gets a free port.
const ADDRESSES: &str = "dfs.datanode.address dfs.datanode.http.address dfs.datanode.ipc.address \
    yarn.resourcemanager.address yarn.resourcemanager.admin.address yarn.resourcemanager.scheduler.address \
    yarn.resourcemanager.resource-tracker.address yarn.nodemanager.localizer.address yarn.nodemanager.webapp.address";
const READY_WITHIN: Duration = Duration::from_secs(180);

/// A resource manager, a node manager, a name node and a data node.
#[derive(Debug)]
pub struct Yarn {
    /// Ports of the web servers of the resource manager and of the name node, and the port of HDFS.
    web: u16,
    hdfs_web: u16,
    hdfs: u16,
    servers: Vec<GroupProcess>,
    has_yarn: bool,
    /// Options of the servers' JVMs.
    java_options: Vec<String>,
    spark_home: String,
    directory: TempDir,
}

impl Yarn {
    /// Starts the servers. `LIBRA_TEST_HADOOP` is the class path with their jars.
    ///
    /// # Errors
    /// If a variable is not set, or the servers are not ready in time.
    pub async fn start() -> Result<Self> {
        Self::start_servers(true, Vec::new(), Vec::new()).await
    }

    /// Starts only HDFS. Its superuser is `hdfs`, so that permissions hold for the processes of a test.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub async fn start_only_hdfs() -> Result<Self> {
        Self::start_servers(false, Vec::new(), Vec::new()).await
    }

    /// The URLs of HDFS, and of the name node's web server.
    #[must_use]
    pub fn hdfs_urls(&self) -> [String; 2] {
        [("hdfs", self.hdfs), ("http", self.hdfs_web)]
            .map(|(scheme, port)| format!("{scheme}://127.0.0.1:{port}"))
    }

    /// `settings` are added to Hadoop's configuration. In their values, `{hdfs}` is the URL of HDFS.
    pub(super) async fn start_servers(
        has_yarn: bool,
        settings: Vec<(&str, String)>,
        java_options: Vec<String>,
    ) -> Result<Self> {
        let mut yarn = Self {
            has_yarn,
            java_options,
            web: free_port()?,
            hdfs_web: free_port()?,
            hdfs: free_port()?,
            servers: Vec::new(),
            spark_home: required("SPARK_HOME")?,
            directory: tempfile::tempdir()?,
        };
        yarn.write_settings(settings)?;
        let formatted = yarn.command(NAME_NODE)?.arg("-format").output()?;
        ensure!(formatted.status.success(), "no HDFS: {formatted:?}");
        for class in SERVERS
            .into_iter()
            .filter(|it| has_yarn || it.contains(".hdfs."))
        {
            let log = yarn.directory.path().join(format!("{class}.log"));
            yarn.servers
                .push(GroupProcess::start(class, yarn.command(class)?, &log)?);
        }
        let is_ready = || async { Ok(yarn.has_nodes().await.unwrap_or(false)) };
        let ready = until("the nodes of YARN and HDFS", READY_WITHIN, is_ready).await;
        ready.with_context(|| {
            yarn.servers
                .iter()
                .map(|it| it.tail(20))
                .collect::<String>()
        })?;
        Ok(yarn)
    }

    /// The directory for `HADOOP_CONF_DIR`.
    pub(super) fn settings_directory(&self) -> PathBuf {
        self.directory.path().join("conf")
    }

    /// The directory with the data of all servers, and with the logs of containers.
    #[must_use]
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn write_settings(&self, more: Vec<(&str, String)>) -> Result<()> {
        let address = |port| format!("127.0.0.1:{port}");
        let directory = self.directory.path().display();
        let mut settings = vec![
            ("hadoop.tmp.dir", directory.to_string()),
            ("dfs.namenode.rpc-address", address(self.hdfs)),
            ("dfs.namenode.http-address", address(self.hdfs_web)),
            ("dfs.replication", "1".to_owned()),
            ("yarn.resourcemanager.webapp.address", address(self.web)),
            ("yarn.nodemanager.hostname", "127.0.0.1".to_owned()),
            (
                "yarn.nodemanager.log-dirs",
                format!("{directory}/containers"),
            ),
            (
                "yarn.nodemanager.disk-health-checker.enable",
                "false".to_owned(),
            ),
            // By default, YARN does not use a disk that is 90 % full.
            (
                "yarn.nodemanager.disk-health-checker.max-disk-utilization-per-disk-percentage",
                "100".to_owned(),
            ),
            ("yarn.nodemanager.vmem-check-enabled", "false".to_owned()),
            ("yarn.scheduler.capacity.root.queues", "default".to_owned()),
            (
                "yarn.scheduler.capacity.root.default.capacity",
                "100".to_owned(),
            ),
        ];
        let [hdfs, _] = self.hdfs_urls();
        settings.extend(
            more.into_iter()
                .map(|(key, value)| (key, value.replace("{hdfs}", &hdfs))),
        );
        for key in ADDRESSES.split(' ') {
            settings.push((key, address(free_port()?)));
        }
        let property = |(key, value)| {
            format!("<property><name>{key}</name><value>{value}</value></property>\n")
        };
        let properties: String = settings.into_iter().map(property).collect();
        let conf = self.settings_directory();
        // The jars lack YARN's web pages, but its servers insist on their directories.
        for pages in ["cluster", "node"] {
            fs::create_dir_all(conf.join("webapps").join(pages))?;
        }
        for file in ["core-site.xml", "hdfs-site.xml", "yarn-site.xml"] {
            fs::write(
                conf.join(file),
                format!("<configuration>\n{properties}</configuration>\n"),
            )?;
        }
        Ok(())
    }

    fn command(&self, class: &str) -> Result<Command> {
        let (conf, jars) = (self.settings_directory(), required("LIBRA_TEST_HADOOP")?);
        let class_path = format!("{}:{jars}", conf.display());
        let mut command = Command::new("java");
        command
            .args(&self.java_options)
            .args(["-cp", &class_path, class]);
        command
            .current_dir(self.directory.path())
            .env("JAVA_HOME", java_home()?);
        if !self.has_yarn {
            command.env("HADOOP_USER_NAME", "hdfs");
        }
        Ok(command)
    }

    async fn has_nodes(&self) -> Result<bool> {
        let has_yarn_node = !self.has_yarn
            || get(self.web, "ws/v1/cluster/metrics").await?["clusterMetrics"]["activeNodes"] == 1;
        let hdfs = get(
            self.hdfs_web,
            "jmx?qry=Hadoop:service=NameNode,name=FSNamesystemState",
        )
        .await?;
        Ok(has_yarn_node && hdfs["beans"][0]["NumLiveDataNodes"] == 1)
    }

    /// The final status of each application, in the order of their ids: `UNDEFINED` until it has ended, and then
    /// `SUCCEEDED`, `FAILED` or `KILLED`.
    ///
    /// # Errors
    /// If the resource manager does not answer.
    pub async fn applications(&self) -> Result<Vec<String>> {
        let answer = get(self.web, "ws/v1/cluster/apps").await?;
        let mut all = answer["apps"]["app"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        all.sort_by_key(|it| it["id"].to_string());
        let statuses = all.iter().filter_map(|it| it["finalStatus"].as_str());
        Ok(statuses.map(str::to_owned).collect())
    }

    /// Waits until YARN has given no container to anybody.
    ///
    /// # Errors
    /// If a container is left after `limit`.
    pub async fn until_empty(&self, limit: Duration) -> Result<()> {
        until("YARN to be empty", limit, || async {
            let metrics = &get(self.web, "ws/v1/cluster/metrics").await?["clusterMetrics"];
            Ok(metrics["containersAllocated"] == 0 && metrics["appsRunning"] == 0)
        })
        .await
    }

    /// Spark's settings for applications that run here.
    pub(super) fn spark_conf(&self) -> Value {
        let mut conf = json!({
            "spark.yarn.stagingDir": format!("hdfs://127.0.0.1:{}/staging", self.hdfs),
            // Otherwise each batch would upload all jars of Spark.
            "spark.yarn.jars": format!("local:{}/jars/*", self.spark_home),
            "spark.yarn.appMasterEnv.SPARK_LOCAL_IP": "127.0.0.1",
            "spark.executorEnv.SPARK_LOCAL_IP": "127.0.0.1",
        });
        for (key, value) in Standalone::conf() {
            conf[key] = value.into();
        }
        conf
    }

    /// The environment of a coordinator that launches drivers here.
    pub(super) fn environment(&self) -> Vec<(String, String)> {
        let conf_directory = self.settings_directory().display().to_string();
        vec![
            ("SPARK_LOCAL_IP".to_owned(), "127.0.0.1".to_owned()),
            ("HADOOP_CONF_DIR".to_owned(), conf_directory),
            // Drivers outlive their coordinator. With this they end with the test.
            (
                "SPARK_LIBRA_PARENT".to_owned(),
                std::process::id().to_string(),
            ),
        ]
    }

    /// Configures three coordinators to run batches here.
    #[must_use]
    pub fn configure_cluster(&self, builder: ClusterBuilder) -> ClusterBuilder {
        let options = ProcessOptions {
            env: self.environment(),
            ..ProcessOptions::default()
        };
        let nodes = (1..=3).fold(builder, |nodes, id| {
            nodes.process_options(id, options.clone())
        });
        let nodes = nodes
            .set("libra.batches.master", "yarn")
            .set("spark.launch.spark-home", &self.spark_home)
            .set("spark.launch.config", self.spark_conf());
        built_plugin()
            .into_iter()
            .fold(nodes, |nodes, jar| nodes.set("spark.launch.jar", jar))
    }
}

async fn get(port: u16, path: &str) -> Result<Value> {
    let client = super::api::http_client_builder().build()?;
    let response = client
        .get(format!("http://127.0.0.1:{port}/{path}"))
        .send()
        .await?;
    Ok(response.error_for_status()?.json().await?)
}

/// The node manager starts containers with the Java of this directory.
fn java_home() -> Result<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let java = std::env::split_paths(&path)
        .find_map(|directory| directory.join("java").canonicalize().ok());
    let home = java
        .as_deref()
        .and_then(Path::parent)
        .and_then(Path::parent);
    Ok(home.context("no java in PATH")?.to_owned())
}
