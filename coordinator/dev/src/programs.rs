//! The commands and settings that start Spark's servers on 127.0.0.1. `libra dev` and the tests share them. Each
//! supervises the processes in its own way.

use std::collections::BTreeMap;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

/// The main class of the Spark Connect server.
pub const CONNECT_CLASS: &str = "org.apache.spark.sql.connect.service.SparkConnectServer";
/// Text in the log of a Spark Connect server that means that it accepts requests.
pub const CONNECT_STARTED: &str = "Spark Connect server started at";
/// The setting with the port of the master's submission server, which starts drivers.
pub const SUBMISSION_PORT_KEY: &str = "spark.master.rest.port";
const PLUGIN_CLASS: &str = "org.libra.spark.LibraInterceptor";
const MASTER_CLASS: &str = "org.apache.spark.deploy.master.Master";
const WORKER_CLASS: &str = "org.apache.spark.deploy.worker.Worker";
const METASTORE_CLASS: &str = "org.apache.hadoop.hive.metastore.HiveMetaStore";
/// The class of Libra's plug-in that runs [`METASTORE_CLASS`] on 127.0.0.1. The metastore has no setting for its address.
const LOOPBACK_CLASS: &str = "org.libra.spark.LoopbackMetastore";

/// Settings of Spark.
pub type Conf = BTreeMap<String, String>;

/// An installed pyspark.
#[derive(Debug)]
pub struct Pyspark {
    /// The interpreter for Python functions.
    pub python: PathBuf,
    /// The directory to which `SPARK_HOME` must be set.
    pub home: PathBuf,
    /// The Java with the class archive; `None` = the machine's own.
    pub java_home: Option<PathBuf>,
}

impl Pyspark {
    /// Returns a command that runs a script of Spark in `directory`, without the settings of any other Spark.
    fn command(&self, script: &str, directory: &Path) -> Command {
        let mut command = Command::new(self.home.join("bin").join(script));
        command
            .current_dir(directory)
            .env("SPARK_HOME", &self.home)
            .envs(self.java_variable())
            .env("SPARK_LOCAL_IP", "127.0.0.1")
            .env("PYSPARK_PYTHON", &self.python);
        for name in ["SPARK_CONF_DIR", "SPARK_REMOTE", "PYSPARK_SUBMIT_ARGS"] {
            command.env_remove(name);
        }
        command
    }

    /// The environment variable that selects the Java with the class archive.
    pub(crate) fn java_variable(&self) -> Option<(&'static str, String)> {
        Some(("JAVA_HOME", self.java_home.as_ref()?.display().to_string()))
    }

    /// Writes `conf` to a file in `directory`, and returns the command that runs the server with this main class there.
    /// The server reads `spark-defaults.conf` too if `loads_defaults` is true.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn server(
        &self,
        directory: &Path,
        class: &str,
        conf: &Conf,
        loads_defaults: bool,
    ) -> Result<Command> {
        let file = directory.join("spark.conf");
        write_conf(&file, conf).with_context(|| format!("cannot write {}", file.display()))?;
        let mut command = self.command("spark-submit", directory);
        command
            .args(loads_defaults.then_some("--load-spark-defaults"))
            .arg("--properties-file")
            .arg(file)
            .args(["--class", class, "spark-internal"]);
        Ok(command)
    }

    /// The command for a Hive metastore with its database in `directory`. `class_path` must contain Libra's plug-in.
    /// Without it, the metastore listens on all addresses.
    pub fn metastore(
        &self,
        directory: &Path,
        port: u16,
        warehouse: &str,
        class_path: Option<&Path>,
    ) -> Command {
        let mut command = self.command("spark-class", directory);
        if let Some(class_path) = class_path {
            let options = std::env::var("JDK_JAVA_OPTIONS").unwrap_or_default();
            let options = format!("{options} --add-opens=java.base/java.net=ALL-UNNAMED");
            command
                .arg(LOOPBACK_CLASS)
                .env("SPARK_DIST_CLASSPATH", class_path)
                .env("JDK_JAVA_OPTIONS", options);
        } else {
            command.arg(METASTORE_CLASS);
        }
        command.args(["-p", &port.to_string()]);
        for (key, value) in metastore_settings(directory, warehouse) {
            command.arg("--hiveconf").arg(format!("{key}={value}"));
        }
        command
    }

    /// The command for the master of a Standalone cluster.
    pub fn master(
        &self,
        directory: &Path,
        port: u16,
        ui_port: u16,
        submission_port: u16,
    ) -> Command {
        let mut command = self.daemon(MASTER_CLASS, directory, port, ui_port);
        let option = format!("-D{SUBMISSION_PORT_KEY}={submission_port}");
        command.env("SPARK_MASTER_OPTS", option);
        command
    }

    /// The command for a worker of the master at the URL `master`. `port` = 0 selects any free port.
    pub fn worker(
        &self,
        directory: &Path,
        port: u16,
        master: &str,
        cores: u32,
        memory_mib: u64,
    ) -> Command {
        let mut command = self.daemon(WORKER_CLASS, directory, port, 0);
        command
            .args(["--cores", &cores.to_string()])
            .args(["--memory", &format!("{memory_mib}m")])
            .arg("--work-dir")
            .arg(directory.join("work"))
            .arg(master);
        command
    }

    fn daemon(&self, class: &str, directory: &Path, port: u16, ui_port: u16) -> Command {
        let mut command = self.command("spark-class", directory);
        command
            .args([class, "--host", "127.0.0.1", "--port", &port.to_string()])
            .args(["--webui-port", &ui_port.to_string()]);
        command
    }
}

