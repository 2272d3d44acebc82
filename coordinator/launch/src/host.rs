//! What all launchers need of this machine: its Spark, the plug-in's jar, and the `spark-submit` processes of servers.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use libra_config::{Config, DeployMode, Launch, Manager};
use libra_service::plugin::{self, GROUP_JAR_PATH, JAR_PATH};
use parking_lot::Mutex;
use tokio::process::Child;
use tokio::sync::OnceCell;
use tokio::time::{Instant, sleep};

use crate::plugin::{JAR_IN_IMAGE, file_url, plugin_jar};
use crate::processes::{Machine, entries};
use crate::programs::{CHARACTER_SET, EXEC_SCRIPT, command, new_private_file};
use crate::settings::{self, properties, set};
use crate::token_issuer::{Failure, Owner, TOKEN_FILE, TokenIssuer};
use crate::{Conf, LaunchSpec, Program, SERVER_CLASS, SubmitError};

/// The environment variable with the secret that proves that Libra has launched the driver. A Standalone cluster
/// passes a variable to the driver only if its name starts with `SPARK_`.
const SECRET: &str = "SPARK_LIBRA_SECRET";
/// The environment variable with the CAs, in PEM form, that a driver trusts when it connects to coordinators over TLS.
const CERTIFICATES: &str = "SPARK_LIBRA_CA";
/// The environment variable with the user as whom a driver reaches Hadoop. The driver then asks for that user's tokens.
const RUN_AS: &str = "SPARK_LIBRA_RUN_AS";
/// Shell script that runs a program, and kills the program when the coordinator ends. The coordinator's end closes the
/// script's standard input, and the script notices that.
const WATCHDOG_SCRIPT: &str = r#"exec 3<&0
"$@" </dev/null 3<&- &
child=$!
{ read -r _ <&3; kill "$child"; } 2>/dev/null &
reader=$!
wait "$child"
status=$?
kill "$reader" 2>/dev/null
exit "$status""#;
/// The log configuration of a `spark-submit` that only reports a driver's state. Libra reads the driver's id from a line
/// of level INFO, which the operator's configuration may drop, or write as JSON.
const LOG_CONFIGURATION: &str = "rootLogger.level = info
rootLogger.appenderRef.console.ref = console
appender.console.type = Console
appender.console.name = console
appender.console.target = SYSTEM_ERR
appender.console.layout.type = PatternLayout
appender.console.layout.pattern = %d{yy/MM/dd HH:mm:ss} %p %c{1}: %m%n%ex
";
/// Number of bytes that are read from the end of a log.
const LOG_TAIL: i64 = 64 << 10;
/// Maximum length of the log of a driver on this machine, in bytes. A longer log is emptied.
const MAX_LOG: u64 = 64 << 20;
/// Interval between two checks of files and processes. What has not been used for this long is removed.
const CLEAN_UP_INTERVAL: Duration = Duration::from_secs(15);

pub(crate) struct Host {
    pub(crate) launch: Launch,
    pub(crate) program: Program,
    /// The id of this machine and of its present boot.
    pub(crate) machine: Machine,
    /// The parent of the directories of batches' drivers. Each driver deletes its own directory when it ends.
    pub(crate) batch_directory: PathBuf,
    /// `None` unless drivers run as their users.
    pub(crate) issuer: Option<TokenIssuer>,
    /// The URL path under which this node offers the plug-in's jar.
    pub(crate) jar_path: String,
    /// Whether `launch` has the Spark of `spark.launch.spark-home`.
    is_main_spark: bool,
    /// The directory with the plug-in's jar, and with the settings and logs of servers.
    directory: PathBuf,
    /// The file with the CAs that drivers must trust; `None` if Java's default CAs are enough.
    certificates: Option<PathBuf>,
    plugin: OnceCell<PathBuf>,
    /// Each `spark-submit` by the id of its server, and when somebody last asked about it.
    processes: Mutex<BTreeMap<String, (Child, Instant)>>,
}

/// A launch, together with all that this machine adds to it.
pub(crate) struct Driver {
    pub(crate) spec: LaunchSpec,
    pub(crate) program: Program,
    /// The URL of the plug-in's jar.
    pub(crate) jar: String,
    /// The arguments of the main class.
    pub(crate) arguments: Vec<String>,
    pub(crate) environment: Conf,
    /// The user's Hadoop token file, for `spark-submit`. The driver requests its own tokens.
    pub(crate) tokens: Option<Vec<u8>>,
}

