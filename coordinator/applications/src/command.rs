//! The command lines and settings with which applications are launched and killed.
//!
//! PURE: no runtime, no clock, no process.

use std::fmt::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use libra_config::{Config, DeployMode, Launch, STOP_SETTINGS};
use libra_proto::registry::{ApplicationRecord, SchedulingMode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

use super::manager::{self, Conf};

/// The environment variable with the secret that proves that Libra has launched the driver. A Standalone cluster
/// passes a variable to the driver only if its name starts with `SPARK_`.
const SECRET: &str = "SPARK_LIBRA_SECRET";
/// The environment variable with the CAs, in PEM form, that a driver trusts when it connects to coordinators over TLS.
const CERTIFICATES: &str = "SPARK_LIBRA_CA";
const CLASS: &str = "org.libra.spark.Application";
const JAVA_OPTIONS: &str = "spark.driver.extraJavaOptions";
/// Java options of every driver:
/// - `--add-opens`: spark-submit sets these options only for drivers on its own machine. Without `java.nio` and
///   `sun.nio.ch`, commands that return rows fail. With `java.util`, the plug-in's class `Application` can set the
///   Python interpreter for user-defined functions.
/// - `ExitOnOutOfMemoryError` ends a driver that is out of memory. Otherwise it would keep running without answering.
const OWN_JAVA_OPTIONS: &str = "--add-opens=java.base/java.nio=ALL-UNNAMED \
     --add-opens=java.base/sun.nio.ch=ALL-UNNAMED --add-opens=java.base/java.util=ALL-UNNAMED -XX:+ExitOnOutOfMemoryError";

/// Everything that a launch of an application needs.
pub(super) struct LaunchSpec<'a> {
    pub(super) config: &'a Config,
    pub(super) application: &'a ApplicationRecord,
    pub(super) secret: &'a str,
    /// Trusted CAs in PEM form. If this is empty, the driver trusts Java's default CAs.
    pub(super) certificates: &'a str,
    /// REST URLs of the coordinators.
    pub(super) coordinators: &'a [String],
    /// Path or URL of the plug-in's jar, from [`jar`].
    pub(super) jar: &'a str,
}

impl LaunchSpec<'_> {
    /// All settings of the application.
    pub(super) fn conf(&self) -> Conf {
        let spark = &self.config.spark;
        let mode = match spark.scheduler_mode {
            SchedulingMode::Fifo => "FIFO",
            SchedulingMode::Fair | SchedulingMode::Unspecified => "FAIR",
        };
        let mut conf = spark.catalog.conf();
        let own = &self.application.conf;
        conf.extend(spark.launch.conf_of_application(&spark.conf, own));
        conf.entry("spark.scheduler.mode".to_owned())
            .or_insert_with(|| mode.to_owned());
        for (key, value) in STOP_SETTINGS {
            conf.entry(key.to_owned())
                .or_insert_with(|| value.to_owned());
        }
        spark.launch.apply_limits(&mut conf);
        let options = conf.entry(JAVA_OPTIONS.to_owned()).or_default();
        *options = format!("{OWN_JAVA_OPTIONS} {options}")
            .trim_end()
            .to_owned();
        let (launch, id) = (&spark.launch, &self.application.id);
        manager::of(launch).configure(&mut conf, launch, id, &self.environment());
        conf.retain(|_, value| !value.is_empty());
        conf
    }

    /// Environment variables for the driver.
    pub(super) fn environment(&self) -> [(&'static str, &str); 2] {
        driver_environment(self.secret, self.certificates)
    }

    /// The arguments of spark-submit. `settings` is the file that contains [`LaunchSpec::conf`].
    pub(super) fn arguments(&self, settings: &Path) -> Vec<String> {
        let launch = &self.config.spark.launch;
        let mode = match launch.deploy_mode() {
            DeployMode::Cluster => "cluster",
            DeployMode::Client => "client",
        };
        let session = &self.application.session_id;
        let name = if session.is_empty() {
            "libra standby".to_owned()
        } else {
            format!("libra {session}")
        };
        let master = launch.master.as_deref().unwrap_or_default();
        let mut arguments = vec!["--master", master, "--deploy-mode", mode];
        if !self.application.conf.contains_key("spark.app.name") {
            arguments.extend(["--name", &name]);
        }
        arguments.extend(["--class", CLASS, "--load-spark-defaults"]);
        let settings = settings.display().to_string();
        arguments.extend(["--properties-file", &settings, self.jar]);
        let coordinators = self.coordinators.join(",");
        let outlives = launch.outlives.as_secs().to_string();
        arguments.extend([self.application.id.as_str(), &coordinators, &outlives]);
        arguments.into_iter().map(str::to_owned).collect()
    }
}

