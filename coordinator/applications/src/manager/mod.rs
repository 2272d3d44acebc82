//! What differs between cluster managers when Libra launches, watches and kills drivers.
//!
//! A new cluster manager needs a variant of [`Manager`], a file in this folder, and a line in [`of`].
//!
//! PURE: no runtime, no clock, no process.

mod kubernetes;
mod local;
mod local_cluster;
mod standalone;
mod yarn;

use std::collections::BTreeMap;
use std::path::Path;

use libra_config::{DeployMode, Launch, Manager};

use super::spark_log::last_after;

/// Settings of Spark by key.
pub(super) type Conf = BTreeMap<String, String>;

/// A kind of cluster manager. The default methods are for drivers that run on the coordinator's machine.
pub(super) trait ClusterManager: Sync {
    /// Adds the settings that an application needs with this cluster manager. These settings must also give the driver
    /// the environment variables `_environment`.
    fn configure(&self, _: &mut Conf, _: &Launch, _id: &str, _environment: &[(&str, &str)]) {}

    /// Where drivers get the jar of Libra's plug-in; `None` = from the file on this machine. `_url` is where the REST
    /// port serves the jar.
    fn jar<'a>(&self, _: DeployMode, _url: &'a str) -> Option<&'a str> {
        None
    }

    /// Reads the driver's startup progress from the output of spark-submit.
    fn progress(&self, _output: &str) -> Progress {
        Progress::default()
    }

    /// Whether spark-submit has failed because its driver died. If not, Spark has refused the settings.
    fn has_driver_died(&self, _output: &str) -> bool {
        false
    }

    /// The command that kills a driver, with its arguments. The program is a path below `spark-home`, or a name in
    /// `PATH`. Empty if there is no driver to kill. `_settings` is a file with [`Self::kill_conf`].
    fn kill(&self, _: &Launch, _submission: &str, _settings: &Path) -> Vec<String> {
        Vec::new()
    }

    /// Settings that the kill command needs. They can be secrets, so they are passed in a file.
    fn kill_conf(&self, _: &Launch) -> Conf {
        Conf::new()
    }

    /// Whether the driver is gone, judged by the exit status and the error output of the kill command.
    fn is_gone(&self, has_succeeded: bool, _output: &str) -> bool {
        has_succeeded
    }
}

/// The cluster manager of `spark.launch.master`.
pub(super) fn of(launch: &Launch) -> &'static dyn ClusterManager {
    match launch.manager() {
        Some(Manager::Local) | None => &local::Local,
        Some(Manager::LocalCluster) => &local_cluster::LocalCluster,
        Some(Manager::Standalone) => &standalone::Standalone,
        Some(Manager::Yarn) => &yarn::Yarn,
        Some(Manager::Kubernetes) => &kubernetes::Kubernetes,
    }
}

/// How far a driver has started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Progress {
    /// The id that the cluster manager has given to the driver; empty while unknown.
    pub(super) submission: String,
    /// The resource that the driver waits for; empty = none.
    pub(super) waits_for: String,
}

impl Progress {
    /// Reads the progress from the output of spark-submit. `id_mark` is the text before the driver's id. The argument
    /// `state` has two texts. The first one stands before the driver's status in the output. The second one is the status
    /// of a driver that waits for the resource `waits_for`.
    fn read(output: &str, id_mark: &str, state: (&str, &str), waits_for: &str) -> Self {
        let (state_mark, waiting) = state;
        let id = last_after(output, id_mark).unwrap_or_default();
        let id = id.split([' ', ',', '(']).find(|word| !word.is_empty());
        let state = last_after(output, state_mark);
        let state = state.filter(|state| state.contains(waiting));
        Self {
            submission: id.unwrap_or_default().to_owned(),
            waits_for: state.map_or("", |_| waits_for).to_owned(),
        }
    }
}

fn set(conf: &mut Conf, key: &str, value: &str) {
    conf.insert(key.to_owned(), value.to_owned());
}

#[cfg(test)]
mod tests {
    use libra_config::{Config, EXECUTOR_INSTANCES, STOP_SETTINGS};
    use libra_proto::registry::ApplicationRecord;

    use super::*;
    use crate::command::{self, LaunchSpec};

    fn pairs(text: &str) -> Conf {
        let pairs = text.split_whitespace();
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap());
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    fn config(master: &str, conf: &str) -> Config {
        let mut config = Config::default();
        config.spark.launch.master = Some(master.to_owned());
        config.spark.launch.conf = pairs(conf);
        config
    }

    /// The arguments of spark-submit, and the settings without those that every application has.
    fn submit(config: &Config) -> (String, Conf) {
        let application = ApplicationRecord {
            id: "x".to_owned(),
            session_id: "alice".to_owned(),
            conf: pairs("spark.executor.memory=3g"),
            ..ApplicationRecord::default()
        };
        let url = "http://node:8080/spark/libra-spark-pools.jar";
        let spec = LaunchSpec {
            config,
            application: &application,
            secret: "s3cret",
            certificates: "",
            coordinators: &["http://a:1".to_owned(), "http://b:2".to_owned()],
            jar: &command::jar(&config.spark.launch, Path::new("/d/libra.jar"), url),
        };
        let mut conf = spec.conf();
        let options = conf.remove("spark.driver.extraJavaOptions").unwrap();
        assert!(options.contains("-XX:+ExitOnOutOfMemoryError"), "{options}");
        assert_eq!(conf.remove("spark.scheduler.mode").as_deref(), Some("FAIR"));
        for (key, value) in STOP_SETTINGS {
            assert_eq!(conf.remove(key).as_deref(), Some(value), "{key}");
        }
        (spec.arguments(Path::new("/d/x.conf")).join(" "), conf)
    }

    /// The settings of an application that is launched with `conf`.
    pub(super) fn settings(master: &str, conf: &str) -> Conf {
        submit(&config(master, conf)).1
    }

    /// Checks how an application with two executors is launched and killed: the deploy mode, the jar, the settings that
    /// this cluster manager adds, and the kill command.
    #[track_caller]
    pub(super) fn check_commands(master: &str, mode: &str, jar: &str, added: &str, killed: &str) {
        let config = config(master, &format!("{EXECUTOR_INSTANCES}=2"));
        let (arguments, conf) = submit(&config);
        let expected = format!(
            "--master {master} --deploy-mode {mode} --name libra alice --class org.libra.spark.Application \
             --load-spark-defaults --properties-file /d/x.conf {jar} x http://a:1,http://b:2 300"
        );
        assert_eq!(arguments, expected);
        let common = "spark.executor.instances=2 spark.executor.memory=3g";
        assert_eq!(conf, pairs(&format!("{common} {added}")));
        let kill = command::kill(&config.spark.launch, "d-1", Path::new("/d/k.conf"));
        assert_eq!(kill.join(" "), killed);
    }

    /// Checks the driver's id, and whether it waits for something, after spark-submit has printed this.
    #[track_caller]
    pub(super) fn check_progress(
        manager: &dyn ClusterManager,
        output: &str,
        submission: &str,
        waits: bool,
    ) {
        let progress = manager.progress(output);
        assert_eq!(progress.submission, submission, "{output}");
        assert_eq!(!progress.waits_for.is_empty(), waits, "{output}");
    }
}
