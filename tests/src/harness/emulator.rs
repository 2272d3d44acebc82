//! Emulators of Azure Storage and Google Cloud Storage. `libra_kit/emulators.py` starts them, and has their settings.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde::Deserialize;
use serde_json::Value;
use tempfile::TempDir;

use super::ports::free_port;
use super::process::GroupProcess;
use super::pyspark::pyspark;
use super::wait::until_some;

const READY_WITHIN: Duration = Duration::from_secs(180);

/// Whose object store is emulated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Cloud {
    /// Azurite.
    Azure,
    /// fake-gcs-server.
    Google,
}

/// The key of a store, and the two names under which Spark can get it.
#[derive(Debug, Deserialize)]
pub struct StoreSecret {
    pub variable: String,
    pub setting: String,
    pub value: String,
}

/// An emulator with an empty container.
#[derive(Debug, Deserialize)]
pub struct Emulator {
    /// The container, such as `gs://lake`.
    pub url: String,
    /// The arguments of `emulator` in `emulators.py`.
    pub client: Value,
    /// The class path with the connector, Delta and Iceberg.
    pub jars: String,
    /// The connector's class.
    pub file_system: String,
    pub secret: Option<StoreSecret>,
    /// The settings of Hadoop, without the secret.
    pub hadoop: BTreeMap<String, String>,
    /// The settings of Spark for Iceberg's catalog.
    pub spark: BTreeMap<String, String>,
    #[serde(skip)]
    _process: Option<(GroupProcess, TempDir)>,
}

impl Emulator {
    /// Starts it and waits until it answers.
    ///
    /// # Errors
    /// If the test runner has not installed it, or it does not answer.
    pub async fn start(cloud: Cloud) -> Result<Self> {
        let (mut command, dir) = (pyspark()?, tempfile::tempdir()?);
        let name = cloud.to_possible_value().context("a cloud has no name")?;
        command.args(["-m", "libra_kit.emulators", name.get_name()]);
        command.arg(dir.path()).arg(free_port()?.to_string());
        let mut process = GroupProcess::start("the emulator", command, &dir.path().join("log"))?;
        let described: Self = until_some("the emulator to answer", READY_WITHIN, || {
            let (ended, printed) = (process.exited(), process.printed());
            async move {
                let printed = printed?;
                ensure!(ended?.is_none(), "the emulator has ended: {printed}");
                Ok(printed.lines().find_map(|it| serde_json::from_str(it).ok()))
            }
        })
        .await?;
        Ok(Self {
            _process: Some((process, dir)),
            ..described
        })
    }

    pub(super) fn hadoop_settings(&self) -> Vec<(String, String)> {
        let secret = self.secret.iter();
        let secret = secret.map(|it| (it.setting.clone(), it.value.clone()));
        secret.chain(self.hadoop.clone()).collect()
    }
}
