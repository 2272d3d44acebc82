//! The catalog: a Hive metastore from Spark's own jars. All programs on this machine share the metastore's tables. The
//! tables survive a restart.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::install::Pyspark;
use crate::options::Options;
use crate::ports::Ports;
use crate::say;
use crate::server::Server;
use crate::settings::Settings;

const CLASS: &str = "org.apache.hadoop.hive.metastore.HiveMetaStore";
/// The class of Libra's plug-in that runs [`CLASS`] on 127.0.0.1. The metastore has no setting for its address.
const LOOPBACK_CLASS: &str = "org.libra.spark.LoopbackMetastore";
const DEFAULT_PORT: u16 = 9_083;

pub(crate) struct Metastore {
    pub(crate) server: Server,
    port: u16,
    warehouse: String,
}

impl Metastore {
    /// Starts the metastore without waiting until it answers. `plugin` is the jar of Libra's plug-in.
    pub(crate) fn start(
        pyspark: &Pyspark,
        plugin: Option<&Path>,
        options: &Options,
        settings: &Settings,
        ports: &mut Ports,
    ) -> Result<Self> {
        let folder = settings.data_dir.join("catalog");
        let local = folder.join("warehouse");
        fs::create_dir_all(&local)
            .with_context(|| format!("cannot write to {}", folder.display()))?;
        let warehouse = options.warehouse.clone();
        let warehouse = warehouse.unwrap_or_else(|| local.display().to_string());
        let port = ports.take(DEFAULT_PORT, "the metastore");
        let log = folder.join("metastore.log");
        fs::File::create(&log)?;
        let mut command = pyspark.command("spark-class", &folder);
        if let Some(plugin) = plugin {
            let options = std::env::var("JDK_JAVA_OPTIONS").unwrap_or_default();
            let options = format!("{options} --add-opens=java.base/java.net=ALL-UNNAMED");
            command
                .arg(LOOPBACK_CLASS)
                .env("SPARK_DIST_CLASSPATH", plugin)
                .env("JDK_JAVA_OPTIONS", options);
        } else {
            say(&format!(
                "warning: without Libra's plug-in the metastore listens on all addresses of this machine, and it has no \
                 login. Close port {port} to others, or install a JDK"
            ));
            command.arg(CLASS);
        }
        command.args(["-p", &port.to_string()]);
        for (key, value) in settings_of(&folder, &warehouse) {
            command.arg("--hiveconf").arg(format!("{key}={value}"));
        }
        Ok(Self {
            server: Server::start("the metastore", command, port, log, &settings.data_dir)?,
            port,
            warehouse,
        })
    }

    /// The address of the metastore and the folder of its tables, for [`Settings::use_catalog`].
    pub(crate) fn catalog(&self) -> (String, String) {
        let address = format!("thrift://127.0.0.1:{}", self.port);
        (address, self.warehouse.clone())
    }
}

/// Settings of the metastore. It keeps the list of tables in a Derby database in `folder`, and the data of the tables
/// in `warehouse`.
fn settings_of(folder: &Path, warehouse: &str) -> [(&'static str, String); 6] {
    let database = folder.join("metastore_db").display().to_string();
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
    ]
}
