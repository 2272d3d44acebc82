//! The catalog: a Hive metastore from Spark's own jars. All programs on this machine share the metastore's tables. The
//! tables survive a restart.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::options::Options;
use crate::ports::Ports;
use crate::programs::Pyspark;
use crate::say;
use crate::server::Server;
use crate::settings::Settings;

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
        let directory = settings.data_dir.join("catalog");
        let local = directory.join("warehouse");
        fs::create_dir_all(&local)
            .with_context(|| format!("cannot write to {}", directory.display()))?;
        let warehouse = options.warehouse.clone();
        let warehouse = warehouse.unwrap_or_else(|| local.display().to_string());
        let port = ports.take(DEFAULT_PORT, "the metastore");
        let log = directory.join("metastore.log");
        fs::File::create(&log)?;
        if plugin.is_none() {
            say(&format!(
                "warning: without Libra's plug-in the metastore listens on all addresses of this machine, and has no \
                 authentication. Block remote access to port {port}, or install a JDK to build the plug-in"
            ));
        }
        let command = pyspark.metastore(&directory, port, &warehouse, plugin);
        Ok(Self {
            server: Server::start("the metastore", command, port, log, &settings.data_dir)?,
            port,
            warehouse,
        })
    }

    /// The address of the metastore and the directory of its tables, for [`Settings::use_catalog`].
    pub(crate) fn catalog(&self) -> (String, String) {
        let address = format!("thrift://127.0.0.1:{}", self.port);
        (address, self.warehouse.clone())
    }
}
