//! A spark-submit process that this node runs.
//!
//! In deploy mode `cluster`, the process hands the driver to the cluster manager, and then reports the driver's state.
//! It is killed when the coordinator ends, but the driver continues. In deploy mode `client`, the process is the
//! driver, and continues when the coordinator ends.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use libra_config::data_folder::original_umask;
use libra_config::{DeployMode, Launch};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::{Child, ChildStdin, Command};
use tokio::time::Instant;

use super::command::{LaunchSpec, properties};
use super::decide::{Exit, PROCESS, Process};
use super::{manager, spark_log};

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
/// Environment variables that a driver inherits from the coordinator. Other variables are not passed on, because they
/// may contain secrets.
const INHERITED: &str = "PATH HOME USER LOGNAME LANG TZ TMPDIR JAVA_HOME";
/// Prefixes of the names of further environment variables that a driver inherits.
const INHERITED_PREFIXES: [&str; 6] = ["LC_", "SPARK_", "HADOOP_", "YARN_", "KRB5", "KUBE"];
/// Number of bytes that are read from the end of a log.
const LOG_TAIL: i64 = 64 << 10;
/// Maximum length of the log of a driver on this machine, in bytes. A longer log is emptied.
const MAX_LOG: u64 = 64 << 20;

pub(super) struct Attempt {
    /// State of the process when it was last observed.
    pub(super) process: Process,
    child: Child,
    /// Standard input of the process. Dropping it ends a spark-submit that is not the driver itself.
    _input: Option<ChildStdin>,
    log: PathBuf,
    /// The start of the process, or the last check at which the driver was waiting for a resource or had already
    /// reported. [`Process::unreported`] is the time since then.
    unblocked_since: Instant,
}

impl Attempt {
    pub(super) fn start(folder: &Path, spec: &LaunchSpec) -> io::Result<Self> {
        let (application, launch) = (spec.application, &spec.config.spark.launch);
        let file = |ending: &str| folder.join(format!("{}.{ending}", application.id));
        let (settings, log) = (file("conf"), file("log"));
        new_private_file(&settings)?.write_all(properties(&spec.conf()).as_bytes())?;
        let output = new_private_file(&log)?;
        let is_driver = launch.deploy_mode() == DeployMode::Client;
        let submit = launch.spark_home.join("bin/spark-submit");
        let runs = if is_driver {
            "exec \"$@\""
        } else {
            WATCHDOG_SCRIPT
        };
        let script = format!("umask {}\n{runs}", original_umask());
        let mut command = Command::new("sh");
        command
            .args(["-c", &script, "libra"])
            .arg(submit)
            .args(spec.arguments(&settings))
            .env_clear()
            .envs(inherited_environment())
            .env("SPARK_HOME", &launch.spark_home)
            .envs(spec.environment())
            .stdin(if is_driver {
                Stdio::null()
            } else {
                Stdio::piped()
            })
            .stdout(output.try_clone()?)
            .stderr(output)
            // Signals for the coordinator, such as Ctrl-C, must not reach the driver.
            .process_group(0);
        let mut child = command.spawn()?;
        let number = application.launch.as_ref().map_or(0, |it| it.attempt);
        Ok(Self {
            process: Process {
                attempt: number,
                is_driver,
                ..Process::default()
            },
            _input: child.stdin.take(),
            child,
            log,
            unblocked_since: Instant::now(),
        })
    }

    /// Updates and returns the state of the process. `has_reported` is true if the driver has reported and the registry
    /// has accepted it as the application's driver.
    pub(super) fn observe(&mut self, launch: &Launch, has_reported: bool) -> Process {
        let status = self.child.try_wait().ok().flatten();
        let manager = manager::of(launch);
        let output = match status {
            None if self.process.is_driver => String::new(),
            _ => self.output(),
        };
        let process = &mut self.process;
        process.progress = manager.progress(&output);
        if process.is_driver {
            let process_id = self.child.id().unwrap_or_default();
            process.progress.submission = format!("{PROCESS}{process_id}");
            process.progress.waits_for.clear();
        }
        if has_reported || !process.progress.waits_for.is_empty() {
            self.unblocked_since = Instant::now();
        }
        process.unreported = self.unblocked_since.elapsed();
        process.exit = status.map(|status| Exit {
            status: status.to_string(),
            // A process that was killed has no exit code.
            is_refusal: status.code().is_some_and(|code| code != 0)
                && !manager.has_driver_died(&output),
            reason: spark_log::reason(&output),
        });
        process.clone()
    }

    /// Empties the driver's log if it is longer than [`MAX_LOG`], so that it does not fill the disk.
    pub(super) fn keep_log_short(&self) {
        let length = fs::metadata(&self.log).map_or(0, |log| log.len());
        let log = OpenOptions::new().write(true).open(&self.log);
        if length > MAX_LOG
            && let Err(error) = log.and_then(|log| log.set_len(0))
        {
            tracing::warn!(%error, log = %self.log.display(), "cannot empty the log of a driver");
        }
    }

    /// The end of the process's output.
    fn output(&self) -> String {
        let read = || -> io::Result<Vec<u8>> {
            let mut file = File::open(&self.log)?;
            // This fails if the file is shorter than `LOG_TAIL`. Then the file is read from its beginning.
            let _ = file.seek(SeekFrom::End(-LOG_TAIL));
            let mut text = Vec::new();
            file.read_to_end(&mut text)?;
            Ok(text)
        };
        String::from_utf8_lossy(&read().unwrap_or_default()).into_owned()
    }
}

/// The environment variables that Spark's programs on this machine inherit.
pub fn inherited_environment() -> BTreeMap<String, String> {
    let is_inherited = |name: &str| {
        let mut prefixes = INHERITED_PREFIXES.iter();
        INHERITED.split(' ').any(|it| it == name) || prefixes.any(|it| name.starts_with(it))
    };
    let mut inherited: BTreeMap<_, _> = std::env::vars()
        .filter(|(name, _)| is_inherited(name))
        .collect();
    // Without `LC_CTYPE`, Java cannot open files with non-ASCII names. A system service usually lacks this variable.
    inherited
        .entry("LC_CTYPE".to_owned())
        .or_insert_with(|| "C.UTF-8".to_owned());
    inherited
}

/// Creates a file that only its owner can read: settings may be secrets.
fn new_private_file(path: &Path) -> io::Result<File> {
    let _ = fs::remove_file(path);
    OpenOptions::new()
        .append(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
}

/// Kills a driver on this machine, even if it was launched before this node restarted. Returns false if the driver does
/// not run. A process counts as the driver only if its command line contains the text `application`.
pub fn kill_driver(process_id: u32, application: &str) -> bool {
    let command = fs::read(format!("/proc/{process_id}/cmdline")).unwrap_or_default();
    // Another process may have this id by now.
    let is_driver = String::from_utf8_lossy(&command).contains(application);
    let process = i32::try_from(process_id).ok().and_then(Pid::from_raw);
    match process.filter(|_| is_driver) {
        Some(process) => kill_process_group(process, Signal::KILL).is_ok(),
        None => false,
    }
}

/// Deletes the files of an application's launches.
pub(super) fn clean_up(folder: &Path, application: &str) {
    for ending in ["conf", "log"] {
        let _ = fs::remove_file(folder.join(format!("{application}.{ending}")));
    }
}