impl Host {
    pub(crate) fn new(
        config: &Config,
        launch: &Launch,
        program: Program,
        issuer: Option<TokenIssuer>,
    ) -> Arc<Self> {
        Arc::new(Self::common(config, launch, program, issuer))
    }

    /// For the servers of a group. `None` unless the group has launch settings of its own.
    pub(crate) fn of_group(
        config: &Config,
        group: &str,
        issuer: Option<TokenIssuer>,
    ) -> Option<Arc<Self>> {
        let launch = config.spark.launch_of(group);
        Some(Arc::new(Self {
            directory: plugin::group_directory(config, group)?,
            jar_path: GROUP_JAR_PATH.replace("{name}", group),
            ..Self::common(config, &launch, Program::Server, issuer)
        }))
    }

    fn common(
        config: &Config,
        launch: &Launch,
        program: Program,
        issuer: Option<TokenIssuer>,
    ) -> Self {
        let tls = &config.tls;
        Self {
            launch: launch.clone(),
            program,
            issuer,
            machine: Machine::of_node(config),
            batch_directory: config.node.data_dir.join("drivers"),
            jar_path: JAR_PATH.to_owned(),
            is_main_spark: launch.spark_home == config.spark.launch.spark_home,
            directory: plugin::directory(config),
            // If nodes have a separate certificate, the certificate of the REST port is from a public CA.
            certificates: tls
                .node_ca
                .clone()
                .filter(|_| tls.node_certificate.is_none()),
            plugin: OnceCell::new(),
            processes: Mutex::default(),
        }
    }

    pub(crate) fn master(&self) -> &str {
        self.launch.master.as_deref().unwrap_or_default()
    }

    pub(crate) fn is_cluster_mode(&self) -> bool {
        self.launch.deploy_mode() == DeployMode::Cluster
    }

    pub(crate) async fn driver(&self, spec: &LaunchSpec) -> Result<Driver, SubmitError> {
        let mut arguments = vec![spec.id.clone(), spec.coordinators.join(",")];
        if self.program == Program::Server {
            arguments.push(self.launch.orphan_timeout.as_secs().to_string());
        }
        let mut environment = Conf::new();
        set(&mut environment, SECRET, &spec.secret);
        set(&mut environment, CHARACTER_SET.0, CHARACTER_SET.1);
        if let Some(Ok(certificates)) = self.certificates.as_ref().map(fs::read_to_string) {
            set(&mut environment, CERTIFICATES, &certificates);
        }
        let jar = self.jar().await.map_err(SubmitError::Refused)?;
        let mut tokens = None;
        if let Some(issuer) = &self.issuer {
            let user = spec.user.as_ref().ok_or_else(|| {
                let reason = "spark.launch.hadoop.run-as is `user`, so each server must belong to one user; use the \
                sharing level server-per-user or server-per-session, and set the server group's `min` and `spare` to 0";
                SubmitError::Refused(reason.to_owned())
            })?;
            tokens = Some(
                issuer
                    .token_file(Owner::User(user.clone()))
                    .await
                    .map_err(submit_error)?,
            );
            set(&mut environment, RUN_AS, user);
            set(&mut environment, "SPARK_USER", user);
        }
        Ok(Driver {
            spec: spec.clone(),
            program: self.program,
            jar,
            arguments,
            environment,
            tokens,
        })
    }

    async fn jar(&self) -> Result<String, String> {
        let build = || plugin_jar(&self.directory, &self.launch.spark_home, self.is_main_spark);
        Ok(match (&self.launch.jar, self.launch.manager()) {
            (Some(jar), _) if jar.starts_with('/') => file_url(Path::new(jar)),
            (Some(jar), _) => jar.clone(),
            (None, Some(Manager::Kubernetes)) => JAR_IN_IMAGE.to_owned(),
            (None, _) => file_url(self.plugin.get_or_try_init(build).await?),
        })
    }

    /// The directory with the configuration files of this machine's Spark.
    pub(crate) fn conf_directory(&self) -> PathBuf {
        let named = std::env::var_os("SPARK_CONF_DIR");
        named.map_or_else(|| self.launch.spark_home.join("conf"), PathBuf::from)
    }

