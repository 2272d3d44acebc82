//! Launches the driver of a server.

use std::sync::Arc;

use libra_actors::ports::RegistryPort as _;
use libra_config::{Config, Manager, STOP_SETTINGS};
use libra_launch::Conf;
use libra_proto::registry::{NoteLaunchHash, SchedulingMode, ServerRecord, command};
use libra_service::put_server;

use super::Controller;
use super::attempt::Attempt;

/// Tells the plug-in that sessions of many users share the server.
const SHARED_SERVER: &str = "spark.libra.sharedServer";
/// Tells the plug-in which settings of the server are a session's choice, and not the operator's.
const SETTINGS_OF_SESSION: &str = "spark.libra.settingsOfSession";
const JAVA_OPTIONS: &str = "spark.driver.extraJavaOptions";
/// Java options of every driver:
/// - `--add-opens`: spark-submit sets these options only for drivers on its own machine. Without `java.nio` and
///   `sun.nio.ch`, commands that return rows fail. With `java.util`, the plug-in's class `ServerDriver` can set the
///   Python interpreter for user-defined functions.
/// - `ExitOnOutOfMemoryError` ends a driver that is out of memory. Otherwise it would keep running without answering.
const OWN_JAVA_OPTIONS: &str = "--add-opens=java.base/java.nio=ALL-UNNAMED \
     --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.util=ALL-UNNAMED -XX:+ExitOnOutOfMemoryError";

impl Controller {
    /// Reports this node's launch hash to the registry. Once all nodes agree, servers with another hash are replaced.
    pub(super) async fn report_launch_hash(&self) {
        let is_news = self.launches.registry.view(|registry| {
            let node = registry.node(self.launches.registry.node_id());
            node.is_some_and(|it| it.launch_hash != self.launch_hash)
        });
        if is_news {
            let hash = self.launch_hash.clone();
            self.launches
                .propose(command::Kind::NoteLaunchHash(NoteLaunchHash { hash }))
                .await;
        }
    }

    /// Launches a server. `failures` is the number of its drivers that have died during startup.
    pub(super) async fn launch(&mut self, config: &Config, server: &ServerRecord, failures: u32) {
        let is_shared = server.is_elastic();
        let (id, session_id) = (server.id.clone(), &server.session_id);
        let name = match session_id.as_str() {
            _ if is_shared => format!("libra {id}"),
            "" => "libra spare".to_owned(),
            session => format!("libra {session}"),
        };
        let conf = server_conf(
            &config.for_group(server.group()),
            name,
            server.conf.clone(),
            is_shared,
        );
        let registry = &self.launches.registry;
        let user = registry.view(|it| it.user_of_server(server).map(str::to_owned));
        let (mut launch, mut spec) =
            self.launches
                .prepare(id.clone(), user, server.launch.as_ref(), conf);
        spec.server_group = Some(server.group().to_owned());
        launch.failures = failures;
        launch.launch_hash.clone_from(&self.launch_hash);
        let launched = ServerRecord {
            launch: Some(launch),
            driver: None,
            ..server.clone()
        };
        if !self.launches.propose(put_server(launched)).await {
            return;
        }
        tracing::info!(
            server = id,
            session_id,
            attempt = spec.attempt,
            "launching a Spark server"
        );
        let attempt = Attempt::start(Arc::clone(&self.launches), spec, Arc::clone(&self.exits));
        self.attempts.insert(id, attempt);
    }
}

/// All Spark settings of a server. `own` are the settings in its record, and `name` is its default name in Spark.
fn server_conf(config: &Config, name: String, mut own: Conf, is_shared: bool) -> Conf {
    if is_shared {
        own.insert(SHARED_SERVER.to_owned(), "true".to_owned());
    } else if !own.is_empty() {
        let keys = Vec::from_iter(own.keys().cloned()).join(",");
        own.insert(SETTINGS_OF_SESSION.to_owned(), keys);
    }
    own.entry("spark.app.name".to_owned()).or_insert(name);
    let spark = &config.spark;
    let mode = match spark.scheduler_mode {
        SchedulingMode::Fifo => "FIFO",
        SchedulingMode::Fair | SchedulingMode::Unspecified => "FAIR",
    };
    let mut conf = spark.catalog.conf();
    conf.extend(spark.launch.conf_of_driver(&spark.conf, &own));
    conf.entry("spark.scheduler.mode".to_owned())
        .or_insert_with(|| mode.to_owned());
    for (key, value) in STOP_SETTINGS {
        conf.entry(key.to_owned())
            .or_insert_with(|| value.to_owned());
    }
    // The limits apply to what one session may request, so shared servers are exempt.
    if !is_shared {
        spark.launch.apply_limits(&mut conf);
    }
    let options = conf.entry(JAVA_OPTIONS.to_owned()).or_default();
    *options = format!("{OWN_JAVA_OPTIONS} {options}")
        .trim_end()
        .to_owned();
    if let Some(Manager::Standalone | Manager::LocalCluster) = spark.launch.manager() {
        spark.launch.limit_cores(&mut conf);
    }
    conf.retain(|_, value| !value.is_empty());
    conf
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_cannot_forge_the_list_of_session_settings() {
        let own = ["spark.a", SETTINGS_OF_SESSION].map(|key| (key.to_owned(), "1".to_owned()));
        let conf = server_conf(&Config::default(), String::new(), own.into(), false);
        assert!(conf[SETTINGS_OF_SESSION].starts_with("spark.a,"));
    }

    #[test]
    #[rustfmt::skip]
    fn a_standalone_server_derives_max_cores_from_its_executors() {
        for (master, key, value, cores) in [
            ("spark://m:1", "spark.executor.cores", "2", Some("6")),
            ("spark://m:1", "spark.cores.max", "9", Some("9")),
            ("spark://m:1", "spark.dynamicAllocation.enabled", "true", None),
            ("local-cluster[2,1,1024]", "spark.executor.memory", "1g", Some("3")),
            ("yarn", "spark.executor.cores", "2", None),
        ] {
            let mut config = Config::default();
            config.spark.launch.master = Some(master.to_owned());
            config.spark.launch.conf.insert("spark.executor.instances".to_owned(), "3".to_owned());
            let conf = server_conf(&config, String::new(), [(key.to_owned(), value.to_owned())].into(), false);
            assert_eq!(conf.get("spark.cores.max").map(String::as_str), cores, "{master} {key}");
        }
    }
}
