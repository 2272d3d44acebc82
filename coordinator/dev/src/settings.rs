//! The configuration of the coordinators, as the program `libra` reads it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::catalog::{self, CreateKeys, SHARED_DIRECTORY_KEY};
use crate::options::Options;
use crate::say;

/// The server group of `--elastic`. It is small and quick, so that a user can watch it grow and shrink.
const ELASTIC_GROUP: [&str; 10] = [
    "min=0",
    "max=3",
    "spare=0",
    "idle-minutes=1",
    "max-age-hours=24",
    "slots=3",
    // One executor, with a core for each slot. One of each is reserved for the pool `interactive`.
    "config.spark.executor.instances=1",
    "config.spark.executor.cores=3",
    "config.spark.cores.max=3",
    "config.spark.default.parallelism=2",
];

/// The part of the configuration that `libra dev` needs.
#[derive(Debug)]
pub(crate) struct Settings {
    /// Number of each port, by its configuration key.
    pub(crate) ports: BTreeMap<String, u16>,
    pub(crate) data_dir: PathBuf,
    pub(crate) is_isolated: bool,
    pub(crate) authentication: Authentication,
    /// Value of `spark.scheduler.mode`: `FAIR` or `FIFO`.
    pub(crate) scheduler_mode: &'static str,
    /// The Spark settings for the shared catalog: from `spark.catalog` in Libra's configuration, or from
    /// [`Settings::use_catalog`] or `--catalog`. Empty without a shared catalog.
    pub(crate) catalog: Vec<(String, String)>,
    /// Whether `libra dev` runs the metastore itself.
    pub(crate) has_own_catalog: bool,
    /// Whether a catalog has `identity: user`.
    pub(crate) has_user_catalog: bool,
    /// Key and value of each setting in `spark.config`.
    pub(crate) conf: Vec<(String, String)>,
}

/// How clients authenticate to the coordinators.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Authentication {
    Off,
    /// With a token of Libra; other methods may be allowed too.
    Token,
    /// Users log in only with other methods, such as JWT or certificates.
    Other,
}

impl Settings {
    /// Runs the program `libra` to read the configuration. The program gets the same options as the coordinators.
    ///
    /// # Errors
    /// When the configuration is wrong. The error contains the message that `libra` has printed.
    pub(crate) fn read(libra: &Path, options: &Options) -> Result<Self> {
        let mut command = Command::new(libra);
        command.args(["serve", "--check", "--print-dev-settings"]);
        if options.elastic || options.isolated {
            // Server groups need a cluster and a catalog, which do not exist yet.
            command.args(["--set", "spark.launch.master=local[1]"]);
            command.args([
                "--set",
                "spark.launch.config.spark.sql.catalogImplementation=hive",
            ]);
        }
        // `identity: user` needs an issuer, whose port and directory are not known yet.
        command.args(catalog::issuer_defaults(Path::new("/"), 1));
        add_configuration(&mut command, options);
        let output = command
            .stdin(Stdio::null())
            .output()
            .with_context(|| format!("cannot start {}", libra.display()))?;
        let messages = String::from_utf8_lossy(&output.stderr);
        if !output.status.success() {
            bail!("{}", messages.trim());
        }
        messages
            .lines()
            .filter(|line| line.contains("warning"))
            .for_each(say);
        let json: Value = serde_json::from_slice(&output.stdout)?;
        Self::from_json(&json).with_context(|| format!("unexpected settings: {json}"))
    }

    /// Whether the configuration names a catalog.
    pub(crate) fn has_catalog(&self) -> bool {
        const KEYS: [&str; 2] = [
            "spark.sql.catalogImplementation",
            "spark.hadoop.hive.metastore.uris",
        ];
        let mut conf = self.conf.iter();
        !self.catalog.is_empty() || conf.any(|(key, _)| KEYS.contains(&key.as_str()))
    }

    /// The Spark setting for the parent of the users' home directories: that of `spark.config`, or else a local one.
    pub(crate) fn home_directory(&self) -> (&'static str, String) {
        const KEY: &str = "spark.libra.homeDirectory";
        let given = self.conf.iter().find(|(key, _)| key == KEY);
        let local = || format!("file:{}", self.data_dir.join("home").display());
        (KEY, given.map_or_else(local, |(_, value)| value.clone()))
    }

    /// Checks the credential, creates missing keys, and gives Spark a local directory for the uploads of sessions.
    pub(crate) fn prepare_catalog(
        &mut self,
        options: &Options,
        create_keys: CreateKeys,
    ) -> Result<()> {
        if let Some(file) = &options.catalog_credential {
            catalog::check_credential(file)
                .with_context(|| format!("--catalog-credential {}", file.display()))?;
        }
        let data = &self.data_dir;
        if self.has_user_catalog {
            let [signing, ticket] = catalog::key_files(data);
            create_keys(&signing, &ticket)
                .with_context(|| format!("cannot write the issuer's keys to {}", data.display()))?;
        }
        if options.catalog.is_some() {
            let given = self.conf.iter().find(|it| it.0 == SHARED_DIRECTORY_KEY);
            let local = format!("file:{}", data.join("shared").display());
            let local = (SHARED_DIRECTORY_KEY.to_owned(), local);
            // From now on `has_catalog` is true, so no metastore starts.
            self.catalog.push(given.cloned().unwrap_or(local));
        }
        Ok(())
    }

    /// Lets Spark use a metastore at this address, with its tables in this directory.
    pub(crate) fn use_catalog(&mut self, (metastore, warehouse): (String, String)) {
        self.catalog = crate::programs::catalog_conf(metastore, warehouse).into();
        self.has_own_catalog = true;
    }

    fn from_json(json: &Value) -> Option<Self> {
        let text = |key: &str| json[key].as_str().map(str::to_owned);
        let port = |(key, address): (String, String)| {
            let (_, port) = address.rsplit_once(':')?;
            Some((key, port.parse().ok()?))
        };
        let map = |key: &str| {
            let pairs = json[key].as_object()?.iter();
            pairs
                .map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
                .collect::<Option<Vec<_>>>()
        };
        Some(Self {
            ports: map("ports")?.into_iter().map(port).collect::<Option<_>>()?,
            data_dir: std::path::absolute(text("dataDir")?).ok()?,
            is_isolated: json["isIsolated"].as_bool()?,
            authentication: match json["authentication"].as_str()? {
                "off" => Authentication::Off,
                "token" => Authentication::Token,
                _ => Authentication::Other,
            },
            scheduler_mode: if json["isFifo"].as_bool()? {
                "FIFO"
            } else {
                "FAIR"
            },
            catalog: map("catalog")?,
            has_own_catalog: false,
            has_user_catalog: json["hasUserCatalog"].as_bool()?,
            conf: map("conf")?,
        })
    }
}

/// Adds `--config` and `--set` to the command, as the user has given them. They override the settings of `--elastic`.
pub(crate) fn add_configuration(command: &mut Command, options: &Options) {
    if options.elastic {
        command.args(ELASTIC_GROUP.map(|it| format!("--default=spark.server-groups.default.{it}")));
    }
    command.args(catalog::defaults(options));
    if let Some(file) = &options.config {
        command.arg("--config").arg(file);
    }
    for setting in &options.set {
        command.arg("--set").arg(setting);
    }
}
