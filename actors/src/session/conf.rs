//! Default settings of all Spark sessions. Settings that Spark refuses for a session are left out.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use libra_proto::admin::TaskReaper;
use libra_proto::registry::Incarnation;
use libra_proto::secrets;
use libra_proto::types::{DEFAULT_CATALOG_KEY, SESSION_CATALOG};
use parking_lot::Mutex;

use crate::spark::{Client, KnownUis, SparkError, SparkErrorKind};

/// Default settings of all Spark sessions. If Spark refuses a key, such as a static one, the key is left out
/// from then on, with one warning.
#[derive(Debug, Default)]
pub struct DefaultConf {
    wanted: BTreeMap<String, String>,
    refused: Mutex<BTreeSet<String>>,
    /// Servers whose plug-in was checked, each with the id of its Spark application.
    checked: Mutex<BTreeSet<(String, String)>>,
    plugins: Plugins,
    known_uis: KnownUis,
}

/// What Spark's settings on one server reveal: whether Libra's plug-in (`coordinator/spark-plugin`) is loaded, and which
/// problems can occur. The plug-in can prevent these problems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plugin {
    /// Whether the plug-in is configured as a gRPC interceptor. The interceptor passes the pool of each
    /// statement to Spark's own scheduler.
    pub is_loaded: bool,
    /// Whether Spark sessions cache the file lists of tables. Then they may miss data that was written
    /// elsewhere.
    pub reads_stale_files: bool,
    /// Whether two concurrent INSERTs into one table can lose rows.
    pub loses_concurrent_writes: bool,
    /// Address of the Hive metastore with the server's tables. Empty = the server has a catalog of its own.
    /// `None` = it needs no metastore, because its default catalog is another one, such as an Iceberg REST catalog.
    pub metastore: Option<String>,
    /// Whether Spark ends tasks that ignore a cancellation.
    pub task_reaper: TaskReaper,
}

/// What is known about the plug-in of each server. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Plugins(Arc<Mutex<BTreeMap<String, Plugin>>>);

impl Plugins {
    /// What is known about the plug-in of this server; `None` if the plug-in was not checked yet.
    pub fn of(&self, server: &str) -> Option<Plugin> {
        self.0.lock().get(server).cloned()
    }

    fn record(&self, server: &str, plugin: Plugin) {
        self.0.lock().insert(server.to_owned(), plugin);
    }
}

/// Setting: the gRPC interceptors of the server.
const INTERCEPTORS: &str = "spark.connect.grpc.interceptor.classes";
/// The name of the plug-in's interceptor class, without the package.
const PLUGIN_CLASS: &str = "LibraInterceptor";
const SCHEDULER_MODE: &str = "spark.scheduler.mode";
/// Setting: the number of tables whose file list a session caches; 0 = none.
const KEPT_FILE_LISTS: &str = "spark.sql.filesourceTableRelationCacheSize";
const METASTORE: &str = "spark.hadoop.hive.metastore.uris";
const COMMIT_PROTOCOL: &str = "spark.sql.sources.commitProtocolClass";
/// Spark's own commit protocol. With it, concurrent INSERTs delete each other's files.
const UNSAFE_PROTOCOL: &str = "SQLHadoopMapReduceCommitProtocol";
const MASTER: &str = "spark.master";
const REAPER_ENABLED: &str = "spark.task.reaper.enabled";
/// Setting: how long a cancelled task may go on before its executor ends. A negative time means forever.
const REAPER_TIMEOUT: &str = "spark.task.reaper.killTimeout";

impl DefaultConf {
    /// A hash of the default settings. They come from this node's configuration, so they can differ between nodes.
    pub(super) fn fingerprint(&self) -> u64 {
        BuildHasherDefault::<DefaultHasher>::default().hash_one(&self.wanted)
    }

    /// Creates the defaults from the configured `spark.config`.
    pub fn new(wanted: BTreeMap<String, String>) -> Self {
        Self {
            wanted,
            refused: Mutex::default(),
            checked: Mutex::default(),
            plugins: Plugins::default(),
            known_uis: KnownUis::default(),
        }
    }

    /// What is known about the plug-in of each server.
    pub fn plugins(&self) -> Plugins {
        self.plugins.clone()
    }

    /// Opens a Spark session with the default settings. The session's own settings override them.
    ///
    /// # Errors
    /// As [`Client::open`]. If Spark refuses a key, this is an error only if `own` contains the key.
    pub(crate) async fn open(
        &self,
        client: &Client,
        spark_session_id: &str,
        own: &BTreeMap<String, String>,
    ) -> Result<Incarnation, SparkError> {
        // Each repetition leaves out one more default setting, so the loop ends.
        loop {
            match self.try_open(client, spark_session_id, own).await {
                Ok(incarnation) => {
                    self.look_for_plugin(client, &incarnation).await;
                    return Ok(incarnation);
                }
                Err(error) => match &error.kind {
                    SparkErrorKind::Conf { key } if !own.contains_key(key) => {
                        self.leave_out(key, &error);
                    }
                    _ => return Err(error),
                },
            }
        }
    }