/// Environment variables that a driver needs to reach the coordinators. `certificates` are the trusted CAs in PEM form.
/// If `certificates` is empty, the driver trusts Java's default CAs.
pub fn driver_environment<'a>(
    secret: &'a str,
    certificates: &'a str,
) -> [(&'static str, &'a str); 2] {
    [(SECRET, secret), (CERTIFICATES, certificates)]
}

/// Path or URL from which drivers get the jar of Libra's plug-in. `built` is the path at which Libra has built the
/// jar, and `url` is where the REST port serves it.
pub fn jar(launch: &Launch, built: &Path, url: &str) -> String {
    match &launch.jar {
        Some(jar) if jar.starts_with('/') => file_url(Path::new(jar)),
        Some(jar) => jar.clone(),
        None => {
            let jar = manager::of(launch).jar(launch.deploy_mode(), url);
            jar.map_or_else(|| file_url(built), str::to_owned)
        }
    }
}

/// The command that makes the cluster manager kill a driver. Empty if drivers run on the machines of coordinators.
/// `settings` is a file with [`ClusterManager::kill_conf`](manager::ClusterManager::kill_conf).
pub(super) fn kill(launch: &Launch, submission: &str, settings: &Path) -> Vec<String> {
    match launch.deploy_mode() {
        DeployMode::Client => Vec::new(),
        DeployMode::Cluster => manager::of(launch).kill(launch, submission, settings),
    }
}

/// Characters that need no percent-encoding in a URL's path.
const PLAIN: AsciiSet = NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// The URL of a file. Spark would misread a path without a scheme: to Spark, `#` starts a new name for the file, `,`
/// separates files, and `%20` is a blank.
fn file_url(path: &Path) -> String {
    format!(
        "file:{}",
        percent_encode(path.as_os_str().as_bytes(), &PLAIN)
    )
}

/// Contents of a settings file for spark-submit, in the format of `java.util.Properties`.
pub(super) fn properties(conf: &Conf) -> String {
    let mut text = String::new();
    for (key, value) in conf {
        let _ = writeln!(text, "{}={}", escaped(key, true), escaped(value, false));
    }
    text
}

fn escaped(text: &str, is_key: bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        match c {
            '\n' => escaped.push_str("\\n"),
            '\r' => escaped.push_str("\\r"),
            '\t' => escaped.push_str("\\t"),
            '\\' => escaped.push_str("\\\\"),
            ' ' if is_key || at == 0 => escaped.push_str("\\ "),
            ':' | '=' | '#' | '!' if is_key => {
                escaped.push('\\');
                escaped.push(c);
            }
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_jar_is_found_whatever_its_folder_is_called() {
        for (built, url) in [
            ("/srv/my data/x.jar", "file:/srv/my%20data/x.jar"),
            ("/a,b#c%20/ü.jar", "file:/a%2Cb%23c%2520/%C3%BC.jar"),
        ] {
            assert_eq!(jar(&Launch::default(), Path::new(built), ""), url);
        }
    }

    #[test]
    fn settings_survive_the_file() {
        let conf = Conf::from([
            ("spark.a".to_owned(), " b=c:d\\e\nf ü".to_owned()),
            ("spark.odd key=".to_owned(), String::new()),
        ]);
        let text = "spark.a=\\ b=c:d\\\\e\\nf ü\nspark.odd\\ key\\==\n";
        assert_eq!(properties(&conf), text);
    }
}