    /// Returns the settings of a server with those that `spark-submit` would add. The error says why only
    /// `spark-submit` can do that.
    pub(crate) fn complete_conf(&self, driver: &Driver) -> Result<Conf, String> {
        let file = self.conf_directory().join("spark-defaults.conf");
        let conf = settings::parse(&fs::read_to_string(&file).unwrap_or_default());
        let mut conf = conf.ok_or_else(|| format!("{} has a backslash", file.display()))?;
        conf.extend(driver.spec.conf.clone());
        set(&mut conf, "spark.master", self.master());
        set(&mut conf, "spark.submit.deployMode", "cluster");
        // Executors need the plug-in too.
        let jars = conf.entry("spark.jars".to_owned()).or_default();
        *jars = format!("{jars},{}", driver.jar)
            .trim_start_matches(',')
            .to_owned();
        Ok(conf)
    }

    /// Starts `spark-submit` for a server, and returns its process id. In deploy mode `client`, the process is the
    /// driver. In deploy mode `cluster`, it only reports the driver's state, and ends when nobody asks for that.
    pub(crate) fn start_spark_submit(&self, driver: &Driver) -> io::Result<u32> {
        let id = &driver.spec.id;
        fs::create_dir_all(&self.directory)?;
        let settings = self.file(id, "conf");
        new_private_file(&settings)?.write_all(properties(&driver.spec.conf).as_bytes())?;
        let output = new_private_file(&self.file(id, "log"))?;
        let (mode, script, input) = if self.is_cluster_mode() {
            ("cluster", WATCHDOG_SCRIPT, Stdio::piped())
        } else {
            ("client", EXEC_SCRIPT, Stdio::null())
        };
        let mut command = command(&self.launch, script);
        if self.is_cluster_mode() {
            let file = self.file(id, "properties");
            fs::write(&file, LOG_CONFIGURATION)?;
            command.env("LOG4J_CONFIGURATION_FILE", file_url(&file));
        }
        if let Some((tokens, user)) = driver.tokens.as_ref().zip(driver.spec.user.as_ref()) {
            let file = self.file(id, "tokens");
            new_private_file(&file)?.write_all(tokens)?;
            command.env(TOKEN_FILE, file);
            // Without a Kerberos ticket, Hadoop takes the Unix user as the user of a process. A driver corrects that
            // itself, and must not have this variable, which would make Hive's client ask for a ticket.
            if self.is_cluster_mode() {
                command.env("HADOOP_PROXY_USER", user);
            }
        }
        let child = command
            .arg(self.launch.spark_home.join("bin/spark-submit"))
            .args(["--master", self.master(), "--deploy-mode", mode])
            .args(["--class", SERVER_CLASS, "--load-spark-defaults"])
            .arg("--properties-file")
            .arg(settings)
            .arg(&driver.jar)
            .args(&driver.arguments)
            .envs(&driver.environment)
            .stdin(input)
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        let process = child.id().unwrap_or_default();
        self.processes
            .lock()
            .insert(id.clone(), (child, Instant::now()));
        Ok(process)
    }

    /// Whether this node watches a `spark-submit` for this server.
    pub(crate) fn has_spark_submit(&self, id: &str) -> bool {
        self.processes.lock().contains_key(id)
    }

    /// Stops watching the `spark-submit` of a server. Returns how many others this node watches.
    pub(crate) fn release(&self, id: &str) -> usize {
        let mut processes = self.processes.lock();
        processes.remove(id);
        processes.len()
    }

    /// How the `spark-submit` of a server has ended; `None` if it runs, or this node does not watch it.
    pub(crate) fn exit_status(&self, id: &str) -> Option<ExitStatus> {
        let mut processes = self.processes.lock();
        let (child, asked_at) = processes.get_mut(id)?;
        *asked_at = Instant::now();
        child.try_wait().ok()?
    }

    /// The end of the output of a server's `spark-submit`.
    pub(crate) fn output(&self, id: &str) -> String {
        let read = || -> io::Result<Vec<u8>> {
            let mut file = File::open(self.file(id, "log"))?;
            // This fails if the file is shorter than `LOG_TAIL`. Then the file is read from its beginning.
            let _ = file.seek(SeekFrom::End(-LOG_TAIL));
            let mut text = Vec::new();
            file.read_to_end(&mut text)?;
            Ok(text)
        };
        String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
    }

