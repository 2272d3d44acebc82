//! The catalog: a Hive metastore from Spark's own jars. All programs on this machine share the metastore's tables. The
//! tables survive a restart.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};

use crate::guard::{self, Guarded, tail};
use crate::install::Pyspark;
use crate::ports::Ports;
use crate::settings::Settings;
use crate::{POLL_INTERVAL, Stop, lock_file};

const CLASS: &str = "org.apache.hadoop.hive.metastore.HiveMetaStore";
const DEFAULT_PORT: u16 = 9_083;
/// Timeout for the start, which takes 10 s on an idle machine with two cores.
const START_TIMEOUT: Duration = Duration::from_secs(300);
const STOP_GRACE: Duration = Duration::from_secs(8);
const TAIL_LINES: usize = 25;

pub(crate) struct Metastore {
    process: Guarded,
    port: u16,
    warehouse: PathBuf,
    log: PathBuf,
}

impl Metastore {
    /// Starts the metastore without waiting until it answers.
    pub(crate) fn start(pyspark: &Pyspark, settings: &Settings, ports: &mut Ports) -> Result<Self> {
        let folder = settings.data_dir.join("catalog");
        let warehouse = folder.join("warehouse");
        fs::create_dir_all(&warehouse)
            .with_context(|| format!("cannot write to {}", folder.display()))?;
        let port = ports.take(DEFAULT_PORT, "the metastore");
        let log = folder.join("metastore.log");
        fs::File::create(&log)?;
        let mut command = Command::new(pyspark.home.join("bin/spark-class"));
        command.args([CLASS, "-p", &port.to_string()]);
        for (key, value) in settings_of(&folder, &warehouse) {
            command.arg("--hiveconf").arg(format!("{key}={value}"));
        }
        command
            .current_dir(&folder)
            .env("SPARK_HOME", &pyspark.home)
            .env_remove("SPARK_CONF_DIR");
        let lock = lock_file(&settings.data_dir);
        Ok(Self {
            process: guard::start(&command, STOP_GRACE, Some(&log), Some(&lock))?,
            port,
            warehouse,
            log,
        })
    }

    /// Waits until the metastore answers. Returns false if `stop` is requested first.
    pub(crate) fn until_ready(&mut self, stop: &Stop) -> Result<bool> {
        let began = Instant::now();
        while TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).is_err() {
            self.check()?;
            if stop.is_requested() {
                return Ok(false);
            }
            if began.elapsed() > START_TIMEOUT {
                let log = tail(&self.log, TAIL_LINES);
                bail!("the metastore does not answer{log}");
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
        Ok(true)
    }

    /// The address of the metastore and the folder of its tables, for [`Settings::use_catalog`].
    pub(crate) fn catalog(&self) -> (String, String) {
        let address = format!("thrift://127.0.0.1:{}", self.port);
        (address, self.warehouse.display().to_string())
    }

    /// Checks that the metastore still runs.
    pub(crate) fn check(&mut self) -> Result<()> {
        if let Some(status) = self.process.exit_status()? {
            let log = tail(&self.log, TAIL_LINES);
            bail!("the metastore has ended ({status}){log}");
        }
        Ok(())
    }

    pub(crate) fn stop(self) {
        self.process.stop();
    }
}

/// Settings of the metastore. It keeps the list of tables in a Derby database in `folder`, and the data of the tables
/// in `warehouse`.
fn settings_of(folder: &Path, warehouse: &Path) -> [(&'static str, String); 5] {
    let database = folder.join("metastore_db").display().to_string();
    [
        (
            "javax.jdo.option.ConnectionURL",
            format!("jdbc:derby:;databaseName={database};create=true"),
        ),
        ("datanucleus.schema.autoCreateAll", "true".to_owned()),
        ("hive.metastore.schema.verification", "false".to_owned()),
        (
            "hive.metastore.warehouse.dir",
            warehouse.display().to_string(),
        ),
        // Spark's jars lack a library that asynchronous logs need.
        ("hive.async.log.enabled", "false".to_owned()),
    ]
}