/// Settings of the metastore. It keeps the list of tables in a Derby database in `directory`, and the data of the tables
/// in `warehouse`.
fn metastore_settings(directory: &Path, warehouse: &str) -> [(&'static str, String); 7] {
    let database = directory.join("metastore_db").display().to_string();
    [
        (
            "javax.jdo.option.ConnectionURL",
            format!("jdbc:derby:;databaseName={database};create=true"),
        ),
        ("datanucleus.schema.autoCreateAll", "true".to_owned()),
        // Spark's jars lack the default pool, BoneCP. With that, each DROP SCHEMA reports an error.
        ("datanucleus.connectionPoolingType", "HikariCP".to_owned()),
        ("hive.metastore.schema.verification", "false".to_owned()),
        ("hive.metastore.warehouse.dir", warehouse.to_owned()),
        // Spark's jars lack a library that asynchronous logs need.
        ("hive.async.log.enabled", "false".to_owned()),
        // Hive compares columns by position, and would refuse to drop one from an Iceberg table.
        (
            "hive.metastore.disallow.incompatible.col.type.changes",
            "false".to_owned(),
        ),
    ]
}

/// The settings of a Spark whose tables are in the metastore at this address.
pub fn catalog_conf(metastore: String, warehouse: String) -> [(String, String); 3] {
    [
        ("spark.sql.catalogImplementation", "hive".to_owned()),
        ("spark.hadoop.hive.metastore.uris", metastore),
        ("spark.sql.warehouse.dir", warehouse),
    ]
    .map(|(key, value)| (key.to_owned(), value))
}

/// The settings of a Spark Connect server with its files in `directory`. `plugin` is the jar of Libra's plug-in. `given`
/// overrides the defaults, but not the addresses and ports.
pub fn server_conf(
    directory: &Path,
    port: u16,
    ui_port: u16,
    plugin: Option<&Path>,
    given: Conf,
) -> Conf {
    let path = |name: &str| directory.join(name).display().to_string();
    let defaults = [
        ("spark.sql.warehouse.dir", path("warehouse")),
        ("spark.local.dir", path("local")),
        ("spark.ui.showConsoleProgress", "false".to_owned()),
    ];
    let local = || "127.0.0.1".to_owned();
    let fixed = [
        ("spark.driver.host", local()),
        ("spark.driver.bindAddress", local()),
        ("spark.connect.grpc.binding.address", local()),
        ("spark.connect.grpc.binding.port", port.to_string()),
        ("spark.ui.port", ui_port.to_string()),
    ];
    let owned = |(key, value): (&str, String)| (key.to_owned(), value);
    let mut conf: Conf = defaults.into_iter().map(owned).chain(given).collect();
    conf.extend(fixed.into_iter().map(owned));
    if plugin.is_none() {
        // Without the plug-in, nothing would refresh the file lists that sessions cache.
        conf.entry("spark.sql.filesourceTableRelationCacheSize".to_owned())
            .or_insert_with(|| "0".to_owned());
    }
    if let Some(jar) = plugin {
        let mut append = |key: &str, separator: char, value: &str| {
            let list = conf.entry(key.to_owned()).or_default();
            if !list.is_empty() {
                list.push(separator);
            }
            list.push_str(value);
        };
        append(
            "spark.driver.extraClassPath",
            ':',
            &jar.display().to_string(),
        );
        append("spark.connect.grpc.interceptor.classes", ',', PLUGIN_CLASS);
    }
    conf
}

/// The settings may contain secrets, so only the owner may read the file.
fn write_conf(file: &Path, conf: &Conf) -> std::io::Result<()> {
    let mut options = fs::OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(file)?.write_all(properties(conf).as_bytes())
}

fn properties(conf: &Conf) -> String {
    let lines = conf
        .iter()
        .map(|(key, value)| format!("{}={}\n", escaped(key), escaped(value)));
    lines.collect()
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\\' | ' ' | '=' | ':' | '#' | '!' => out.extend(['\\', c]),
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn the_settings_file_is_escaped_and_private() {
        let directory = tempfile::TempDir::new().unwrap();
        let file = directory.path().join("spark.conf");
        let conf = Conf::from([("spark.a b".to_owned(), "C:\\x = 1\ny".to_owned())]);
        write_conf(&file, &conf).unwrap();
        assert_eq!(
            fs::read_to_string(&file).unwrap(),
            "spark.a\\ b=C\\:\\\\x\\ \\=\\ 1\\ny\n"
        );
        assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }
}