    async fn try_open(
        &self,
        client: &Client,
        spark_session_id: &str,
        own: &BTreeMap<String, String>,
    ) -> Result<Incarnation, SparkError> {
        let incarnation = client
            .open_with(spark_session_id, own, &self.known_uis)
            .await?;
        let session = client.session(&incarnation);
        session.config_set_defaults(&self.beside(own)).await?;
        Ok(incarnation)
    }

    /// Checks the plug-in once for each Spark application. Logs if Spark's own scheduler does not know the
    /// pools.
    async fn look_for_plugin(&self, client: &Client, incarnation: &Incarnation) {
        let server = client.address().name();
        // A restarted Spark has another application id, and may have another plug-in.
        let application = (server.to_owned(), incarnation.app_id.clone());
        if !self.checked.lock().insert(application) {
            return;
        }
        let session = client.session(incarnation);
        let keys = [
            INTERCEPTORS,
            SCHEDULER_MODE,
            KEPT_FILE_LISTS,
            COMMIT_PROTOCOL,
            METASTORE,
            DEFAULT_CATALOG_KEY,
            MASTER,
            REAPER_ENABLED,
            REAPER_TIMEOUT,
        ];
        match session.config_get(&keys).await {
            Ok(settings) => {
                let plugin = plugin_of(&settings);
                self.plugins.record(server, plugin.clone());
                if let Some(why) = no_task_pools(&settings) {
                    tracing::info!(
                        server,
                        why,
                        "task-level pools are off: running statements share Spark's cores \
                         regardless of their pools; see coordinator/spark-plugin/README.md"
                    );
                }
                if let Some(why) = no_end_of_runaways(plugin.task_reaper) {
                    tracing::info!(
                        server,
                        why,
                        "Spark tasks that ignore a cancellation keep their cores until they finish"
                    );
                }
            }
            Err(error) => {
                tracing::debug!(server, %error, "cannot tell whether task-level pools are on");
            }
        }
    }

    /// The default settings that the session does not override.
    fn beside(&self, own: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let refused = self.refused.lock();
        let defaults = self
            .wanted
            .iter()
            .filter(|(key, _)| !refused.contains(*key) && !own.contains_key(*key));
        defaults
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect()
    }

    /// Leaves this default setting out from now on. Warns only once, even if Spark refuses it for several sessions.
    fn leave_out(&self, key: &str, error: &SparkError) {
        if !self.refused.lock().insert(key.to_owned()) {
            return;
        }
        let wanted = self.wanted.get(key).map_or("", String::as_str);
        let wanted = &*secrets::redact_setting(key, wanted);
        let reason = &*secrets::redact(&error.error.message);
        tracing::warn!(
            key,
            wanted,
            reason,
            "a session cannot set this spark.config key; the Spark server's value applies"
        );
    }
}

/// Derives the plug-in's behaviour from Spark's settings. Other engines that speak Spark's protocol have none of these
/// settings, and none of the problems that the plug-in prevents.
fn plugin_of(settings: &BTreeMap<String, String>) -> Plugin {
    let keeps_lists = !["", "0"].contains(&setting(settings, KEPT_FILE_LISTS));
    let metastore = setting(settings, METASTORE);
    let needs_metastore = ["", SESSION_CATALOG].contains(&setting(settings, DEFAULT_CATALOG_KEY));
    Plugin {
        is_loaded: has_interceptor(settings),
        reads_stale_files: keeps_lists && !has_interceptor(settings),
        metastore: (needs_metastore || !metastore.is_empty()).then(|| metastore.to_owned()),
        loses_concurrent_writes: setting(settings, COMMIT_PROTOCOL).ends_with(UNSAFE_PROTOCOL),
        task_reaper: task_reaper(settings),
    }
}

fn task_reaper(settings: &BTreeMap<String, String>) -> TaskReaper {
    let master = setting(settings, MASTER);
    let is_enabled = setting(settings, REAPER_ENABLED) == "true";
    let timeout = setting(settings, REAPER_TIMEOUT);
    if master.is_empty() {
        TaskReaper::Unspecified
    } else if master == "local" || master.starts_with("local[") {
        TaskReaper::Local
    } else if is_enabled && !timeout.is_empty() && !timeout.starts_with('-') {
        TaskReaper::On
    } else {
        TaskReaper::Off
    }
}