    fn file(&self, id: &str, ending: &str) -> PathBuf {
        self.directory.join(format!("{id}.{ending}"))
    }

    /// See [`crate::Launcher::maintain`].
    pub(crate) async fn maintain(self: &Arc<Self>) {
        if self.launch.master.is_some()
            && let Err(reason) = self.jar().await
        {
            tracing::error!(reason, "cannot launch drivers");
        }
        if self.program == Program::Batch {
            return;
        }
        loop {
            self.processes
                .lock()
                .retain(|_, (_, asked_at)| asked_at.elapsed() < CLEAN_UP_INTERVAL);
            let host = Arc::clone(self);
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || host.clean_up()).await {
                tracing::warn!(%error, directory = %self.directory.display(), "cannot delete old files of launched Spark \
                    servers");
            }
            sleep(CLEAN_UP_INTERVAL).await;
        }
    }

    /// Empties long logs, and deletes the files of ended processes. This includes launches before the node's restart.
    fn clean_up(&self) -> io::Result<()> {
        for log in entries(&self.directory) {
            let name = log.file_name().unwrap_or_default().to_string_lossy();
            let (Some(id), Ok(metadata)) = (name.strip_suffix(".log"), log.metadata()) else {
                continue;
            };
            let is_old = metadata.modified()?.elapsed().unwrap_or_default() > CLEAN_UP_INTERVAL;
            let runs = || entries(Path::new("/proc")).any(|process| has_argument(&process, id));
            if is_old && !self.has_spark_submit(id) && !runs() {
                let _ = fs::remove_file(self.file(id, "tokens"));
                let _ = fs::remove_file(self.file(id, "properties"));
                fs::remove_file(&log)?;
                fs::remove_file(self.file(id, "conf"))?;
            } else if metadata.len() > MAX_LOG {
                OpenOptions::new().write(true).open(&log)?.set_len(0)?;
            }
        }
        Ok(())
    }
}

/// A launch waits while Hadoop or the KDC is unavailable.
fn submit_error(failure: Failure) -> SubmitError {
    if failure.is_refusal {
        SubmitError::Refused(failure.to_string())
    } else {
        SubmitError::NotYet(format!("the user's tokens: {failure}"))
    }
}

/// Whether the process with this directory in `/proc` runs, and has this argument.
pub(crate) fn has_argument(process: &Path, argument: &str) -> bool {
    let command = fs::read(process.join("cmdline")).unwrap_or_default();
    command
        .split(|byte| *byte == 0)
        .any(|it| it == argument.as_bytes())
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn a_driver_can_still_be_killed_after_its_node_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        config.node.data_dir = directory.path().to_owned();
        let host = Host::new(&config, &config.spark.launch, Program::Server, None);
        let id = uuid::Uuid::new_v4().to_string();
        let mut command = command(&host.launch, "echo; read -r _");
        command
            .arg(&id)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut driver = command.spawn().unwrap();
        let _input = driver.stdin.take();
        driver.stdout.take().unwrap().read_u8().await.unwrap();
        fs::create_dir_all(&host.directory).unwrap();
        let [log, _] = ["log", "conf"].map(|it| File::create(host.file(&id, it)).unwrap());
        let files_after_clean_up = || {
            log.set_modified(std::time::UNIX_EPOCH).unwrap();
            host.clean_up().unwrap();
            entries(&host.directory).count()
        };
        log.set_len(MAX_LOG + 1).unwrap();
        assert_eq!(files_after_clean_up(), 2);
        assert_eq!(log.metadata().unwrap().len(), 0);

        let launcher = crate::for_servers(&config, None);
        let submission = format!("process {} {}", driver.id().unwrap(), host.machine);
        assert_eq!(launcher.termination_evidence(&id, &submission).await, None);
        assert!(launcher.kill("another server", &submission).await);
        assert!(!launcher.kill(&id, &submission).await);
        driver.wait().await.unwrap();
        assert!(launcher.kill(&id, &submission).await);
        assert!(
            launcher
                .termination_evidence(&id, &submission)
                .await
                .is_some()
        );
        assert_eq!(files_after_clean_up(), 0);
    }
}
