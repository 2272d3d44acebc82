//! Decides what happens to the Spark settings of batches and Livy sessions, which are often written for another
//! cluster.
//!
//! **Rule:** a setting is ignored if Libra decides it, or if it is for another cluster manager. It is refused only if
//! it would bypass a limit or a privilege. It is allowed if it gives the program no extra privileges.

use super::hadoop::SPARK_LOGIN_KEYS;
use super::launch::{Launch, Manager, is_own_key, matches};

/// What Libra does with a setting of a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BatchKey<'a> {
    /// Spark gets the setting, if it is within `spark.launch.limits`.
    Allowed,
    /// The value becomes this environment variable of the program.
    Variable(&'a str),
    /// The value has files, which are added to this setting of Spark.
    AddsTo(&'static str),
    /// The setting has no effect. The text is the reason.
    Ignored(&'static str),
    /// The batch is refused. The text says what is allowed.
    Refused(String),
}

const LIBRA_DECIDES: &str = "Libra decides this";
const OTHER_MANAGER: &str = "it is for another cluster manager";

/// Settings that say where a program runs, as whom, and with which installation of Spark.
const DECIDED_BY_LIBRA: [&str; 27] = [
    "spark.master",
    "spark.remote",
    "spark.submit.deployMode",
    "spark.app.id",
    "spark.driver.host",
    "spark.driver.bindAddress",
    "spark.driver.supervise",
    "spark.standalone.submit.*",
    "spark.libra.user",
    "spark.yarn.queue",
    "spark.yarn.jar",
    "spark.yarn.jars",
    "spark.yarn.archive",
    "spark.yarn.appMasterEnv.JAVA_HOME",
    "spark.yarn.appMasterEnv.SPARK_HOME",
    "spark.kubernetes.driverEnv.JAVA_HOME",
    "spark.kubernetes.driverEnv.SPARK_HOME",
    "spark.kubernetes.namespace",
    "spark.kubernetes.context",
    "spark.kubernetes.authenticate.*",
    "spark.kubernetes.driver.master",
    "spark.kubernetes.driver.pod.name",
    "spark.kubernetes.submitInDriver",
    "spark.kubernetes.container.image",
    "spark.kubernetes.driver.container.image",
    "spark.kubernetes.executor.container.image",
    "spark.kubernetes.*.podTemplate*",
];

/// Spark's own commit protocols. The plug-in replaces them, so that programs can write to a table concurrently.
const DEFAULT_PROTOCOLS: [(&str, &str); 2] = [
    (
        "spark.sql.sources.commitProtocolClass",
        "org.apache.spark.sql.execution.datasources.SQLHadoopMapReduceCommitProtocol",
    ),
    (
        "spark.sql.streaming.commitProtocolClass",
        "org.apache.spark.sql.execution.streaming.ManifestFileCommitProtocol",
    ),
];

/// The prefixes of the settings of cluster managers. Libra does not run on Mesos.
const MANAGERS: [(&str, Option<Manager>); 3] = [
    ("spark.yarn.", Some(Manager::Yarn)),
    ("spark.kubernetes.", Some(Manager::Kubernetes)),
    ("spark.mesos.", None),
];

/// In cluster mode, these prefixes set environment variables of the program.
const VARIABLES: [&str; 2] = ["spark.yarn.appMasterEnv.", "spark.kubernetes.driverEnv."];

/// YARN's lists of files, each with the list that all cluster managers know.
const YARN_LISTS: [(&str, &str); 4] = [
    ("spark.yarn.dist.files", "spark.files"),
    ("spark.yarn.dist.archives", "spark.archives"),
    ("spark.yarn.dist.jars", "spark.jars"),
    ("spark.yarn.dist.pyFiles", "spark.submit.pyFiles"),
];

/// The default of `spark.launch.denied-keys`. These keys allow running code, so only batches may set them.
const ONLY_FOR_SESSIONS: [&str; 3] = ["spark.*.extra*", "spark.yarn.*", "spark.kubernetes.*"];

/// Settings that give a program more memory or cores, each with a substring that identifies the limits it bypasses.
const AROUND_LIMITS: [(&str, &str); 8] = [
    ("spark.kubernetes.memoryOverheadFactor", ".memory"),
    ("spark.kubernetes.driver.*.cores", "driver.cores"),
    ("spark.kubernetes.executor.*.cores", "executor.cores"),
    ("spark.kubernetes.executor.*.cores", "cores.max"),
    ("spark.yarn.am.memory*", "driver.memory"),
    ("spark.yarn.am.cores", "driver.cores"),
    ("spark.yarn.driver.memoryOverhead", "driver.memory"),
    ("spark.yarn.executor.memoryOverhead", "executor.memory"),
];

/// Why a setting is ignored, if it names Spark's own commit protocol; `None` for all other settings.
pub fn ignored_commit_protocol(key: &str, value: &str) -> Option<&'static str> {
    DEFAULT_PROTOCOLS.contains(&(key, value.trim())).then_some(
        "Libra uses its own commit protocol, which makes concurrent writes to a table safe",
    )
}

impl Launch {
    /// Decides what happens to a setting of a batch.
    pub fn batch_key<'a>(&self, key: &'a str, value: &str) -> BatchKey<'a> {
        // The operator may have chosen a port because of a firewall.
        let is_fixed_port = key.ends_with(".port") && self.conf.contains_key(key);
        if is_fixed_port || DECIDED_BY_LIBRA.iter().any(|it| matches(it, key)) {
            return BatchKey::Ignored(LIBRA_DECIDES);
        }
        if let Some(reason) = ignored_commit_protocol(key, value) {
            return BatchKey::Ignored(reason);
        }
        let variable = VARIABLES.iter().find_map(|it| key.strip_prefix(it));
        let list = YARN_LISTS.iter().find(|(name, _)| *name == key);
        let meaning = match (variable, list) {
            (Some(name), _) => BatchKey::Variable(name),
            (None, Some((_, list))) => BatchKey::AddsTo(list),
            _ if self.is_for_other_manager(key) => return BatchKey::Ignored(OTHER_MANAGER),
            _ => BatchKey::Allowed,
        };
        let refusal = self.refusal_for_batch(key, value);
        refusal.map_or(meaning, BatchKey::Refused)
    }

    /// Returns why a Livy session with its own server ignores this key. `None` if the key is not ignored: other checks
    /// then accept or refuse it.
    pub fn ignored_in_livy_session(&self, key: &str) -> Option<&'static str> {
        let is_refused_by_default =
            |it: &String| ONLY_FOR_SESSIONS.contains(&it.as_str()) && matches(it, key);
        if is_own_key(key) || ["spark.remote", "spark.pyspark.driver.python"].contains(&key) {
            Some("Libra sets them")
        } else if self.is_for_other_manager(key) {
            Some("they are for another cluster manager")
        } else if self.denied_keys.iter().any(is_refused_by_default) {
            Some("only an operator can set them for sessions")
        } else {
            None
        }
    }

    fn is_for_other_manager(&self, key: &str) -> bool {
        let mut managers = MANAGERS.iter();
        managers.any(|(prefix, manager)| key.starts_with(prefix) && *manager != self.manager())
    }

    /// If the setting would get around a limit or a privilege, describes what is allowed instead.
    fn refusal_for_batch(&self, key: &str, value: &str) -> Option<String> {
        let mut refused = self.denied_keys.iter();
        let refused =
            refused.find(|it| !ONLY_FOR_SESSIONS.contains(&it.as_str()) && matches(it, key));
        if let Some(pattern) = refused {
            return Some(format!(
                "none; this key matches `{pattern}` in spark.launch.denied-keys, so remove it"
            ));
        }
        if self.hadoop.runs_as_user() && SPARK_LOGIN_KEYS.contains(&key) {
            return Some(
                "none; a batch accesses Hadoop as the user who submitted it, so remove this key"
                    .to_owned(),
            );
        }
        if matches("spark.kubernetes.*.volumes.hostPath.*", key) {
            let allowed = "none; this key would let the program read any file on the host, so remove it. An \
                operator can set it in spark.launch.config";
            return Some(allowed.to_owned());
        }
        let limit = |part: &str| self.limits.keys().find(|limit| limit.contains(part));
        if key.ends_with("JavaOptions") || key.ends_with("._JAVA_OPTIONS") {
            let process = if key.starts_with("spark.executor") {
                "executor"
            } else {
                "driver"
            };
            let sets_heap = ["-Xmx", "MaxHeapSize"].iter().any(|it| value.contains(it));
            let limit = limit(&format!("{process}.memory")).filter(|_| sets_heap)?;
            return Some(format!(
                "options that do not set the heap size, because {limit} is limited"
            ));
        }
        let mut around = AROUND_LIMITS.iter().filter(|(it, _)| matches(it, key));
        let limit = around.find_map(|(_, part)| limit(part))?;
        (!self.limits.contains_key(key))
            .then(|| format!("none; this key would bypass the limit on {limit}, so remove it"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const K8S: &str = "k8s://https://api:6443";

    fn launch(master: &str) -> Launch {
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        let denied_keys = ONLY_FOR_SESSIONS.into_iter().chain(["spark.secret.*"]);
        Launch {
            master: Some(master.to_owned()),
            conf: [pair("spark.driver.port", "7078")].into(),
            limits: [
                pair("spark.executor.memory", "8g"),
                pair("spark.cores.max", "8"),
            ]
            .into(),
            denied_keys: denied_keys.map(str::to_owned).collect(),
            ..Launch::default()
        }
    }

    #[test]
    fn each_spark_setting_of_a_batch_is_classified_by_whether_users_may_set_it() {
        for (master, setting, expected) in [
            ("local", "master=yarn", "Ignored"),
            ("local", "submit.deployMode=cluster", "Ignored"),
            ("local", "libra.user=root", "Ignored"),
            ("local", "driver.port=1", "Ignored"),
            ("local", "ui.port=4050", "Allowed"),
            ("local", "submit.pyFiles=a.zip", "Allowed"),
            ("local", "plugins=org.example.Metrics", "Allowed"),
            ("local", "jars.packages=a:b:1", "Allowed"),
            ("local", "driver.extraClassPath=a.jar", "Allowed"),
            ("local", "executor.extraJavaOptions=-XX:+UseG1GC", "Allowed"),
            (
                "local",
                "executor.defaultJavaOptions=-XX:MaxHeapSize=99g",
                "Refused",
            ),
            ("local", "secret.x=1", "Refused"),
            (
                "local",
                "sql.sources.commitProtocolClass=org.example.Own",
                "Allowed",
            ),
            ("local", "yarn.maxAppAttempts=1", "Ignored"),
            ("local", "yarn.executor.memoryOverhead=99g", "Ignored"),
            ("local", "mesos.coarse=true", "Ignored"),
            (
                "local",
                "kubernetes.driver.volumes.hostPath.a.mount.path=/",
                "Ignored",
            ),
            ("local", "yarn.appMasterEnv.TZ=UTC", "Variable"),
            ("local", "yarn.appMasterEnv.JAVA_HOME=/old", "Ignored"),
            ("local", "yarn.dist.files=a", "AddsTo"),
            ("yarn", "yarn.maxAppAttempts=1", "Allowed"),
            ("yarn", "yarn.queue=other", "Ignored"),
            ("yarn", "yarn.executor.memoryOverhead=99g", "Refused"),
            (K8S, "kubernetes.driver.label.team=a", "Allowed"),
            (K8S, "kubernetes.namespace=kube-system", "Ignored"),
            (
                K8S,
                "kubernetes.authenticate.driver.serviceAccountName=admin",
                "Ignored",
            ),
            (K8S, "kubernetes.executor.podTemplateFile=/a", "Ignored"),
            (
                K8S,
                "kubernetes.driver.volumes.hostPath.a.mount.path=/",
                "Refused",
            ),
            (K8S, "kubernetes.executor.request.cores=99", "Refused"),
            (K8S, "kubernetes.memoryOverheadFactor=9", "Refused"),
        ] {
            let (key, value) = setting.split_once('=').unwrap();
            let key = format!("spark.{key}");
            let decided = format!("{:?}", launch(master).batch_key(&key, value));
            assert!(
                decided.starts_with(expected),
                "{master} {setting}: {decided}"
            );
        }
    }

    #[test]
    fn a_livy_session_ignores_cluster_specific_settings() {
        for (key, is_ignored) in [
            ("spark.master", true),
            ("spark.submit.deployMode", true),
            ("spark.yarn.maxAppAttempts", true),
            ("spark.executor.extraJavaOptions", true),
            ("spark.executor.memory", false),
            ("spark.files", false),
            ("spark.secret.x", false),
        ] {
            let reason = launch("local").ignored_in_livy_session(key);
            assert_eq!(reason.is_some(), is_ignored, "{key}");
        }
    }
}