/// The reason why Spark does not end tasks that ignore a cancellation; `None` if Spark ends them.
fn no_end_of_runaways(reaper: TaskReaper) -> Option<&'static str> {
    match reaper {
        TaskReaper::Unspecified | TaskReaper::On => None,
        TaskReaper::Off => Some("the server has no spark.task.reaper.killTimeout"),
        TaskReaper::Local => Some("Spark runs in local mode"),
    }
}

/// Why Spark's own scheduler does not know the pools; `None` if it does.
fn no_task_pools(settings: &BTreeMap<String, String>) -> Option<&'static str> {
    if !has_interceptor(settings) {
        return Some("the server has no pool interceptor");
    }
    (!setting(settings, SCHEDULER_MODE).eq_ignore_ascii_case("FAIR"))
        .then_some("the server's spark.scheduler.mode is not FAIR")
}

fn has_interceptor(settings: &BTreeMap<String, String>) -> bool {
    let mut classes = setting(settings, INTERCEPTORS).split(',');
    classes.any(|class| class.trim().rsplit('.').next() == Some(PLUGIN_CLASS))
}

fn setting<'a>(settings: &'a BTreeMap<String, String>, key: &str) -> &'a str {
    settings.get(key).map(String::as_str).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_with_another_default_catalog_needs_no_metastore() {
        for (catalog, metastore, expected) in [
            (SESSION_CATALOG, "", Some("")),
            ("lake", "", None),
            ("lake", "thrift://h:1", Some("thrift://h:1")),
        ] {
            let settings = [(DEFAULT_CATALOG_KEY, catalog), (METASTORE, metastore)];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
            assert_eq!(plugin_of(&settings.into()).metastore.as_deref(), expected);
        }
    }

    #[test]
    fn task_pools_need_the_interceptor_and_fair_mode() {
        for (classes, mode, on) in [
            ("org.libra.spark.LibraInterceptor", "FAIR", true),
            ("a.B, org.libra.spark.LibraInterceptor", "fair", true),
            ("org.libra.spark.LibraInterceptor", "FIFO", false),
            ("org.libra.spark.LibraInterceptor", "", false),
            ("a.B", "FAIR", false),
            ("", "FAIR", false),
        ] {
            let settings = [(INTERCEPTORS, classes), (SCHEDULER_MODE, mode)];
            let settings = settings.into_iter().filter(|(_, value)| !value.is_empty());
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
            assert_eq!(
                no_task_pools(&settings.collect()).is_none(),
                on,
                "{classes}, {mode}"
            );
        }
    }

    #[test]
    fn unsafe_file_settings_of_a_spark_server_are_detected() {
        let spark = "org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol";
        let cloud = "org.apache.spark.internal.io.cloud.PathOutputCommitProtocol";
        let ours = "org.libra.spark.JobDirectoryCommitProtocol";
        for (kept_lists, protocol, stale, loses) in [
            ("1000", spark, true, true),
            ("0", spark, false, true),
            ("0", ours, false, false),
            ("1000", cloud, true, false),
            ("", "", false, false),
        ] {
            let settings = [(KEPT_FILE_LISTS, kept_lists), (COMMIT_PROTOCOL, protocol)];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let plugin = plugin_of(&settings.into_iter().collect());
            let found = (plugin.reads_stale_files, plugin.loses_concurrent_writes);
            assert_eq!(found, (stale, loses), "{kept_lists}, {protocol}");
        }
    }

    #[test]
    fn the_task_reaper_counts_as_on_only_if_it_can_kill_executors() {
        for (master, enabled, timeout, expected) in [
            ("", "", "", TaskReaper::Unspecified),
            ("local", "true", "5s", TaskReaper::Local),
            ("local[*]", "true", "5s", TaskReaper::Local),
            ("local-cluster[2,1,1024]", "true", "5s", TaskReaper::On),
            ("spark://m:7077", "true", "5000ms", TaskReaper::On),
            ("spark://m:7077", "true", "-1ms", TaskReaper::Off),
            ("spark://m:7077", "false", "5s", TaskReaper::Off),
            ("yarn", "", "", TaskReaper::Off),
        ] {
            let settings = [
                (MASTER, master),
                (REAPER_ENABLED, enabled),
                (REAPER_TIMEOUT, timeout),
            ];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
            let found = task_reaper(&settings.into());
            assert_eq!(found, expected, "{master}, {enabled}, {timeout}");
        }
    }

    #[test]
    fn cached_file_lists_are_not_stale_if_the_plugin_refreshes_them() {
        for (interceptor, is_stale) in [("org.libra.spark.LibraInterceptor", false), ("", true)] {
            let settings = [(KEPT_FILE_LISTS, "1000"), (INTERCEPTORS, interceptor)];
            let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
            assert_eq!(plugin_of(&settings.into()).reads_stale_files, is_stale);
        }
    }
}
